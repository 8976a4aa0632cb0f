"""How one service is doing in this cycle: what was seen of it, and what follows from that."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace

from bridge.decide.decision import Decision, one_by_one
from bridge.decide.services.bindings import Binding
from bridge.model.configuration.probe import Verification
from bridge.model.cycle.actions import Annotate, WakeUpdater
from bridge.model.cycle.conditions import Hold, ServiceCondition
from bridge.model.cycle.rollout import Phase, RolloutStatus, SecretChange
from bridge.model.reasons import Reason, State
from bridge.model.swarm.service import Service


@dataclass(frozen=True, kw_only=True, slots=True)
class ServiceState:
    """One service, as far as the cycle has judged it. Each step returns a state that knows more.

    Attributes:
        wants: What it should have, by secret's name.
        in_flight: Whether a roll of ours is under way and has not converged (I7).
        has_open_roll: Whether a roll of ours is under way, converged or not.
        on_trial: Names of the secrets whose version has yet to show that the service works on it.
        updating: Whether the engine is at an update of it, ours or not, that should end by itself.
        unhealthy: Whether it has less than its full number of tasks, though nobody rolls it.
        lacks_tasks: Whether it has less than its full number of tasks with what it refers to.
        not_starting: Whether it has less than its full number of tasks with what it refers to,
            since those that are missing do not start.
        went_back: Names of the secrets whose roll was seen in this cycle to have gone back.
        baked_at: When its tasks will have baked as they are; None while they have not converged.
        verification: What is to be verified of it now.
        ready: Wants that nothing holds up but the turn.
        wake_updater: The write that wakes its updater, which hangs on a node that is down.
        notes: Labels to be written about it.
        conditions: What is reported of it, by secret's name.
    """

    service: Service
    wants: Mapping[str, Binding]
    phase: Phase = Phase.IDLE
    in_flight: bool = False
    has_open_roll: bool = False
    on_trial: frozenset[str] = frozenset()
    updating: bool = False
    unhealthy: bool = False
    lacks_tasks: bool = False
    not_starting: bool = False
    went_back: frozenset[str] = frozenset()
    baked_at: float | None = None
    verification: Verification | None = None
    ready: tuple[Binding, ...] = ()
    wake_updater: WakeUpdater | None = None
    notes: tuple[Annotate, ...] = ()
    holds: tuple[Hold, ...] = ()
    notices: tuple[Hold, ...] = ()
    wake: tuple[float, ...] = ()
    conditions: Mapping[str, ServiceCondition] = field(default_factory=dict)

    @property
    def status(self) -> RolloutStatus:
        """What the plan carries of it."""
        held = (want.held for want in self.wants.values() if want.held)
        return RolloutStatus(
            phase=self.phase,
            changes=tuple(
                SecretChange(v, r) for v in held if (r := v.open_record(self.service.id))
            ),
            lacks_tasks=self.lacks_tasks,
            in_flight=self.in_flight,
            baked_at=self.baked_at,
        )

    @property
    def moving(self) -> bool:
        """Whether something is on its way: tasks are being replaced, or bake."""
        baking = self.has_open_roll and self.baked_at is not None
        return self.in_flight or self.updating or baking

    @property
    def reruns(self) -> bool:
        """Whether it is left alone as a job. A server that exits with 0 in a rollout is none."""
        return self.service.reruns and not (self.service.completed and self.has_open_roll)

    @property
    def failing(self) -> frozenset[str]:
        """Ids of the versions whose roll was found in this cycle to have failed."""
        return frozenset(n.secret_id for n in self.notes if n.reason == Reason.ROLL_FAILED)

    @property
    def decision(self) -> Decision:
        """What is concluded about the service, besides its roll."""
        return Decision(
            chains=one_by_one(*self.notes, self.wake_updater),
            holds=self.holds,
            notices=self.notices,
            wake=self.wake,
        )

    def reported(
        self, want: Binding, state: State, reason: Reason, message: str = ""
    ) -> ServiceState:
        """Return the state with the condition of one secret set; the latest one counts."""
        condition = service_condition(self.service, want, state, reason, message)
        return replace(self, conditions={**self.conditions, want.name: condition})

    def held(self, *holds: Hold) -> ServiceState:
        """Return the state with holds on single secrets, which their conditions report.

        Not that of a secret whose failure leaves the service short of tasks: that is worse.
        """
        if not holds:
            return self
        conditions = dict(self.conditions)
        for hold in holds:
            if self.lacks_tasks and conditions[hold.secret].state == State.DEGRADED:
                continue
            state, want = State.ROLLING if hold.waits else State.HELD, self.wants[hold.secret]
            condition = service_condition(self.service, want, state, hold.reason, hold.message)
            conditions[hold.secret] = condition
        until = [hold.until for hold in holds if hold.until is not None]
        return replace(
            self,
            holds=(*self.holds, *holds),
            wake=(*self.wake, *until),
            conditions=conditions,
        )

    def noted(self, *notes: Annotate) -> ServiceState:
        """Return the state with labels that are to be written."""
        return replace(self, notes=(*self.notes, *notes))

    def noticed(self, want: Binding, reason: Reason, message: str) -> ServiceState:
        """Return the state with something that may be good to know."""
        notice = notice_of(self.service, want, reason, message)
        return replace(self, notices=(*self.notices, notice))

    def forced(self, want: Binding, despite: str) -> ServiceState:
        """Return the state with the notice that an expiry overrides what would hold a roll."""
        message = f"{want.urgent}, so it is rolled though {despite}"
        return self.noticed(want, Reason.FORCED_BY_EXPIRY, message)

    def waking(self, *at: float) -> ServiceState:
        """Return the state with times at which it may change by itself."""
        return replace(self, wake=(*self.wake, *at))

    def moved_back(self, names: Iterable[str]) -> ServiceState:
        """Return the state with the names of secrets whose roll has gone back."""
        return replace(self, went_back=self.went_back | frozenset(names))


def service_condition(
    service: Service, want: Binding, state: State, reason: Reason, message: str = ""
) -> ServiceCondition:
    """Return what is reported of a service with regard to one secret."""
    version = want.held.identity.version if want.held else None
    return ServiceCondition(
        name=service.name, version=version, state=state, reason=reason, message=message
    )


def notice_of(service: Service, want: Binding, reason: Reason, message: str) -> Hold:
    """Return something about a service and one secret that may be good to know."""
    return Hold(secret=want.name, reason=reason, message=message, service=service.name)
