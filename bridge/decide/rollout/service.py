"""The working state of one service in one decision: the rules' inputs, and their results."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field

from bridge.decide.context import Context
from bridge.decide.decision import Decision, one_by_one
from bridge.decide.rollout.bindings import Binding
from bridge.decide.services.observed import Observed
from bridge.model.advice.step import (
    Steps,
)
from bridge.model.cycle.actions import Annotate, WakeUpdater
from bridge.model.cycle.conditions import Hold, ServiceCondition
from bridge.model.cycle.rollout import RolloutStatus
from bridge.model.reasons import Family, Reason, State
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import MOVING, Service
from bridge.model.swarm.task_history import TaskHistory


@dataclass(kw_only=True, slots=True, eq=False)
class ServiceRollout:
    """One service, as the steps of ``move_services`` fill it in.

    The steps run in this order: ``assess``, ``admit``, ``hold_later_waves``, ``gather_for_switch``,
    ``schedule``. Later parts of the cycle only read it, and the plan gets only immutable values.

    Attributes:
        service, observed, context: The inputs. ``assess`` sets them, and they never change.
        bindings: The service's secrets, by name. Also an input.
        status: Written by ``assess``. Its phase is ``UNKNOWN`` until that returns.
        updating: Whether the engine is running an update, the bridge's or not, that should finish
            by itself. Written by ``assess``.
        reverted: Names of the secrets that Swarm, an operator or a deploy was just found to have
            reverted; they get no update in this cycle. Written by ``verdict``, within ``assess``.
        cut_short: Whether a deploy has just undone the rollout, and changed nothing else. Written
            by ``verdict``, within ``assess``.
        frees_alias: Whether the update is one of those that together precede the switch of an
            alias. Written by ``gather_for_switch``.
        ready: The changes that no rule has held so far. ``admit`` fills it; that step and all later
            ones remove changes with ``defer``. ``schedule`` sends the rest.
        is_counted: Whether it counts towards ``max_services``, or towards the base of a percentage
            in ``max_in_flight``. Written by ``admit`` and ``schedule``.
        queued: Its sort key among the services that wait only for ``max_in_flight``; None if it
            is not one of them. Written by ``schedule``.
        wake_updater: The write that restarts a hung updater. Written by ``assess``.
        notes: The labels to write, except those that precede the update. Added by ``records``,
            within ``assess``.
        holds: Added by every step, mostly through ``hold`` and ``defer``.
        notices: Added by ``assess`` for file fields and templates, and by ``admit`` and
            ``hold_later_waves`` through ``add_forced_notice``.
        wake: The times at which the decision may change without an event. Added by ``assess``.
        conditions: By the secret's name. ``assess`` sets one for each binding; every later step may
            replace it through ``report``.
    """

    service: Service
    bindings: Mapping[str, Binding]
    observed: Observed
    context: Context
    status: RolloutStatus
    updating: bool = False
    reverted: set[str] = field(default_factory=set)
    cut_short: bool = False
    frees_alias: bool = False
    ready: list[Binding] = field(default_factory=list)
    wake_updater: WakeUpdater | None = None
    notes: list[Annotate] = field(default_factory=list)
    holds: list[Hold] = field(default_factory=list)
    notices: list[Hold] = field(default_factory=list)
    wake: list[float] = field(default_factory=list)
    conditions: dict[str, ServiceCondition] = field(default_factory=dict)
    is_counted: bool = False
    queued: tuple[int, ...] | None = None

    @property
    def versions(self) -> list[SecretVersion]:
        """The versions in the service's spec."""
        return [binding.current for binding in self.bindings.values() if binding.current]

    @property
    def history(self) -> TaskHistory:
        """The service's task history."""
        return self.context.swarm.history_of(self.service)

    @property
    def moving(self) -> bool:
        """Whether tasks are being replaced, or an open rollout is baking."""
        baking = bool(self.status.changes) and self.status.baked_at is not None
        return self.status.in_flight or self.updating or baking

    @property
    def baked(self) -> bool:
        """Whether the present tasks have converged and baked."""
        return self.status.baked_at is not None and self.status.baked_at <= self.context.now

    @property
    def unhealthy(self) -> bool:
        """Whether the service lacks tasks although it is no job, and nobody is updating it."""
        excused = self.status.changes or self.service.reruns or self.service.update in MOVING
        return self.status.lacks_tasks and not excused

    @property
    def reruns(self) -> bool:
        """Whether the service is left alone as a job, which an update would run again.

        A service that exits with 0 during a rollout may be a failing server, so it does not count.
        """
        return self.service.reruns and (self.service.is_job or not self.status.changes)

    @property
    def verdict_pending(self) -> bool:
        """Whether this cycle found anything but success, and has yet to write that to a label."""
        return any(note.reason != Reason.CONVERGED for note in self.notes)

    @property
    def rolls_back(self) -> bool:
        """Whether the next update is a rollback."""
        return any(binding.back for binding in self.ready)

    @property
    def overdue_at(self) -> float:
        """The time from which the latest update is not expected to finish by itself."""
        service, context = self.service, self.context
        # ``update_started`` is by the engine's clock, so count from when this process first saw it.
        first_seen = context.memory.met_at(service.id, context.now, service.update_started)
        return first_seen + context.rollout.timeout

    @property
    def decision(self) -> Decision:
        """The labels, holds, notices and wakeups for the service; its update is not included."""
        chains, holds = one_by_one(*self.notes, self.wake_updater), tuple(self.holds)
        wake = (*self.wake, *(hold.until for hold in holds if hold.until is not None))
        return Decision(chains=chains, holds=holds, notices=tuple(self.notices), wake=wake)

    def report(
        self, secret: str, state: State, reason: Reason, message: str = "", steps: Steps = ()
    ) -> None:
        """Set the condition of one secret, replacing any earlier one."""
        current = self.bindings[secret].current
        version = current.identity.version if current else None
        self.conditions[secret] = ServiceCondition(
            name=self.service.name,
            version=version,
            state=state,
            reason=reason,
            message=message,
            steps=steps,
        )

    def hold(self, hold: Hold) -> None:
        """Add a hold, and report it unless that would hide missing tasks or a crash loop."""
        self.holds.append(hold)
        present = self.conditions[hold.secret]
        is_failing = self.status.lacks_tasks or self._would_hide_loop(hold)
        if not (is_failing and present.state == State.DEGRADED):
            state = State.ROLLING if hold.waits else State.HELD
            self.report(hold.secret, state, hold.reason, hold.message)
        elif self.service.is_job and not hold.waits:
            # Nothing rolls a failing job back, so its hold is what keeps a corrected value away.
            self.report(
                hold.secret, present.state, hold.reason, f"{present.message}; {hold.message}"
            )

    def _would_hide_loop(self, hold: Hold) -> bool:
        if hold.waits or not self.observed.crashing:
            return False
        if hold.reason.family != Family.BLOCKED:
            return True
        # A block tells why tasks do not start, and has the step for that.
        loop = self.history.failure_loop(self.context.now)
        return loop is not None and not loop.latest.refused

    def defer(self, holds: Iterable[Hold]) -> None:
        """Take the held changes out of ``ready``, and add their holds: the last for each secret."""
        held = {hold.secret: hold for hold in holds}
        self.ready = [binding for binding in self.ready if binding.name not in held]
        for hold in held.values():
            self.hold(hold)

    def add_forced_notice(self, binding: Binding, despite: str) -> None:
        """Announce that an urgent change overrides a hold, which ``despite`` describes."""
        if not binding.urgent:
            return  # only an expiry is announced
        message = f"{binding.urgent}, so it is rolled though {despite}"
        self.notices.append(binding.held(Reason.FORCED_BY_EXPIRY, message))

    def forces(self, binding: Binding, despite: str) -> bool:
        """Return whether an expiring credential overrides a hold, and add the notice if so.

        Kept for programs that call it. The rules ask ``passes``, which changes nothing, and
        then call ``add_forced_notice``.
        """
        self.add_forced_notice(binding, despite)
        return bool(binding.urgent)
