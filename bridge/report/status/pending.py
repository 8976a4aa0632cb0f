"""Adjusts a plan for `status`, which applies nothing, to say who will start each due change.

A plan's conditions assume that it is applied at once.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import replace
from typing import TypeVar

from bridge.model.cycle.conditions import Condition, ServiceCondition
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason, State
from bridge.model.stored.requests import Do, OperatorRequest

_Condition = TypeVar("_Condition", Condition, ServiceCondition)

_NO_BRIDGE_MESSAGE = "it waits for a bridge, and none runs"

_NEEDS_NO_BRIDGE = (Reason.ROLLING, Reason.BAKING, Reason.SERVICE_BUSY, Reason.LOOKING_AGAIN)
"""Reasons that do not wait for a bridge: Swarm does the work, or only a read is pending."""


def with_who_begins(
    plan: Plan,
    requests: Mapping[str, OperatorRequest],
    leader: str,
    obstacles: Mapping[str, str] | None = None,
) -> Plan:
    """Return a plan whose conditions show the changes that nobody has started.

    Args:
        requests: Operators' pending requests, by the name of the secret.
        leader: Host of the bridge that leads; empty if none runs.
        obstacles: Why the bridge cannot carry them out, by the name of the secret.
    """
    obstacles = obstacles or {}
    conditions = plan.conditions if leader else tuple(map(_without_bridge, plan.conditions))
    pending = {name: request for name, request in requests.items() if not request.refused}
    return replace(
        plan,
        conditions=tuple(
            _with_request(
                condition, pending[condition.name], leader, obstacles.get(condition.name, "")
            )
            if condition.name in pending
            else condition
            for condition in conditions
        ),
    )


def _without_bridge(condition: Condition) -> Condition:
    """Return the condition of a secret when no bridge runs."""
    services = tuple(map(_held_without_bridge, condition.services))
    return _held_without_bridge(replace(condition, services=services))


def _held_without_bridge(condition: _Condition) -> _Condition:
    if condition.state != State.ROLLING or condition.reason in _NEEDS_NO_BRIDGE:
        return condition
    return replace(condition, state=State.HELD, reason=Reason.NO_BRIDGE, message=_NO_BRIDGE_MESSAGE)


def _with_request(
    condition: Condition, request: OperatorRequest, leader: str, obstacle: str
) -> Condition:
    """Return a condition that names the secret's pending request, and who will carry it out."""
    if request.do == Do.FORGET and condition.reason == Reason.REVOCATION_FAILED and leader:
        return condition  # its message says what the request waits for
    who = "no bridge runs: `vault-bridge sync`"
    if leader or obstacle:
        who = f"the bridge on {leader}" if leader else who
        who += f" carries it out{f' once it can: {obstacle}' if obstacle else ''}"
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
    return replace(condition, state=state, reason=reason, message=message, unused=(), cause=cause)
