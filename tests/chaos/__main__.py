"""Runs a seeded schedule of faults against real servers, and judges the bridge from outside."""

import argparse
import sys
import time
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from pathlib import Path

from tests.chaos import audit, guards, judge, layout, report
from tests.chaos.faults import Saboteur
from tests.chaos.judge import Violation
from tests.chaos.record import Record
from tests.chaos.scene import Scene
from tests.chaos.schedule import Fault, Kind, draw
from tests.chaos.watcher import STATUS, VAULT, Watcher
from tests.support.isolation import forget_host_settings
from tests.support.lab import ROOT
from tests.support.processes import WAIT_TIMEOUT
from tests.support.requirements import missing

TO_REST = 60 + layout.TTL + 2 * layout.TIMEOUT
"""Seconds after the recovery until all is ``Synced`` and no user is left over.

The bridge doubts a service for a minute after its last crash, and a lost lease lives for its TTL.
"""


class Run:
    """One run: the start, the faults, the recovery, and a last deploy."""

    def __init__(self, scene: Scene) -> None:
        self._scene = scene
        self._record = Record()
        self._watcher = Watcher(scene, self._record)
        self._times: dict[str, str] = {}

    def play(self, faults: list[Fault], folder: Path) -> list[Violation]:
        scene, record = self._scene, self._record
        record.start = begun = time.time()
        scene.start()
        with self._watcher.running():
            violations = self._wait(lambda: self._not_started(begun), lambda: begun + TO_REST)
            assert not violations, f"the stacks did not start: {violations}"
            record.start = time.time()
            Saboteur(scene, record, self._watcher).run(faults)
            violations = self._recover()
        self._watcher.read_logins()
        violations += [*judge.refused_logins(record), *judge.false_claims(record)]
        violations += [*judge.disturbed_jobs(record), *judge.needless_rollbacks(record)]
        report.keep_evidence(scene, record, folder)
        if scene.guards:
            violations += scene.guards.refusals()
            scene.guards.keep_logs(folder)
        if violations:
            report.print_violations(scene, record, violations, folder)
        report.print_figures(record, self._times, violations)
        for violation in violations:  # again, for a log of which only the end is kept
            print(f"{violation.judgement}: {violation.message}")
        return violations

    def _recover(self) -> list[Violation]:
        record, times = self._record, self._times
        last_fault = time.time()
        more = 0

        def bound() -> float:
            return judge.bound(record, last_fault) + more

        violations = self._wait(lambda: judge.unrecovered(record), lambda: last_fault + bound())
        if judge.await_only_a_split_pair(record, violations):
            more = judge.STAYING_UP
            violations = self._wait(lambda: judge.unrecovered(record), lambda: last_fault + bound())
        recovered = time.time()
        times["last fault to recovery"] = (
            "never" if violations else f"{recovered - last_fault:.0f} s"
        )
        times["its bound"] = f"{bound():.0f} s"
        remaining = self._wait(lambda: self._unsettled(recovered), lambda: recovered + TO_REST)
        at_rest = "never" if remaining else f"{time.time() - last_fault:.0f} s"
        times["last fault to all `Synced`, no user left"] = at_rest
        remaining = remaining or self._deploy_once_more()
        if not remaining:  # the last fault needs stacks at rest
            remaining = audit.fail_a_revocation(self._scene, record, self._watcher)
        reported = {violation.message for violation in violations}
        return violations + [each for each in remaining if each.message not in reported]

    def _deploy_once_more(self) -> list[Violation]:
        """Only a deploy shows from outside that the aliases have the current values."""
        record = self._record
        begun = time.time()
        record.steps.append((begun, "the last deploy"))
        if error := self._scene.redeploy():
            return [Violation("not recovered", layout.ALIASED, begun, error)]
        return self._wait(
            lambda: (*judge.not_on_aliases(record, begun), *judge.unrecovered(record)),
            lambda: begun + 2 * layout.TIMEOUT,
        )

    def _not_started(self, since: float) -> Iterable[Violation]:
        yield from self._unsettled(since)
        yield from judge.without_a_run(self._record, since)

    def _unsettled(self, since: float) -> Iterable[Violation]:
        yield from judge.unrecovered(self._record)
        yield from judge.unsynced(self._record, (STATUS, VAULT), since)
        yield from judge.leftover_users(self._record, self._scene.dynamic_users())

    def _wait(
        self, check: Callable[[], Iterable[Violation]], end: Callable[[], float]
    ) -> list[Violation]:
        """Wait until a check passes; return its violations if it does not by the end."""
        snapshots = self._record.snapshots
        since = time.time()
        while True:
            time.sleep(0.5)
            if snapshots and snapshots[-1].at > since:
                self._watcher.read_logins()
                violations = list(check())
                if not violations or snapshots[-1].at > end():
                    return violations
            assert time.time() < end() + WAIT_TIMEOUT, "the engine does not answer"


def main() -> int:
    forget_host_settings()
    parser = argparse.ArgumentParser(prog="python -m tests.chaos", description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--duration", type=int, default=900, help="seconds of faults")
    parser.add_argument("--dry-run", action="store_true", help="only print the schedule")
    parser.add_argument("--guard", action="store_true", help="put the bridges behind guards")
    arguments = parser.parse_args()
    if arguments.duration < 15:
        parser.error("--duration must be at least 15 seconds")
    faults = draw(arguments.seed, arguments.duration)
    if arguments.guard:
        kills = guards.kills(arguments.seed, arguments.duration)
        faults += [Fault(at, Kind.KILL_GUARD, lasts=lasts) for at, lasts in kills]
        faults.sort(key=lambda fault: fault.at)
    print(f"Seed {arguments.seed}: {len(faults)} faults in {arguments.duration} s", flush=True)
    if arguments.dry_run:
        for fault in faults:
            print(f"{fault.at:7.1f} s  {fault}")
        return 0
    if problems := missing(postgres=True):
        parser.error(f"the servers cannot run here: {'; '.join(problems)}")
    with ExitStack() as cleanup:
        folder = ROOT / "build" / "chaos" / f"seed-{arguments.seed}-{arguments.duration}s"
        run = Run(Scene(cleanup, guarded=arguments.guard))
        return 1 if run.play(faults, folder) else 0


if __name__ == "__main__":
    sys.exit(main())
