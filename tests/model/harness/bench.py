"""A bridge and its servers in memory: runs cycles, and injects faults into them."""

import copy
import io
import math
from collections.abc import Callable, Iterable
from dataclasses import replace
from functools import partial
from typing import Any, cast

from bridge.errors import SwarmUnreachable
from bridge.loop.reconcile import CycleResult
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.configuration.window import Window
from bridge.model.cycle.memory import Memory, Outcome
from bridge.model.cycle.plan import Plan, has_writes_besides_renewals
from bridge.model.cycle.world import World
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.labels import label_names_by_service
from bridge.observe.swarm.read import read_swarm_view
from bridge.observe.vault.read import look_up_generation, read_vault_view
from bridge.runtime import logs
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.sources.units import ReadUnits
from tests.model.harness.process import SETTINGS, Process
from tests.model.harness.runs import tuples
from tests.support.fakes import Clock, Crash, Failing, FakeSwarm, FakeVault, Json
from tests.support.fakes.store import secrets_of

LATE_ANSWERS = tuples(["new", "former", "none"], 6)

SETTLE = (0.0, 0.0, 3.0, 8.0)
HOLDS_DRIFT = (False, False, True)
FAILING = [way.value for way in Failing]

Refusal = Callable[[str, bool], None]

LONGEST_PAUSE = 5
"""Longest time between two cycles, in seconds: Vault has to be polled."""

LONGEST_WORK = 600 + 400
"""Seconds within which a bridge comes to rest: its longest backoff, plus all rollouts."""


class Verdicts:
    """Collects failures in hooks, which the bridge's error handling or a crash would hide."""

    def __init__(self) -> None:
        self._failures: list[Exception] = []

    def kept[**P](self, judge: Callable[P, None]) -> Callable[P, None]:
        """Wrap a check as a hook that stores its failure instead of raising it."""

        def hook(*args: P.args, **kwargs: P.kwargs) -> None:
            try:
                judge(*args, **kwargs)
            except Exception as error:  # noqa: BLE001 - ``check`` raises it
                self.add(error)

        return hook

    def add(self, error: Exception) -> None:
        """Keep a failure."""
        self._failures.append(error)

    def check(self) -> None:
        """Raise the first failure."""
        if self._failures:
            raise self._failures[0]


class Bench:
    """A bridge and its servers. The bridge starts with its first cycle.

    Attributes:
        alone: Whether no second bridge has acted, and no cycle has used a stale read, since the
            swarm was last at rest.
        deadlines_from: The time before which no deadline begins to run.
        former: The world that the latest cycle observed.
        plan: The plan of the latest cycle.
        reads_anew: Whether the latest cycle read both servers, and used no late or stale answer.
        has_trouble: Whether a fault is injected into a write of the running cycle.
        fence: The result when the bridge checks that it still leads.
        refuted: Names of the services that fail their verification.
        said: The log's output.
    """

    desired: Desired
    settings = SETTINGS

    def __init__(self) -> None:
        self.verdicts = Verdicts()
        self.alone = True
        self.deadlines_from = 0.0
        self.said = io.StringIO()
        logs.configure(self.said)
        self.clock = Clock()
        self.vault = FakeVault(self.clock)
        self.swarm = FakeSwarm(self.clock, nodes=3)
        self.former: World | None = None
        self.plan: Plan | None = None
        self.reads_anew = True
        self.has_trouble = False
        self.fence = True
        self.refuted: set[str] = set()
        self._processes: dict[str, Process] = {}
        self._cached_view: tuple[bytes, SwarmView] | None = None
        self._contents_after_cycle: bytes = b""
        self._latest_cycle_at = 0.0

    def fail(self, error: Exception) -> None:
        """Record a failure that the bridge's error handling would hide."""
        self.verdicts.add(error)

    def look(self) -> SwarmView:
        """Read the swarm; the view is reused while the swarm is unchanged."""
        contents, now = self.swarm.contents(), self.clock()
        if self._cached_view is None or self._cached_view[0] != contents:
            view = read_swarm_view(cast("Swarm", self.swarm), "default", now)
            self._cached_view = contents, view
        elif self._cached_view[1].as_of != now:
            # Keep the view's cached lookups: none depends on the time of the read.
            view = copy.copy(self._cached_view[1])
            object.__setattr__(view, "as_of", now)
            self._cached_view = contents, view
        return self._cached_view[1]

    def look_at_all(self) -> World:
        """Read both servers as a command does, without the bridge."""
        swarm, vault, now = self.look(), cast("Vault", self.vault), self.clock()
        view = read_vault_view(vault, ReadUnits(self.desired.sources), now)
        generations = {
            version.id: look_up_generation(vault, version, now)
            for version in swarm.versions
            if version.leased and version.leased.lease and not version.leased.gone_at
        }
        return World(replace(view, generations=generations), swarm)

    # --- the bridge ------------------------------------------------------------------------------

    def process(self, name: str = "first") -> Process:
        """Return a running bridge; a changed configuration restarts it, as a reload does."""
        if name not in self._processes or self._processes[name].desired is not self.desired:
            self._processes[name] = Process(self)
        return self._processes[name]

    @property
    def memory(self) -> Memory:
        """The bridge's memory between cycles."""
        return self.process().reconciler.memory

    def restart(self) -> None:
        """Kill the bridge; the next cycle runs in a new process."""
        self._processes.pop("first", None)

    def entries(self) -> dict[str, DesiredSecret]:
        """Return the secrets that services take, by name, even if no longer configured."""
        return {secret.name: secret for secret in self.desired.secrets}

    def configure_rollout(self, **settings: Any) -> None:
        """Set keys of ``rollout``; the bridge reloads only if that changes something."""
        rollout = replace(self.desired.rollout, **settings)
        if rollout != self.desired.rollout:
            self.desired = replace(self.desired, rollout=rollout)

    def close_window(self, seconds: int) -> None:
        """Configure a window that opens at the first full minute after some seconds."""
        opens = int(self.clock() + seconds) // 60 + 1
        window = Window(frozenset(range(7)), opens % 1440, (opens + 60) % 1440)
        self.configure_rollout(windows=(window,))

    def cycle(self) -> Plan:
        """Run a cycle."""
        writes = len(self.swarm.writes)
        plan = self._run(self.process().step)
        if not (self.alone or self.has_trouble) and len(self.swarm.writes) == writes:
            self.alone = not any(map(is_being_updated, self.swarm.services()))
        return plan

    def cycle_of_another_bridge(self) -> None:
        """Run a cycle of a second bridge, which also believes that it leads."""
        self._run(self.process("second").step)

    def cycle_on_a_stale_read(self) -> None:
        """Run a cycle on the state at the start of the latest one."""
        self.alone = False
        self._run(self.process().step_on_a_stale_read, reads_anew=False)

    def cycle_with_late_answers(self, late: Iterable[str]) -> None:
        """Run a cycle on the current swarm, with Vault answers of different ages.

        Args:
            late: For each source whether its answer is new (``new``), that of the latest cycle
                (``former``), or has not come yet (``none``), as after a start.
        """
        ages = dict(zip(self.desired.sources, late, strict=False))
        former = [source for source, age in ages.items() if age == "former"]
        unread = [source for source, age in ages.items() if age == "none"]
        self._run(partial(self.process().step_with_late_answers, former, unread), reads_anew=False)

    def cycle_without_events(self) -> None:
        """Run a cycle that has heard of no change since the latest ordinary one."""
        self._run(self.process().step, reads_anew=False, hears_events=False)

    def _run(
        self, step: Callable[[], CycleResult], *, reads_anew: bool = True, hears_events: bool = True
    ) -> Plan:
        self.reads_anew = reads_anew
        for event in self.swarm.take_events() if hears_events else ():
            for process in self._processes.values():
                process.reconciler.swarm_cache.on_event(event)
        writes = len(self.swarm.writes)
        try:
            plan = step().plan
        finally:
            self.verdicts.check()
            if len(self.swarm.writes) > writes:
                self.the_bridge_has_written()
            self.a_cycle_has_ended()
        self._contents_after_cycle, self._latest_cycle_at = self.swarm.contents(), self.clock()
        return plan

    def a_plan_is_made(self, world: World, plan: Plan) -> None:
        """Record a cycle's observation and plan, before the bridge acts."""
        self.former = world
        self.plan = plan

    def an_action_has_ended(self, outcome: Outcome) -> None:
        """Fail on an error in the bridge's own code, which it reports as an outcome."""
        assert "unexpected" not in outcome.message, outcome

    def the_bridge_has_written(self) -> None:
        """Check the swarm after a cycle that changed it, even one that crashed."""

    def a_cycle_has_ended(self) -> None:
        """Record the state after any cycle, even one that crashed."""

    # --- time and faults -------------------------------------------------------------------------

    def deadlines_are_suspended(self) -> None:
        """Demand only safety while faults go on: some mix of them can justify any delay."""
        self.deadlines_from = math.inf

    def deadlines_resume(self) -> None:
        """Start the suspended deadlines, because the faults have ended."""
        self.deadlines_from = min(self.deadlines_from, self.clock())

    def is_overdue(self, since: float, limit: float) -> bool:
        """Return whether something has lasted for more than ``limit`` seconds that count."""
        return self.clock() - max(since, self.deadlines_from) > limit

    def seconds_pass(self, count: int, *, rest: int = 0) -> None:
        """Let seconds pass, with cycles at the times of a running bridge: see ``cadence``.

        A cycle runs in the first second, while work is pending, after a change in the swarm, when
        the plan asks for one, and when the next poll of Vault is due.

        Args:
            rest: Stop early after this many seconds without a change or pending work.
        """
        quiet, before = 0, self.swarm.contents()
        for second in range(count):
            self.tick()
            now = self.swarm.contents()
            if not second or self._is_due(now):
                self.cycle()
                now = self._contents_after_cycle
            quiet = quiet + 1 if self._is_idle() and now == before else 0
            if quiet and quiet == rest:
                return
            before = now

    def cycles_come_to_rest(self) -> None:
        """Run cycles until no action, wait or retry is left (I5)."""
        quiet = 0
        for second in range(LONGEST_WORK):
            self.tick()
            before = len(self.swarm.writes)
            if quiet or not second or self._is_due(self.swarm.contents()):
                self.cycle()
            quiet = quiet + 1 if self._is_idle() and len(self.swarm.writes) == before else 0
            if quiet > 3:
                return
        raise AssertionError(f"it does not come to rest: {self.plan}")

    def _is_idle(self) -> bool:
        """Return whether the latest plan has no action, wait or retry left."""
        plan = self.plan
        if plan is None or has_writes_besides_renewals(plan):
            return False
        # Only renewals are left, and they go on for ever.
        return replace(plan, chains=()).finished and not any(hold.until for hold in plan.holds)

    def _is_due(self, contents: bytes) -> bool:
        plan, now = self.plan, self.clock()
        if plan is None or not plan.finished or plan.doubtful:
            return True
        if now - self._latest_cycle_at >= LONGEST_PAUSE or (
            plan.wake_at is not None and plan.wake_at <= now
        ):
            return True
        return contents != self._contents_after_cycle

    def cycle_with_trouble(self, after: int, done: bool, error: BaseException) -> None:
        """Run a cycle in which one write fails, before or after it is carried out."""
        self.trouble_in(after, done, error)
        self.has_trouble = True
        try:
            self.cycle()
        except Crash:
            self.restart()
        finally:
            self.no_trouble()
            self.has_trouble = False

    def engine_restarts(self, after: int, unseen: int) -> None:
        """Make the engine stop answering after some writes, then restart it.

        The events of the outage are lost; all other state survives.
        """

        def hook(_what: str, _done: bool) -> None:
            nonlocal after
            after -= not _done
            if after < 0:
                raise SwarmUnreachable("the engine does not answer")

        self.swarm.trouble = hook
        self.has_trouble = True
        self.cycle()
        self.no_trouble()
        self.has_trouble = False
        for _ in range(unseen):
            self.tick()
        self.swarm.report_ended_tasks_again()
        self.swarm.take_events()
        for process in self._processes.values():
            process.reconciler.swarm_cache.opened()

    def tick(self) -> None:
        """Let a second pass."""
        self.swarm.tick()

    def edit_service(self, service_id, change) -> None:
        """Update a service as an operator does."""
        self.swarm.edit(service_id, change)

    def move_by_hand(self, service_id: str, secret: str, back: int | None) -> None:
        """Deploy a file that names a former version of a secret, or with None lacks the secret."""
        versions = self.look().versions_of("default", secret)
        file_by_id = {}
        for version in versions:
            file_by_id |= {stored.id: file for file, stored in version.files.items()}
            file_by_id |= version.former_aliases
        references = []
        for reference in secrets_of(self.swarm.service(service_id)["Spec"]["TaskTemplate"]):
            file = file_by_id.get(reference["SecretID"])
            if file is None:
                references.append(reference)
            elif back is not None:
                stored = versions[min(back, len(versions) - 1)].files.get(file)
                if stored is None or stored.id not in self.swarm.stored_secrets():
                    return  # the deploy does not find the name
                references.append(reference | {"SecretID": stored.id, "SecretName": stored.name})

        def change(spec: Json) -> None:
            spec["TaskTemplate"]["ContainerSpec"]["Secrets"] = references

        self.edit_service(service_id, change)

    def deploy_again(
        self, ids: Iterable[str], replicas: int, away: int, *, same: bool
    ) -> list[str]:
        """Remove services, and redeploy them from their stack file; return the new ids.

        Args:
            away: Seconds for which they are gone.
            same: Whether the file names the versions that they had, as far as these still exist.
        """
        specs = [self.swarm.service(service_id)["Spec"] for service_id in ids]
        for service_id in ids:
            self.swarm.remove_service(service_id)
        for _ in range(away):
            self.tick()
            self.cycle()
        existing = {raw["ID"] for raw in self.swarm.secrets()}
        new_ids = []
        for spec in specs:
            had = spec["TaskTemplate"]["ContainerSpec"]["Secrets"]
            secrets = [ref for ref in had if same and ref["SecretID"] in existing]
            action = spec["UpdateConfig"]["FailureAction"]
            new_ids.append(self.swarm.deploy(spec["Name"], replicas, action, secrets=secrets))
        return new_ids

    def nothing_is_kept_of_services_that_are_gone(self) -> None:
        """Check the raw labels: a failure alone outlives its service, until a new value is good."""
        alive = {raw["ID"] for raw in self.swarm.services()}
        for raw in self.swarm.secrets():
            labels = raw["Spec"]["Labels"]
            by_service = label_names_by_service(labels)
            for gone in by_service.keys() - alive:
                assert by_service[gone] == {quarantine_label_name(gone)}, raw
                assert Quarantine.read(labels[quarantine_label_name(gone)]).by in (
                    QuarantineCause.FAILURE,
                    QuarantineCause.SUSPECT,
                )
                version = self.look().version_by_id[raw["ID"]]
                own = self.look().versions_of(version.instance, version.secret)
                newer = (other for other in own if other.good and other.order > version.order)
                assert all(self._files_of(other) == self._files_of(version) for other in newer), raw

    def _files_of(self, version: SecretVersion) -> dict[str, str]:
        return {name: self.swarm.value(file.id) for name, file in version.files.items()}

    def trouble_in(self, after: int, done: bool, error: BaseException) -> None:
        """Inject an error into a write to the swarm."""
        self.swarm.trouble = self.failing(after, done, error)

    def failing(self, after: int, done: bool, error: BaseException) -> Refusal:
        """Return a hook that raises an error once, after some writes."""
        left = [None] * after

        def hook(_what: str, is_done: bool) -> None:
            if is_done != done:
                return
            if left:
                left.pop()
                return
            self.no_trouble()
            raise error

        return hook

    def no_trouble(self) -> None:
        """Remove the injected errors."""
        self.swarm.trouble = lambda _what, _done: None


def is_being_updated(raw: Json) -> bool:
    return (raw.get("UpdateStatus") or {}).get("State") in ("updating", "rollback_started")
