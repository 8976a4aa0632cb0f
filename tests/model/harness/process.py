"""One process of the bridge over servers in memory: the real ``Reconciler``, without its threads.

Three parts are replaced, since they would need threads or a second machine: the leader's lease
(``clocks`` runs the real one), the pace at which Vault is read, and the probes of ``verify``.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any, Protocol, cast
from unittest.mock import patch

from bridge.config import Configuration
from bridge.evidence.auditor import Auditor
from bridge.leader.lease import LeaderLease, Leadership
from bridge.loop.outage import LastSwarmRead, OutageLeaseRenewer
from bridge.loop.reconcile import CycleResult, Reconciler
from bridge.loop.wiring import Wiring
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.probe import Verification, VerificationResult
from bridge.model.configuration.settings import DockerSettings, Settings, VaultSettings
from bridge.model.cycle.memory import Outcome
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.vault.folder import ReadUnit
from bridge.model.versions.source import Source
from bridge.observe.swarm.watcher import SwarmWatcher
from bridge.observe.vault.trigger import WritesToTriggerPath
from bridge.observe.vault.watcher import VaultWatcher
from bridge.runtime import logs
from bridge.runtime.clock import Clock as TwoClocks
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.servers.vault.background import BackgroundWrites
from tests.model.judges.guarded import GuardedWrites
from tests.model.judges.shortcuts import CheckedPlanner, CheckedView
from tests.support.fakes import Clock, FakeSwarm, FakeVault

SETTINGS = Settings(
    vault=VaultSettings(address="http://v", auth=TokenFile("")),
    docker=DockerSettings("unix:///d"),
    poll_interval=1.0,
)

_READS = frozenset(("services", "service", "tasks", "nodes", "secrets", "secret", "config"))


class Surroundings(Protocol):
    """The servers that a process talks to, and the model that watches it; see ``Bench``."""

    desired: Desired
    settings: Settings
    clock: Clock
    vault: FakeVault
    swarm: FakeSwarm
    fence: bool
    refuted: set[str]

    def fail(self, error: Exception) -> None:
        """Record a failure that the bridge's error handling would hide."""

    def a_plan_is_made(self, world: World, plan: Plan) -> None:
        """Record a plan, before it is carried out."""

    def an_action_has_ended(self, outcome: Outcome) -> None:
        """Record an outcome, before the next action begins."""


class Process:
    """A bridge from its start until it is killed, or reads another configuration."""

    def __init__(self, bench: Surroundings) -> None:
        self.desired = bench.desired
        self._bench = bench
        self._manager = _Manager(bench.swarm, GuardedWrites(bench.swarm, self.desired, bench.fail))
        self._stopped_at: float | None = None
        self._last_swarm_read = LastSwarmRead()
        self.planner = CheckedPlanner(bench.fail)
        self._began = bench.clock()
        self._swarm_at_step_start = bench.swarm.contents()

        configuration = Configuration(self.desired, bench.settings)
        clock = TwoClocks(self._now, self._now)
        swarm = cast("Swarm", self._manager)
        wiring = Wiring(configuration, clock=clock, vault=cast("Vault", bench.vault), swarm=swarm)
        wiring.lease = _GrantedLease(swarm, self.desired.instance, lambda: bench.fence)
        self.prechecks = wiring.prechecks
        self.prechecks.keeps_running = True
        wiring.lead = Leadership(wiring.lease, lambda: False)
        with (
            patch("bridge.loop.watch.VaultWatcher", self._make_watcher),
            patch("bridge.loop.watch.Verifier", lambda: _Verifier(bench.refuted)),
            patch("bridge.loop.reconcile.Auditor", self._make_auditor),
            patch("bridge.loop.planning.IncrementalPlanner", lambda: self.planner),
            patch("bridge.loop.watch.SwarmWatcher", self._make_swarm_watch),
            patch(
                "bridge.observe.swarm.cache.ViewWithVersionsAndKinds",
                lambda: CheckedView(bench.fail),
            ),
        ):
            self.reconciler = Reconciler(
                configuration, wiring, clock, logs.logger(), last_swarm_read=self._last_swarm_read
            )
        self.reconciler.swarm_cache.opened()

    def step(self) -> CycleResult:
        """Run one cycle."""
        self._began = self._bench.clock()
        self._swarm_at_step_start = self._bench.swarm.contents()
        return self.reconciler.step()

    def step_with_late_answers(
        self, late: Collection[Source], unread: Collection[Source]
    ) -> CycleResult:
        """Run a cycle in which Vault has not answered for some sources yet.

        Args:
            late: Sources whose previous answer still applies.
            unread: Sources without any answer, as after a start.
        """
        self._watcher.forget(unread)
        self._watcher.late = {*late, *unread}
        try:
            return self.step()
        finally:
            self._watcher.late = set()

    def step_on_a_stale_read(self) -> CycleResult:
        """Decide with the time and state of the latest cycle, but act on the present swarm."""
        self._stopped_at = self._began
        self._manager.stale = self._bench.swarm.as_it_was(self._swarm_at_step_start)
        self._watcher.late = set(self.desired.sources)
        self.reconciler.swarm_cache.invalidate_all()
        try:
            return self.reconciler.step()
        finally:
            self._end_stale_read()
            self._watcher.late = set()
            self.reconciler.swarm_cache.invalidate_all()

    def stand_by(self) -> None:
        """Run a cycle as a standby, without its login to Vault."""
        with patch("bridge.loop.reconcile.StandBy.keep_ready"):
            self.reconciler.stand_by()

    def renewer(self) -> OutageLeaseRenewer:
        """Return what the thread for outages of the swarm would run from now on."""
        last_read, vault = self._last_swarm_read.last_read, cast("Vault", self._bench.vault)
        assert last_read
        writes = BackgroundWrites(vault)
        return OutageLeaseRenewer(last_read, self.desired, vault, writes, self._now, logs.logger())

    def trigger(self, path: str, created: str) -> None:
        """Simulate the polling thread that finds a write to ``poll.trigger``."""
        self._watcher.fire(WritesToTriggerPath(created, frozenset((path,)), everything=False))

    def _now(self) -> float:
        return self._stopped_at or self._bench.clock()

    def _end_stale_read(self) -> None:
        self._stopped_at = None
        self._manager.stale = None

    def _make_watcher(self, *arguments: Any) -> VaultWatcher:
        with patch("random.random", lambda: 0.5):  # the slots of the polls must be repeatable
            self._watcher = _EagerWatcher(*arguments)
        return self._watcher

    def _make_swarm_watch(self, *arguments: Any, **named: Any) -> SwarmWatcher:
        self.swarm_watch = SwarmWatcher(*arguments, **named)
        return self.swarm_watch

    def _make_auditor(self, *arguments: Any, **named: Any) -> Auditor:
        auditor = _Witness(*arguments, **named)
        auditor.decided = self._decided
        auditor.acted = self._bench.an_action_has_ended
        return auditor

    def _decided(self, world: World, plan: Plan) -> None:
        self._end_stale_read()
        self._bench.a_plan_is_made(world, plan)


class _Manager:
    """The connection to the swarm.

    Attributes:
        stale: An earlier state that answers the reads, as a partitioned manager does.
    """

    def __init__(self, swarm: FakeSwarm, guarded: GuardedWrites) -> None:
        self._swarm = swarm
        self._guarded = guarded
        self.stale: FakeSwarm | None = None

    def __getattr__(self, name: str) -> Any:
        if self.stale and name in _READS:
            return getattr(self.stale, name)
        return getattr(self._guarded if name in GuardedWrites.CALLS else self._swarm, name)


class _GrantedLease(LeaderLease):
    """A lease that every process believes it holds; only the fence can report otherwise."""

    def __init__(self, swarm: Swarm, instance: str, fence: Callable[[], bool]) -> None:
        super().__init__(swarm, instance=instance)
        self._fence = fence

    def take_or_renew_if_due(self) -> bool:
        return True

    def is_ours(self) -> bool:
        return True

    def renew(self) -> bool:
        return self._fence()


class _EagerWatcher(VaultWatcher):
    """Reads every source in every cycle, so that a script decides what the bridge knows.

    With ``poll.at_rest`` it keeps the real pace.

    Attributes:
        late: Sources whose answers do not arrive for now.
    """

    late: Collection[Source] = ()

    def read_all_due(self) -> None:
        if not self.polls_slower_at_rest:
            self._schedule.make_all_due(self._clock.boot())
        super().read_all_due()

    def fire(self, writes: WritesToTriggerPath) -> None:
        self._schedule_triggered_reads(writes)

    def _read_unit(self, vault: Vault, unit: ReadUnit) -> None:
        if any(source in self.late for source in unit):
            self._schedule.record_answer(unit, self._clock.boot())
        else:
            super()._read_unit(vault, unit)


class _Verifier:
    """Completes each verification by the next cycle.

    Args:
        refuted: Names of the services that do not pass.
    """

    def __init__(self, refuted: Collection[str]) -> None:
        self._refuted = refuted
        self._results: dict[Verification, VerificationResult] = {}

    def set_requested(self, wanted: Iterable[Verification]) -> None:
        self._results = {
            verification: VerificationResult(verification.service not in self._refuted)
            for verification in wanted
        }

    def results(self) -> Mapping[Verification, VerificationResult]:
        return self._results


class _Witness(Auditor):
    """An auditor that passes each plan and each outcome on to the model."""

    decided: Callable[[World, Plan], None]
    acted: Callable[[Outcome], None]

    def begin_cycle(self, world: World, plan: Plan) -> Plan:
        self.decided(world, plan)
        return super().begin_cycle(world, plan)

    def record_outcome(self, outcome: Outcome) -> None:
        self.acted(outcome)
        super().record_outcome(outcome)
