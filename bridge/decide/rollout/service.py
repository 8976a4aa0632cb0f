"""What one decision knows about a service: its ``Assessment``, and then its ``ServiceRollout``.

Both are frozen, and neither has a finding. A rule reads one of them, and returns what it concludes.
Whatever is asked once for each secret is cached, since a service may have hundreds.
"""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Self

from bridge.decide.context import Context
from bridge.decide.decision import Decision, each_action_in_own_chain
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.services.observed import ServiceObservation
from bridge.model.advice.step import Steps
from bridge.model.cycle.actions import Annotate, RollService, WakeUpdater
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.rollout import RolloutStatus
from bridge.model.reasons import Reason
from bridge.model.stored.marks import BlockedRollout
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.health import Health
from bridge.model.swarm.service import UPDATE_IN_PROGRESS, Service, Task
from bridge.model.swarm.task_history import TaskHistory
from bridge.model.swarm.view import group_by_key

_SLOW_FAILURE = 30.0


@dataclass(frozen=True, slots=True)
class Fault:
    """Something that is wrong with a service, with regard to one of its secrets.

    Attributes:
        is_failure: Whether the service fails. Otherwise its tasks only cannot start, or cannot be
            replaced.
    """

    secret: str
    reason: Reason
    message: str
    is_failure: bool = True


@dataclass(frozen=True, slots=True)
class Reverted:
    """A secret that was just found to be reverted, or whose verdict changes in this cycle."""

    secret: str


type Conclusion = Annotate | Hold | Fault | Reverted | float
"""A result of judging a service. A number is a time at which to decide again."""


@dataclass(frozen=True, kw_only=True, eq=False)
class Assessment:
    """The facts about one service, from its spec, its tasks and the labels of its versions.

    Attributes:
        bindings: The service's secrets, by name.
        changed_last: Names of the secrets in its latest rollout; all, if it never had one.
        updating: Whether the engine is running an update, the bridge's or not, that should finish
            by itself.
        advancing: Names of the secrets on which its tasks are being replaced, or are baking.
        is_replacing_lost_tasks: Whether tasks are missing only because their node was lost.
        failure: How it fails although no rollout is being judged; None if it does not.
        faults: The verdicts of this cycle, and whatever else is wrong with single secrets.
        reverted: Names of the secrets that get no update in this cycle, since their bindings
            predate a verdict.
        rollout_holds: Why a rollout that has begun cannot go on.
        wake_updater: The action that gets a hung or wrongly paused Swarm update going again, by
            changing a label of the service.
        notes: The labels to write, except those that precede the update.
        wake: The times at which the decision may change without an event.
    """

    service: Service
    bindings: Mapping[str, Binding]
    health: Health
    observed: ServiceObservation
    context: Context
    status: RolloutStatus
    changed_last: frozenset[str]
    updating: bool
    advancing: frozenset[str] = frozenset()
    is_replacing_lost_tasks: bool = False
    failure: str | None = None
    faults: tuple[Fault, ...] = ()
    reverted: frozenset[str] = frozenset()
    rollout_holds: tuple[Hold, ...] = ()
    wake_updater: WakeUpdater | None = None
    notes: tuple[Annotate, ...] = ()
    wake: tuple[float, ...] = ()

    @property
    def versions(self) -> list[SecretVersion]:
        """The versions in the service's spec."""
        return [binding.current for binding in self.bindings.values() if binding.current]

    @property
    def all_versions(self) -> list[SecretVersion]:
        """Every version of the service's secrets, whether its spec has it or not."""
        return [v for binding in self.bindings.values() for v in binding.target.all_versions]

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
    def update_overdue_at(self) -> float:
        """The time at which the service's latest update will have taken ``rollout.timeout``."""
        return update_overdue_at(self.service, self.context)

    @cached_property
    def latest_block(self) -> tuple[SecretVersion, BlockedRollout] | None:
        """The latest version whose new tasks could not start, with its ``blocked`` label."""
        blocks = [
            (version, mark)
            for binding in self.bindings.values()
            for version in binding.target.versions
            if (mark := version.blocks.get(self.service.id))
        ]
        return max(blocks, key=lambda pair: (pair[1].at, pair[1].again), default=None)

    @cached_property
    def faults_by_secret(self) -> Mapping[str, tuple[Fault, ...]]:
        """The faults of each secret that has any."""
        return group_by_key((fault.secret, fault) for fault in self.faults)

    @cached_property
    def rollout_holds_by_secret(self) -> Mapping[str, tuple[Hold, ...]]:
        """The ``rollout_holds`` of each secret that has any."""
        return group_by_key((hold.secret, hold) for hold in self.rollout_holds)

    def obstacles_to(self, secret: str) -> list[Fault | Hold]:
        """Return the holds on a secret's rollout that need an operator, and then its faults."""
        holds = [hold for hold in self.rollout_holds_by_secret.get(secret, ()) if not hold.waits]
        return [*holds, *self.faults_by_secret.get(secret, ())]

    def has_yet_to_prove(self, version: SecretVersion) -> bool:
        """Return whether a version is a candidate, and its rollout to the service unfinished."""
        return not (version.is_rollout_complete or version.finished_rollout_to(self.service.id))

    def when_tasks_are_steady(self, tasks: Iterable[Task]) -> list[float]:
        """Return when each running task will count as having stayed up; no event announces that."""
        seconds = self.history.seconds_to_count_as_staying_up
        return [task.state_at + seconds for task in tasks if task.running]

    def concluding(self, conclusions: Iterable[Conclusion]) -> Self:
        """Return the record with further conclusions."""
        new = tuple(conclusions)
        if not new:
            return self  # as after most steps
        return replace(
            self,
            notes=(*self.notes, *(each for each in new if isinstance(each, Annotate))),
            rollout_holds=(*self.rollout_holds, *(each for each in new if isinstance(each, Hold))),
            faults=(*self.faults, *(each for each in new if isinstance(each, Fault))),
            reverted=self.reverted | {each.secret for each in new if isinstance(each, Reverted)},
            wake=(*self.wake, *(each for each in new if isinstance(each, int | float))),
        )


@dataclass(frozen=True, kw_only=True, eq=False)
class ServiceRollout(Assessment):
    """A service's assessment, with the changes that it gets now and those that are held.

    Attributes:
        ready: The changes that no rule has held so far. The scheduler sends them.
        change_holds: Why each of the other changes waits.
        notices: The holds that an expiring credential has overridden.
        abandons_update: Whether the update in flight is rolled back without a verdict, because no
            task has come up and a newer version waits.
        frees_alias: Whether the update takes the service off an alias, in the same cycle as all
            other services, so that the alias can be switched.
        counts_towards_limits: Whether the service counts towards ``max_services``, or is part of
            the total if ``max_in_flight`` is a percentage.
        queue_position: Its sort key among the services that wait only for ``max_in_flight``; None
            if it is not one of them.
        update: The update that this cycle sends.
        down_since: Since when it is known to have no task; None if it has one, or may be starting.
    """

    ready: tuple[Binding, ...] = ()
    change_holds: tuple[Hold, ...] = ()
    notices: tuple[Hold, ...] = ()
    abandons_update: bool = False
    frees_alias: bool = False
    counts_towards_limits: bool = False
    queue_position: tuple[int, ...] | None = None
    update: RollService | None = None
    down_since: float | None = None

    @cached_property
    def ready_names(self) -> frozenset[str]:
        """The names of the secrets that the next update changes."""
        return frozenset(binding.name for binding in self.ready)

    @cached_property
    def rolls_back(self) -> bool:
        """Whether the next update is a rollback."""
        return any(binding.is_rollback for binding in self.ready)

    @property
    def holds(self) -> tuple[Hold, ...]:
        """All holds of the service, in the order in which they were decided."""
        return self.rollout_holds + self.change_holds

    @cached_property
    def unchanged_bindings(self) -> list[Binding]:
        """The secrets that the next update leaves as they are."""
        return [b for name, b in self.bindings.items() if name not in self.ready_names]

    @cached_property
    def change_holds_by_secret(self) -> Mapping[str, tuple[Hold, ...]]:
        """The ``change_holds`` of each secret that has any."""
        return group_by_key((hold.secret, hold) for hold in self.change_holds)

    def latest_hold_of(self, secret: str) -> Hold | None:
        """Return the hold that was decided last for one of the service's secrets."""
        holds = self.change_holds_by_secret.get(secret) or self.rollout_holds_by_secret.get(secret)
        return holds[-1] if holds else None

    @property
    def decision(self) -> Decision:
        """The labels, holds, notices and wakeups for the service; its update is not included."""
        chains = each_action_in_own_chain(*self.notes, self.wake_updater)
        wake = (*self.wake, *(hold.until for hold in self.holds if hold.until is not None))
        return Decision(chains=chains, holds=self.holds, notices=self.notices, wake=wake)

    def holding(self, holds: Iterable[Hold]) -> Self:
        """Return the record without the changes that ``holds`` name in its next update.

        Of several holds for one secret, only the last is kept. An ``expiry_notice`` holds nothing.
        """
        new = tuple(holds)
        if not new:
            return self  # as after most rules
        held = {hold.secret: hold for hold in new if not is_expiry_notice(hold)}
        return replace(
            self,
            ready=tuple(binding for binding in self.ready if binding.name not in held),
            change_holds=(*self.change_holds, *held.values()),
            notices=(*self.notices, *filter(is_expiry_notice, new)),
        )

    def holding_update(
        self, reason: Reason, message: str, *, waits: bool = False, steps: Steps = ()
    ) -> Self:
        """Return the record with all ready changes held for one reason."""
        return self.holding(
            b.make_hold(reason, message, waits=waits, steps=steps) for b in self.ready
        )


def group_by_secret(rollouts: Iterable[ServiceRollout]) -> dict[str, tuple[ServiceRollout, ...]]:
    """Return the services of each secret that has any, by the secret's name."""
    return group_by_key((name, rollout) for rollout in rollouts for name in rollout.bindings)


def update_overdue_at(service: Service, context: Context) -> float:
    """Return when a service's latest update will have taken ``rollout.timeout``."""
    # ``update_started`` is by the engine's clock, so count from when this process first saw it.
    first_seen = context.memory.first_observed_at(service.id, context.now, service.update_started)
    return first_seen + context.rollout.timeout


def expiry_notice(binding: Binding, despite: str) -> Hold:
    """Return what a rule gives in place of its hold, if an expiring credential overrides that.

    ``despite`` describes the hold. A change that is urgent for another reason needs no notice.
    """
    message = f"{binding.expiry_reason}, so it is rolled though {despite}"
    return binding.make_hold(Reason.FORCED_BY_EXPIRY, message)


def is_expiry_notice(hold: Hold) -> bool:
    """Return whether a rule has let the change pass, and only announces that."""
    return hold.reason == Reason.FORCED_BY_EXPIRY
