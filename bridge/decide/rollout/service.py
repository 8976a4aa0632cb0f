"""The working state of one service in one decision: the rules' inputs, and their results."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from enum import Enum, auto

from bridge.decide.context import Context
from bridge.decide.decision import Decision, each_action_in_own_chain
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.services.observed import ServiceObservation
from bridge.model.advice.step import (
    Steps,
)
from bridge.model.cycle.actions import Annotate, WakeUpdater
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.findings import StatusFinding, top_ranked
from bridge.model.cycle.ranks import Rank
from bridge.model.cycle.rollout import RolloutStatus
from bridge.model.reasons import Reason, ReasonFamily, State
from bridge.model.stored.marks import BlockedRollout
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.health import Health
from bridge.model.swarm.service import UPDATE_IN_PROGRESS, Service, Task
from bridge.model.swarm.task_history import TaskHistory

_SLOW_FAILURE = 30.0


@dataclass(kw_only=True, slots=True, eq=False)
class ServiceRollout:
    """The inputs and results for one service, which the steps of ``plan_rollouts`` fill in.

    The steps run in this order: ``assess_service``, ``admit_changes``, ``hold_later_waves``,
    ``coordinate_alias_switch``, ``schedule_updates``. Later parts of the cycle only read this
    object, and the plan gets only immutable values.

    Attributes:
        service, health, observed, context: The inputs, which ``assess_service`` sets.
        bindings: The service's secrets, by name. Also an input.
        status: Written by ``assess_service``. Its phase is ``UNKNOWN`` until that returns.
            ``track_outage_after_update`` adds ``down_after`` at the end.
        updating: Whether the engine is running an update, the bridge's or not, that should finish
            by itself. Written by ``assess_service``.
        reverted: Names of the secrets that Swarm, an operator or a deploy was just found to have
            reverted; they get no update in this cycle. Written within ``assess_service``.
        cut_short: Whether a deploy has just undone the rollout, and changed nothing else. Written
            by ``judge_reverted_rollouts``, within ``assess_service``.
        abandons_update: Whether the update in flight is rolled back without a verdict, because no
            task has come up and a newer version waits. Written by ``admit_changes``.
        frees_alias: Whether the update takes the service off an alias, in the same cycle as all
            other services, so that the alias can be switched. Written by
            ``coordinate_alias_switch``.
        ready: The changes that no rule has held so far. ``admit_changes`` fills the list; that step
            and all later ones remove changes with ``defer_changes``. ``schedule_updates`` sends the
            rest.
        latest_block: The latest rollout whose new tasks could not start, as the version and its
            ``blocked`` label. Written by ``admit_changes``, if a change is due.
        counts_towards_limits: Whether the service counts towards ``max_services``, or is part of
            the total if ``max_in_flight`` is a percentage. Written by ``admit_changes`` and
            ``schedule_updates``.
        queue_position: Its sort key among the services that wait only for ``max_in_flight``; None
            if it is not one of them. Written by ``schedule_updates``.
        wake_updater: The action that gets a hung or wrongly paused Swarm update going again, by
            changing a label of the service. Written by ``assess_service``.
        notes: The labels to write, except those that precede the update. Added mostly by
            ``judging.records``, within ``assess_service``.
        holds: The changes that wait, with their reasons. Added by every step, mostly through
            ``hold_rollout`` and ``defer_changes``.
        notices: Warnings that hold nothing up. Added by ``assess_service`` for file fields and
            templates, and by ``admit_changes`` and ``hold_later_waves`` through
            ``add_notice_if_expiry_overrides_hold``.
        wake: The times at which the decision may change without an event. Added by any step.
        findings: The findings about each secret, by its name. Every step may add findings, but none
            changes those of another step.
    """

    service: Service
    bindings: Mapping[str, Binding]
    health: Health
    observed: ServiceObservation
    context: Context
    status: RolloutStatus
    updating: bool = False
    reverted: set[str] = field(default_factory=set)
    cut_short: bool = False
    abandons_update: bool = False
    frees_alias: bool = False
    ready: list[Binding] = field(default_factory=list)
    latest_block: tuple[SecretVersion, BlockedRollout] | None = None
    wake_updater: WakeUpdater | None = None
    notes: list[Annotate] = field(default_factory=list)
    holds: list[Hold] = field(default_factory=list)
    notices: list[Hold] = field(default_factory=list)
    wake: list[float] = field(default_factory=list)
    findings: dict[str, list[StatusFinding]] = field(init=False)
    counts_towards_limits: bool = False
    queue_position: tuple[int, ...] | None = None

    def __post_init__(self) -> None:
        self.findings = {name: [] for name in self.bindings}

    @property
    def versions(self) -> list[SecretVersion]:
        """The versions in the service's spec."""
        return [binding.current for binding in self.bindings.values() if binding.current]

    @property
    def history(self) -> TaskHistory:
        """The service's task history."""
        return self.health.history

    @property
    def is_in_progress(self) -> bool:
        """Whether tasks are being replaced, or an open rollout is baking."""
        baking = bool(self.status.changes) and self.status.baked_at is not None
        return self.status.in_flight or self.updating or baking

    @property
    def baked(self) -> bool:
        """Whether the present tasks have converged and baked."""
        return self.status.baked_at is not None and self.status.baked_at <= self.context.now

    @property
    def has_stayed_up(self) -> bool:
        """Whether all desired tasks have run long enough to count as stable.

        That takes ``TaskHistory.seconds_to_count_as_staying_up`` seconds. A later failure is a new
        failure, and no longer part of an earlier crash loop.
        """
        return self.have_tasks_stayed_up(self.observed.tasks, self.service.desired_tasks)

    def runs_on(self, version: SecretVersion | None) -> bool:
        """Return whether a task runs on a version."""
        tasks = self.observed.tasks
        return version is not None and any(t.running and version.id in t.secret_ids for t in tasks)

    def have_tasks_stayed_up(self, tasks: Collection[Task], count: int = 1) -> bool:
        """Return whether at least ``count`` of the tasks have run long enough to count as stable.

        That takes ``TaskHistory.seconds_to_count_as_staying_up`` seconds. A worker's tasks exit
        sooner than that. For a worker it is therefore enough that no run has failed in that time,
        and no task is missing. Return False if the service's ``verify`` probe has failed.
        """
        if self.observed.refuted:
            return False
        ids = {task.id for task in tasks}
        if ids.isdisjoint(self.observed.progress.runs.regular):
            return sum(task.id in ids for task in self.health.steady) >= count
        # No task of a worker gets old.
        since = self.context.now - self.history.seconds_to_count_as_staying_up
        return not (self.health.has_crashed(after=since) or self.status.lacks_tasks)

    @property
    def lacks_tasks_while_not_updating(self) -> bool:
        """Whether tasks are missing, although no rollout or update is under way.

        This is never so for a job.
        """
        excused = (
            self.status.changes
            or self.service.update_would_rerun
            or self.service.update in UPDATE_IN_PROGRESS
        )
        return self.status.lacks_tasks and not excused

    @property
    def is_scaling_up(self) -> bool:
        """Whether missing tasks may just be starting, because the service was scaled recently.

        This is true for at most ``rollout.timeout`` after the scaling, and only while at least one
        task is up and there is no crash loop.
        """
        service, context = self.service, self.context
        is_recent = (
            service.last_write_scaled and context.now < service.written + context.rollout.timeout
        )
        return is_recent and bool(self.observed.progress.good) and not self.health.loop

    @property
    def is_treated_as_job(self) -> bool:
        """Whether the service is treated as a job, so that the bridge avoids running it again.

        That includes a service that only looks like a finished job. But if its tasks exit with 0
        during an open rollout, it may be a failing server, and is not treated as a job.
        """
        return self.service.update_would_rerun and (self.service.is_job or not self.status.changes)

    @property
    def verdict_pending(self) -> bool:
        """Whether this cycle has a verdict on the service that is not yet stored in a label.

        A verdict takes effect only once the next cycle reads its label. To be safe, every pending
        label write counts as a verdict, except one that records a success.
        """
        return any(note.reason != Reason.CONVERGED for note in self.notes)

    @property
    def is_down_after_slow_failure(self) -> bool:
        """Whether the service is down, and its open rollout began more than 30 s ago.

        A rollback that fails too would then cost as long. For tasks that crash at once it costs
        seconds, and gives a clear verdict.
        """
        began = (change.began_at for change in self.status.changes)
        return self.health.is_down and any(at + _SLOW_FAILURE < self.context.now for at in began)

    @property
    def is_latest_update_by_bridge(self) -> bool:
        """Whether a rollout is open, and nobody has changed the task template since it began."""
        return any(change.matches_task_template(self.service) for change in self.status.changes)

    @property
    def ready_names(self) -> set[str]:
        """The names of the secrets that the next update changes."""
        return {binding.name for binding in self.ready}

    @property
    def rolls_back(self) -> bool:
        """Whether the next update is a rollback."""
        return any(binding.is_rollback for binding in self.ready)

    @property
    def update_overdue_at(self) -> float:
        """The time at which the service's latest update will have taken ``rollout.timeout``."""
        service, context = self.service, self.context
        # ``update_started`` is by the engine's clock, so count from when this process first saw it.
        first_seen = context.memory.first_observed_at(
            service.id, context.now, service.update_started
        )
        return first_seen + context.rollout.timeout

    @property
    def decision(self) -> Decision:
        """The labels, holds, notices and wakeups for the service; its update is not included."""
        chains, holds = each_action_in_own_chain(*self.notes, self.wake_updater), tuple(self.holds)
        wake = (*self.wake, *(hold.until for hold in holds if hold.until is not None))
        return Decision(chains=chains, holds=holds, notices=tuple(self.notices), wake=wake)

    def wake_when_tasks_are_steady(self, tasks: Iterable[Task]) -> None:
        """Schedule a cycle for when each running task will count as having stayed up.

        No Swarm event announces that moment.
        """
        self.wake += [
            task.state_at + self.history.seconds_to_count_as_staying_up
            for task in tasks
            if task.running
        ]

    def add_finding(self, finding: StatusFinding) -> None:
        """Add a finding on the service."""
        self.findings[finding.secret].append(finding)

    def report(
        self,
        secret: str,
        state: State,
        reason: Reason,
        message: str = "",
        steps: Steps = (),
        *,
        rank: Rank | None = None,
    ) -> None:
        """Add a finding about one secret of the service.

        Without ``rank``, the finding's rank follows from its state and reason.
        """
        finding = StatusFinding(
            rank=rank or _default_rank_of_finding(state, reason),
            secret=secret,
            service=self.service.name,
            state=state,
            reason=reason,
            message=message,
            steps=steps,
        )
        self.add_finding(finding)

    def top_failure_for_secret(self, secret: str) -> StatusFinding | None:
        """Return the top-ranked ``DEGRADED`` finding about a secret; None without any."""
        failures = [each for each in self.findings[secret] if each.state == State.DEGRADED]
        return top_ranked(failures) if failures else None

    def is_synced(self, secret: str) -> bool:
        """Return whether all findings about a secret have the state ``SYNCED``.

        Such findings are warnings at most.
        """
        return all(finding.state == State.SYNCED for finding in self.findings[secret])

    def hold_rollout(self, hold: Hold) -> None:
        """Add and report a hold that says why the rollout already under way cannot go on."""
        self.holds.append(hold)
        self.add_finding(hold.as_finding(Rank.ROLLOUT_HELD))

    def hold_change(self, hold: Hold) -> None:
        """Add and report a hold that says why a pending change is not sent yet."""
        self.holds.append(hold)
        if not self._may_be_down_during_hold(hold):
            self.add_finding(hold.as_finding(Rank.CHANGE_HELD))
            return
        self.add_finding(hold.as_finding(Rank.CHANGE_HELD_WHILE_DOWN))
        failure = self.top_failure_for_secret(hold.secret)
        if failure and self.service.is_job and not hold.waits:
            message = f"{failure.message}; {hold.message}"
            self.report(
                hold.secret, State.DEGRADED, hold.reason, message, rank=Rank.FAILING_JOB_HELD
            )

    def _may_be_down_during_hold(self, hold: Hold) -> bool:
        """Return whether the service lacks tasks, or may fail while the hold lasts."""
        if self.status.lacks_tasks:
            return True
        if hold.waits and hold.reason.family != ReasonFamily.GATE:
            return False  # all tasks are up, and the change follows shortly
        if self.service.desired_tasks and any(
            b.names_removed_secret for b in self.bindings.values()
        ):
            return True  # no new task can start
        loop = self.health.loop
        if loop is None:
            return False
        # With `start-first`, the old tasks stay up while nodes refuse one new task after another.
        return not (hold.reason.family == ReasonFamily.BLOCKED and loop.latest.failed_to_start)

    def defer_changes(self, holds: Iterable[Hold]) -> None:
        """Keep the secrets that ``holds`` name out of the next update, and report the holds.

        Of several holds for one secret, only the last is added.
        """
        held = {hold.secret: hold for hold in holds}
        self.ready = [binding for binding in self.ready if binding.name not in held]
        for hold in held.values():
            self.hold_change(hold)

    def defer_update(
        self, reason: Reason, message: str, *, waits: bool = False, steps: Steps = ()
    ) -> None:
        """Hold all ready changes for one reason."""
        self.defer_changes(
            b.make_hold(reason, message, waits=waits, steps=steps) for b in self.ready
        )

    def add_notice_if_expiry_overrides_hold(self, binding: Binding, despite: str) -> None:
        """Add a notice that an expiring credential is replaced despite a hold.

        ``despite`` describes the hold. A change that is urgent for another reason gets no notice.
        """
        if not binding.is_expiring:
            return  # only an expiry is announced
        message = f"{binding.expiry_reason}, so it is rolled though {despite}"
        self.notices.append(binding.make_hold(Reason.FORCED_BY_EXPIRY, message))


def _default_rank_of_finding(state: State, reason: Reason) -> Rank:
    by_state = {
        State.SYNCED: Rank.REMARK,
        State.ROLLING: Rank.PROGRESS,
        State.HELD: Rank.ROLLOUT_HELD,
    }
    if state in by_state:
        return by_state[state]
    if reason == Reason.SERVICE_UNHEALTHY:
        return Rank.UNHEALTHY
    return Rank.UNPLACED if reason.family == ReasonFamily.BLOCKED else Rank.VERDICT


_HELD_CHANGES = (Rank.CHANGE_HELD, Rank.CHANGE_HELD_WHILE_DOWN)

_RANKS_WITHOUT_VERDICT = (Rank.KEEPS_CRASHING, Rank.STILL_DOWN)
"""The ranks of the failures that are only reported, and stop no update."""


class RolloutOutlook(Enum):
    """Whether a secret's rollout to a service has nothing to do, is advancing, or is stuck."""

    AT_REST = auto()
    ADVANCING = auto()
    STUCK = auto()  # it fails, or somebody must lift a hold


def outlook_of(rollout: ServiceRollout, secret: str) -> RolloutOutlook:
    """Return whether a service will reach a secret's version without an operator's help.

    The rules that wait for a service, such as waves, ask this. The answer follows from all findings
    that this cycle has added so far, not only from the one that `status` shows. So a change in the
    order of ``Rank`` changes no action.
    """
    findings = [
        each for each in rollout.findings[secret] if each.rank not in _RANKS_WITHOUT_VERDICT
    ]
    kinds = {finding.rank for finding in findings}
    states = {finding.state for finding in findings}
    if Rank.UPDATE_SENT in kinds:
        return RolloutOutlook.ADVANCING
    if State.DEGRADED in states and Rank.CHANGE_HELD not in kinds:
        return RolloutOutlook.STUCK  # unless it is up again, and only its next change is held
    for finding in findings:
        if finding.rank in _HELD_CHANGES:
            # A change that only waits for its turn also ends a blocked rollout.
            return (
                RolloutOutlook.ADVANCING if finding.state == State.ROLLING else RolloutOutlook.STUCK
            )
    if State.HELD in states:
        return RolloutOutlook.STUCK
    return RolloutOutlook.ADVANCING if State.ROLLING in states else RolloutOutlook.AT_REST
