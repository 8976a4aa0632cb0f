"""Runs one cycle: lead, observe, decide, apply, remember. It never waits for services."""

from collections.abc import Callable, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from functools import partial

from bridge.apply.actions import Applier
from bridge.apply.field_labels import convert_to_fields
from bridge.apply.order import MIRROR_SECONDS
from bridge.apply.watched_values import ValueWatcher
from bridge.config import Configuration
from bridge.decide.context import Context
from bridge.decide.credentials.outage import ids_retired_by
from bridge.decide.cycle import decide
from bridge.decide.inputs.resolve import ResolvedConfiguration
from bridge.decide.next_cycle.cadence import CONFIRMATION_DELAY
from bridge.decide.status.unchecked import (
    generations_to_precheck,
    with_reasons_for_skipped_precheck,
)
from bridge.errors import Cancelled, PlanDiffers, SwarmError
from bridge.evidence.auditor import Auditor, PendingEvidence
from bridge.evidence.records import RecordAuthor
from bridge.leader.lease import read_lease_holder
from bridge.leader.standby import StandBy
from bridge.loop.outage import LastSwarmRead, SwarmOutageMonitor
from bridge.loop.planning import CyclePlanner, PlannedCycle
from bridge.loop.vault_requests import VaultRequestHandler
from bridge.loop.watch import Observer
from bridge.loop.wiring import Wiring
from bridge.model.cycle.actions import Annotate, MintGeneration, RollService
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.memory import Memory, Outcome, Result
from bridge.model.cycle.plan import Plan, has_writes_besides_renewals
from bridge.model.cycle.world import LastRead, World
from bridge.model.reasons import Reason
from bridge.model.reporting.events import Event
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import timestamp
from bridge.observe.swarm.cache import CacheInvalidatingSwarm, SwarmCache
from bridge.observe.vault.requests import read_kv_version_metadata
from bridge.operate.fresh_read import answer_requests_to_read_vault
from bridge.report.log.actions import ActionLog
from bridge.report.log.changes import LifecycleLog, StateLog
from bridge.runtime.clock import Clock
from bridge.runtime.logs import Log
from bridge.runtime.processes import this_host
from bridge.servers.label_writes import store_refused_writes, update_state_config_if_exists
from bridge.servers.vault.background import BackgroundWrites
from bridge.sources.kv.digests import ValueDigests
lazy from bridge.decide.preview import only_planned
lazy from bridge.decide.preview.forecast import forecast_changes
lazy from bridge.model.cycle.plan_file import PlanFile


@dataclass(frozen=True, slots=True)
class CycleResult:
    """The observation, plan and outcomes of one cycle.

    Attributes:
        leader: Host of the leader if that is another bridge, so that nothing was applied.
        is_comparing: Whether the comparison of values needs another cycle, or to be reported.
    """

    world: World
    plan: Plan
    outcomes: tuple[Outcome, ...]
    leader: str = ""
    is_comparing: bool = field(default=False, kw_only=True)

    @property
    def acted(self) -> bool:
        """Whether an action succeeded, which makes the plan outdated."""
        return any(outcome.result == Result.DONE for outcome in self.outcomes)


class Reconciler:
    """Runs cycles, and carries their memory from one to the next.

    Args:
        clock: Supplies seconds since the epoch, and detects when the wall clock was set.
        log: A structlog logger.
        pending_evidence: Evidence for auditors that the previous reconciler could not write yet.
        last_swarm_read: The previous reconciler's latest read of the swarm.
        digests: Those of the values that this process has read.

    Attributes:
        observer: Reads Vault and the swarm.
        memory: The state that the latest cycle left for the next one.
        outages: Keeps the latest read of the swarm, and renews the leases in it while the swarm is
            unreachable.
    """

    def __init__(
        self,
        configuration: Configuration,
        wiring: Wiring,
        clock: Clock,
        log: Log,
        pending_evidence: PendingEvidence | None = None,
        last_swarm_read: LastSwarmRead | None = None,
        *,
        digests: ValueDigests | None = None,
    ) -> None:
        self._desired = configuration.desired
        self._wiring = wiring
        self._clock = clock
        self._log = log
        self._state_log = StateLog(log)
        self._action_log = ActionLog(log, self._desired.instance)
        audit = configuration.settings.audit
        self._auditor = Auditor(
            audit,
            RecordAuthor(self._desired.instance, this_host()),
            write_head=self._store_last_audit_record_position,
            signer=wiring.vault.transit if audit and audit.transit else None,
            log=log,
            clock=clock,
            pending_evidence=pending_evidence,
        )
        digests = digests or ValueDigests()
        self.observer = Observer(configuration, wiring, clock, digests)
        self._planning = CyclePlanner(self._desired, self.observer, clock)
        self._requests = VaultRequestHandler(configuration, wiring, clock, log)
        self._standby_check = StandBy(wiring.vault, wiring.swarm)
        self.outages = SwarmOutageMonitor(
            self._desired, last_swarm_read or LastSwarmRead(), wiring.silent_since, clock, log
        )
        self.memory = Memory()
        self._reviewed: PlanFile | None = None
        self._decide_by: float | None = None
        self._started_services: set[str] = set()
        self._writes = BackgroundWrites(
            wiring.vault, wiring.cycle_cancellation, wiring.lease.is_ours
        )
        self._values = ValueWatcher(wiring.vault, wiring.prechecks)
        self._applier = Applier(
            wiring.vault,
            CacheInvalidatingSwarm(wiring.swarm, self.observer.swarm.cache),
            instance=self._desired.instance,
            read_swarm=self.observer.swarm.recent_or_new_full_read,
            fence=wiring.lead.renew_before_irreversible_write,
            grace_period=wiring.cancellation.with_grace_period,
            on_outcome=self._record_outcome,
            clock=clock.boot,
            writes=self._writes,
            prechecks=wiring.prechecks,
            digests=digests,
        )

    @property
    def swarm_cache(self) -> SwarmCache:
        """The cached view of the swarm. Events tell it which objects must be read again."""
        return self.observer.swarm.cache

    @contextmanager
    def watching(self, wake: Callable[[], object]) -> Iterator[None]:
        """Watch Vault and finish slow writes in the background until the block exits.

        Args:
            wake: Wakes the loop when there is a change.
        """
        with (
            self.observer.watching(wake),
            self._writes.enabled(wake),
            self._requests.watching(wake),
        ):
            yield

    def stand_by(self) -> str:
        """Act as a standby: stop polling Vault until this bridge runs a cycle again.

        A standby keeps reading the swarm if there are leases. It may be the only bridge that
        survives a loss of quorum, and must then know which leases to renew.

        Returns:
            The reason why this bridge could not take over, if a restart would help; else empty.

        Raises:
            SwarmError: The swarm gives no usable answer.
        """
        self.observer.pause()
        self._requests.pause()
        if self.outages.must_standby_read_swarm or self._wiring.swarm.silent_since is not None:
            self._clear_cache_if_docker_did_not_answer()
            self.outages.record_read(LastRead(swarm=self.observer.swarm.read_changes()))
        else:
            self.outages.record_success()
        return self._standby_check.keep_ready()

    def try_to_lead(self) -> bool:
        """Take or keep the leader's lease if possible; return whether this bridge leads.

        Logs each change of leader. A bridge that becomes the leader drops its memory and caches,
        because another one may have acted in the meantime.

        Raises:
            SwarmError: The swarm gives no usable answer.
        """
        self._wiring.lease.watch_period = self.observer.poll_period
        before = self._wiring.lead.leads, self._wiring.lead.leader
        leads = self._wiring.lead.take_or_keep()
        if (leads, self._wiring.lead.leader) != before:
            LifecycleLog(self._log).log_leadership(self._wiring.lead.leader, leads=leads)
        if self._wiring.lead.just_took_over:
            self.memory = Memory(values=self._applier.values.names)
            self.observer.clear_cache()
            self._planning.clear_cache()
            self._auditor.reset_to_swarm_head()
            self._writes.drop_results()
            self._values.forget_results()
        return leads

    def plan(self, pause: Callable[[float], object]) -> tuple[World, Plan]:
        """Read Vault and the swarm; return what was read and its plan, without applying that.

        Args:
            pause: Sleeps for the given seconds before a confirming read, which is needed if
                something seems to be missing or the first read was inconsistent.
        """
        self._adjust_for_clock_jump()
        cycle = self._plan_from_full_read()
        if cycle.plan.doubtful or cycle.world.swarm.is_inconsistent:
            self._update_memory(cycle, ())
            pause(CONFIRMATION_DELAY)
            cycle = self._plan_from_full_read()
        return cycle.world, cycle.plan

    def _plan_from_full_read(self) -> PlannedCycle:
        world, resolved = self.observer.observe(vault=True)
        self._planning.clear_cache()
        # Vault returns some credentials only when it issues them, so only the leader has the values
        # for their aliases. A local command must not forecast a new credential for each.
        needs_values = any(s.aliases and s.source.is_issued_once for s in self._desired.secrets)
        if needs_values and not self._wiring.lead.leads:
            holder = read_lease_holder(self._wiring.swarm, self._desired.instance)
            if holder is not None and holder.leads(self._clock()):
                values = frozenset(version.docker_name for version in world.swarm.versions)
                self.memory = replace(self.memory, values=values)
        return self._planning.decide(resolved, world, self.memory)

    def restrict_to_reviewed(self, reviewed: PlanFile, pause: Callable[[float], object]) -> None:
        """Verify that the reviewed plan matches the due changes, and allow no others from now on.

        Raises ``PlanDiffers``. This bridge becomes the leader before it reads the servers, so that
        no other bridge acts in between.
        """
        if not self.try_to_lead():
            raise PlanDiffers(
                f"the bridge on {self._wiring.lead.leader} leads, and carries out changes as it"
                " finds them",
                hint="stop it, then make a new plan and carry that out",
            )
        world, plan = self.plan(pause)
        desired, now = self._desired, self._clock()
        forecast = forecast_changes(desired, world, plan, self.memory, now)
        due = PlanFile.of(desired.instance, desired.digest, timestamp(now), forecast.changes)
        if differences := reviewed.differences(due):
            listed = "".join(f"\n  {line}" for line in differences)
            raise PlanDiffers(
                f"the plan of {reviewed.at} is not carried out, since it differs from what is due"
                f" now:{listed}\nReview a new one: `vault-bridge plan --out FILE`. If this plan was"
                " interrupted, the new one has what is left."
            )
        self._reviewed, self._started_services = reviewed, set()

    def let_next_cycle_wait_for_vault(self, timeout: float) -> None:
        """Let the next cycle wait up to ``timeout`` seconds until every Vault path was read once.

        It waits before it decides, and only if this bridge leads and the swarm seems idle.
        """
        self._decide_by = self._clock.boot() + timeout

    def step(self, *, vault: bool = False) -> CycleResult:
        """Run one cycle; if another bridge leads, observe and decide without applying.

        Args:
            vault: Read all of Vault's paths, even those that are not due.

        Raises:
            SwarmError: The swarm gives no usable answer.
        """
        leads = self.try_to_lead()
        self._adjust_for_clock_jump()
        self._clear_cache_if_docker_did_not_answer()
        world, resolved = self.observer.observe(vault=vault)
        decide_by, self._decide_by = self._decide_by, None
        if leads and decide_by is not None:
            timeout = min(decide_by - self._clock.boot(), self._wiring.lease.seconds_until_due)
            world, resolved = self.observer.observe_once_all_paths_are_read(world, timeout) or (
                world,
                resolved,
            )
        if leads and resolved.unconverted:
            world, resolved = self._convert_to_fields(resolved)
        cycle = self._planning.decide(resolved, world, self.memory)
        if leads:
            return self._finish_cycle_as_leader(cycle, vault=vault)

        # Another bridge leads, so nothing is applied.
        cycle = self._with_reviewed_changes_only(cycle)
        self._schedule_reads_and_save_view(cycle, leads=False)
        self._state_log.log_changes(cycle.plan)
        self._update_memory(cycle, ())
        return CycleResult(cycle.world, cycle.plan, (), self._wiring.lead.leader)

    def _convert_to_fields(
        self, resolved: ResolvedConfiguration
    ) -> tuple[World, ResolvedConfiguration]:
        """Label each field of ``files: all`` as a secret; return a new observation."""
        deadline = self._clock.boot() + MIRROR_SECONDS
        refusals = convert_to_fields(
            self._wiring.swarm,
            resolved.unconverted,
            self._desired.instance,
            self.observer.swarm.read_all(),
            lambda: self._clock.boot() < deadline and not self._must_not_act(),
        )
        self.observer.swarm.cache.invalidate_all()
        world, resolved = self.observer.observe()
        holds = [Hold(secret=n, reason=Reason.SWARM_REFUSED, message=refusals[n]) for n in refusals]
        return world, replace(resolved, holds=(*holds, *resolved.holds))

    def _finish_cycle_as_leader(self, cycle: PlannedCycle, *, vault: bool) -> CycleResult:
        """Finish a cycle in which this bridge leads."""
        read = partial(read_kv_version_metadata, self._wiring.vault)
        answer_requests_to_read_vault(
            self._wiring.swarm,
            cycle.resolved.desired,
            cycle.world,
            read,
            self._clock,
            vault=self._wiring.vault,
        )

        # A request in Vault may forbid what is planned, as a pause does, so it is answered first.
        if self._answer_requests_from_vault(
            cycle.world,
            fresh=vault or has_writes_besides_renewals(cycle.plan_without_postponed_actions),
        ):
            cycle = self._planning.decide_after_full_read(cycle, self.memory)

        # Events can be lost and polls can be old, so read again what each write rests on.
        cycle = self._planning.reread_inputs_before_writes(cycle, self.memory)
        cycle = self._with_reviewed_changes_only(cycle)
        self._schedule_reads_and_save_view(cycle, leads=True)

        # A rollback waits until its target was tried.
        world, prechecks = cycle.world, self._wiring.prechecks
        context = Context(cycle.resolved.desired, world, self.memory, self._clock())
        plan = self._values.with_tries(cycle.plan, context)

        # Publish the problems and begin the evidence. Without evidence, a plan may be held.
        checkable = generations_to_precheck(cycle.resolved.desired, world.swarm)
        unchecked = prechecks.issued.unchecked(checkable, repeats=prechecks.keeps_running)
        plan = with_reasons_for_skipped_precheck(plan, unchecked)
        self._store_problems_for_commands(plan, world)
        plan = self._auditor.begin_cycle(world, plan)
        self._state_log.log_changes(plan)

        # Carry out the plan. Even if that fails, the cycle is remembered and its evidence closed.
        outcomes: tuple[Outcome, ...] = ()
        try:
            self._action_log.set_view(world.swarm)
            self._action_log.log_unused_values(plan.conditions)
            due = replace(cycle, plan=plan).plan_without_postponed_actions
            self._applier.update_label_copies(world.swarm, self._must_not_act)
            self._applier.key_labeller.fill_in(cycle.resolved.desired, world, self._must_not_act)
            self._applier.shared_values.update(cycle.resolved.desired, world, self._must_not_act)
            self._applier.set_view(context)
            outcomes = self._applier.apply(due, self._must_not_act)
            self.observer.invalidate_cache_after_actions(outcomes)
            self._copy_new_labels_at_once(outcomes)
        finally:
            self._update_memory(cycle, outcomes)
            self._auditor.finish_cycle()
        is_comparing = self._applier.shared_values.needs_cycle
        return CycleResult(world, plan, outcomes, is_comparing=is_comparing)

    def _copy_new_labels_at_once(self, outcomes: Iterable[Outcome]) -> None:
        """Update the copies of labels at once if a credential was issued or a version set aside.

        The copies are labels on other Docker secrets, and each cycle updates them. But the next
        cycle may come much later. If no service uses the version, somebody who removes unused
        Docker secrets could remove it before then. Only a copy could then restore its labels.
        """
        done = [outcome.action for outcome in outcomes if outcome.result == Result.DONE]
        has_issued = any(isinstance(action, MintGeneration) for action in done)
        has_set_aside = any(isinstance(a, Annotate) and a.quarantine_count > 0 for a in done)
        if (has_issued or has_set_aside) and not self._must_not_act():
            with suppress(SwarmError, Cancelled):  # the next cycle, if any, reports it
                self._applier.update_label_copies(
                    self.observer.swarm.read_changes(), self._must_not_act
                )

    def _schedule_reads_and_save_view(self, cycle: PlannedCycle, *, leads: bool) -> None:
        """Schedule the Vault reads that a plan needs, and save this cycle's view of the swarm.

        If the swarm becomes unreachable, the saved view says which leases to renew.
        """
        self.observer.schedule_reads(cycle.plan, leads=leads)
        world, retired = cycle.world, ids_retired_by(cycle.plan_without_postponed_actions)
        self.outages.record_read(
            LastRead(swarm=world.swarm, retired=retired, generations=world.vault.generations)
        )

    def _clear_cache_if_docker_did_not_answer(self) -> None:
        """Make the next read cover the whole swarm if the latest call to Docker got no answer.

        A read of only the changed objects may send no request at all, and would hide the outage.
        """
        if self._wiring.swarm.silent_since is not None:
            self.swarm_cache.invalidate_all()

    def _answer_requests_from_vault(self, world: World, *, fresh: bool) -> bool:
        if self._reviewed:
            return False  # no reviewed plan contains them

        def read_swarm() -> SwarmView:
            # The evidence sees each request's labels, even if the next request removes them.
            view = self.observer.swarm.read_all()
            self._auditor.observe(replace(world, swarm=view))
            return view

        return self._requests.answer(world.swarm, read_swarm, fresh=fresh)

    def _store_last_audit_record_position(self, labels: dict[str, str]) -> None:
        """Note the latest audit record in the state config, even during a shutdown.

        Each audit record links to the record before it. Without this note, the next leader would
        not know the last records.
        """
        with self._wiring.cancellation.grace():
            update_state_config_if_exists(self._wiring.swarm, self._desired.instance, labels, {})

    def _must_not_act(self) -> bool:
        return self._auditor.must_stop_cycle or self._wiring.must_not_act()

    def _record_outcome(self, outcome: Outcome) -> None:
        self.outages.record_outcome(outcome)
        self._action_log.log_action(outcome)
        self._state_log.mark_as_logged(outcome)
        self._auditor.record_outcome(outcome)
        may_have_been_sent = outcome.result in (Result.DONE, Result.UNKNOWN)
        if self._reviewed and may_have_been_sent and isinstance(outcome.action, RollService):
            self._started_services.add(outcome.action.service_id)

    def _with_reviewed_changes_only(self, cycle: PlannedCycle) -> PlannedCycle:
        """Return the cycle with its plan limited to the reviewed plan file, if there is one."""
        reviewed, world, plan = self._reviewed, cycle.world, cycle.plan
        if reviewed is None:
            return cycle
        reviewed_world = only_planned.without_unreviewed_versions(world, plan, reviewed)
        if reviewed_world is not world:
            plan = decide(self._desired, reviewed_world, self.memory, self._clock())
        context = Context(self._desired, reviewed_world, self.memory, self._clock())
        plan = only_planned.reviewed_plan(plan, context, reviewed, self._started_services)
        return replace(cycle, plan=plan)

    def _update_memory(self, cycle: PlannedCycle, outcomes: tuple[Outcome, ...]) -> None:
        memory = self._planning.next_memory(cycle, self.memory, outcomes)
        swarm, values = cycle.world.swarm, self._applier.values
        if values.names and not swarm.has_unparsed_objects:
            valid = (v for v in swarm.versions if v.leased and not v.leased.is_retiring_or_invalid)
            values.forget_invalid({version.docker_name for version in valid})
        self.memory = replace(memory, values=values.names)

    def _store_problems_for_commands(self, plan: Plan, world: World) -> None:
        """Store in the swarm the problems that only the leader knows, so that commands show them.

        These are Vault's errors, the credentials that get no test login (``precheck``), and the
        writes that a server refuses. If storing fails, the cycle continues, and the next cycle
        tries again.
        """
        if self._wiring.must_not_act():
            return
        stored_refusals, instance = world.swarm.refusals, self._desired.instance
        unchecked = {c.name: c.unchecked for c in plan.conditions if c.unchecked}
        with suppress(SwarmError):
            self._wiring.lease.store_vault_errors(plan.vault_errors, unchecked)
            if world.swarm.has_state:
                store_refused_writes(self._wiring.swarm, instance, stored_refusals, plan.refusals)

    def _adjust_for_clock_jump(self) -> None:
        """Shift all remembered times if the wall clock was set."""
        shift = self._clock.resynchronize()
        if not shift:
            return
        self._log.warning(Event.CLOCK_SET, seconds=round(shift, 1))
        self.memory = self.memory.shifted(shift)
        self.observer.shift_times(shift)
        self._planning.clear_cache()
