"""Rotates secrets on two emulated machines, pulls their plugs, and judges from outside."""

import argparse
import shutil
import sys
import time
from collections import Counter
from contextlib import ExitStack

from tests.machines import disk, judge
from tests.machines.record import Period, Record
from tests.machines.scenarios import CONTROL, ROTATIONS, SCENARIOS, Aborted, Scenarios
from tests.machines.scene import Scene
from tests.machines.watcher import Watcher
from tests.support.isolation import forget_host_settings
from tests.support.lab import ROOT
from tests.support.requirements import missing

EVIDENCE = ROOT / "build/machines/latest"


def play(scene: Scene, record: Record, names: list[str]) -> tuple[list[Period], list[str]]:
    """Play the scenarios; return their periods and the violations."""
    periods: list[Period] = []
    violations: list[str] = []
    scene.start_bridge()
    scene.deploy()
    with (EVIDENCE / "engine.jsonl").open("w") as history:
        watcher = Watcher(scene, record, history)
        scenarios = Scenarios(scene, record, watcher)
        with watcher.running():
            scenarios.start()
            for name in names:
                print(name, flush=True)
                start = time.time()
                can_go_on = True
                try:
                    SCENARIOS[name](scenarios)
                except Aborted as error:
                    violations.append(f"{name}: {error}")
                    print(f"  {error}", flush=True)
                    can_go_on = scenarios.recover()
                periods.append(Period(name, start, time.time()))
                if not can_go_on:
                    break
    violations += judge.violations(record, scene.kv_users)
    return periods, violations + judge.excess_failures(record, periods, CONTROL, ROTATIONS)


def print_counts(record: Record, periods: list[Period]) -> None:
    row = "{:18}{:>8}{:>22}{:>22}{:>11}{:>8}"
    print()
    print(row.format("", "", "failed requests", "failed requests", "versions", "").rstrip())
    print(
        row.format("scenario", "seconds", "at the manager", "at the worker", "set aside", "unused")
    )
    for period in periods:
        sent = Counter(request.machine for request in period.requests(record))
        failed = Counter(request.machine for request in period.failures(record))
        shares = [f"{failed[machine]} of {sent[machine]}" for machine in ("manager", "worker")]
        words = Counter(
            c.word for c, at in record.claims.items() if period.start <= at < period.end
        )
        seconds = round(period.end - period.start)
        print(row.format(period.scenario, seconds, *shares, words["set_aside"], words["unused"]))
    print()


def keep_failures(record: Record) -> None:
    with (EVIDENCE / "failed-requests.txt").open("w") as file:
        for request in record.requests:
            if request.failed:
                cause = request.error or f"refused: {', '.join(request.refused)}"
                print(judge.clock(request.at), request.machine, cause, file=file)


def main() -> int:
    forget_host_settings()
    parser = argparse.ArgumentParser(prog="python -m tests.machines", description=__doc__)
    choices = ", ".join(SCENARIOS)
    parser.add_argument("scenario", nargs="*", help=f"any of {choices}; by default all")
    names = parser.parse_args().scenario or list(SCENARIOS)
    if unknown := [name for name in names if name not in SCENARIOS]:
        parser.error(f"there is no scenario {unknown[0]}; choose from {choices}")
    if problems := [*missing(postgres=True), *disk.missing()]:
        parser.error(f"the machines cannot run here: {'; '.join(problems)}")

    files = disk.boot_files()
    shutil.rmtree(EVIDENCE, ignore_errors=True)
    EVIDENCE.mkdir()
    print(f"Booting the machines; the logs go to {EVIDENCE.relative_to(ROOT)} ...", flush=True)
    begun = time.time()
    record = Record()
    with ExitStack() as cleanup:
        cleanup.callback(keep_failures, record)
        scene = Scene(cleanup, files, EVIDENCE)
        periods, violations = play(scene, record, names)
        print_counts(record, periods)
        for violation in violations:
            print(f"Violation: {violation}")
        if violations:
            return 1
        scene.lab.close()  # searches the bridges' logs for secret values
    print(f"No violation in {(time.time() - begun) / 60:.0f} minutes.")
    return 0


if __name__ == "__main__":
    sys.exit(main())
