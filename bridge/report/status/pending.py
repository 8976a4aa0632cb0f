"""Adjusts a plan for `status`, so that it shows which changes still wait for a bridge.

A plan's conditions assume that the plan is applied at once, but `status` applies nothing. If Vault
has a new version and no bridge runs, the plan says `Rolling`, and `status` must say `Held`.
"""

from collections.abc import Mapping
from dataclasses import replace

from bridge.model.cycle.conditions import Condition, Hold, ServiceCondition
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.rollout import Phase, RolloutStatus
from bridge.model.reasons import Reason, State
from bridge.model.stored.requests import OperatorRequest, RequestCommand

_NO_BRIDGE_MESSAGE = "it waits for a bridge, and none runs"

_NEEDS_NO_BRIDGE = (Reason.NODE_LOST, Reason.LOOKING_AGAIN)
"""Reasons that do not wait for a bridge: Swarm does the work, or only a read is pending."""


def plan_as_shown_by_status(
    plan: Plan,
    requests: Mapping[str, OperatorRequest],
    leader: str,
    obstacles: Mapping[str, str] | None = None,
) -> Plan:
    """Adjust a plan for ``status``, which shows the plan but does not carry it out.

    If no bridge runs, each rollout that Swarm cannot finish alone is shown as held. If a secret has
    a pending request, its message names the request and says who will carry it out.

    Args:
        requests: Operators' pending requests, by the name of the secret.
        leader: Host of the bridge that leads; empty if none runs.
        obstacles: Why the bridge cannot carry out a request, by the name of the secret.
    """
    obstacles = obstacles or {}
    conditions, holds = [], list(plan.holds)
    for planned in plan.conditions:
        name = planned.name
        shown = planned if leader else _secret_as_shown_without_bridge(planned, plan.rollouts)
        request = requests.get(name)
        if request and not request.refused:
            shown = _with_pending_request(shown, request, leader, obstacles.get(name, ""))
        conditions.append(shown)
        if shown.state == State.HELD and planned.state != State.HELD:
            # The exit code follows from the holds.
            holds.append(Hold(secret=name, reason=shown.reason, message=shown.message))
    return replace(plan, conditions=tuple(conditions), holds=tuple(holds))


def _secret_as_shown_without_bridge(
    condition: Condition, rollouts: Mapping[str, RolloutStatus]
) -> Condition:
    """Show a secret's rollouts as held if they cannot finish without a bridge.

    Call this only when no bridge runs.
    """
    services = tuple(
        _service_as_shown_without_bridge(service, rollouts.get(service.name))
        for service in condition.services
    )
    condition = replace(condition, services=services)
    if condition.state != State.ROLLING:
        return condition  # a failure, or another hold, ranks higher
    # A held service outranks the progress of any other.
    has_held_service = any(service.reason == Reason.NO_BRIDGE for service in services)
    goes_on = condition.reason in (*_NEEDS_NO_BRIDGE, *(service.reason for service in services))
    if goes_on and not has_held_service:
        return condition
    return replace(
        condition, state=State.HELD, reason=Reason.NO_BRIDGE, message=_NO_BRIDGE_MESSAGE, cause=None
    )


def _service_as_shown_without_bridge(
    service: ServiceCondition, rollout: RolloutStatus | None
) -> ServiceCondition:
    if service.state != State.ROLLING or service.reason in _NEEDS_NO_BRIDGE:
        return service
    if service.reason == Reason.ROLLING and service.phase == Phase.BUSY:
        return service  # somebody else's update, which Swarm finishes
    is_watched = service.reason in (Reason.BAKING, Reason.VERIFYING)
    if is_watched and rollout and all(change.began_without_tasks for change in rollout.changes):
        return service  # a deploy or a scale-up started its tasks, and it waits for no update
    # Swarm finishes the bridge's update too, but only a bridge confirms it or rolls it back.
    return replace(service, state=State.HELD, reason=Reason.NO_BRIDGE, message=_NO_BRIDGE_MESSAGE)


def _with_pending_request(
    condition: Condition, request: OperatorRequest, leader: str, obstacle: str
) -> Condition:
    """Return a condition that names the secret's pending request, and who will carry it out."""
    if (
        request.do == RequestCommand.FORGET
        and condition.reason == Reason.REVOCATION_FAILED
        and leader
    ):
        return condition  # its message says what the request waits for
    if condition.reason == Reason.SHARED_USER:  # its steps are what the request waits for
        return replace(condition, message=f"{condition.message}. {request.text} is asked for")
    who = f"the bridge on {leader}" if leader else "no bridge runs, but `vault-bridge sync`"
    who += f" carries it out once it can: {obstacle}" if obstacle else " carries it out"
    state = condition.state
    if state in (State.SYNCED, State.ROLLING):
        state = State.ROLLING if leader and not obstacle else State.HELD
    message = f"{request.text} is asked for; {who}"
    reason, cause = Reason.WISHED, None
    if condition.reason in (Reason.LEASE_ENDING, Reason.REVOCATION_FAILED):  # they matter more
        reason, message = condition.reason, f"{condition.message}. {message}"
        cause = condition.cause
    elif state == State.DEGRADED:  # the request is not what is wrong, but it replaces the steps
        reason, message = condition.reason, f"{condition.message}. {message}"
        cause = Reason.WISHED
    # The request may bring back a version that is unused now, so no value may be retired.
    return replace(
        condition,
        state=state,
        reason=reason,
        message=message,
        cause=cause,
        delivery=replace(condition.delivery, former=()),
    )
