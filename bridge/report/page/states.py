"""Names a service's state, reason and rollout phase in one plain phrase."""

from __future__ import annotations

from bridge.model.cycle.conditions import ServiceCondition
from bridge.model.cycle.rollout import Phase
from bridge.model.reasons import Reason, State

_PROGRESS: dict[str, str] = {
    Reason.UP_TO_DATE: "Up to date",
    Reason.NEW_VERSION: "About to update",
    Reason.ROLLING: "Updating",
    Reason.BAKING: "Watching new tasks",
    Reason.VERIFYING: "Verifying",
    Reason.WAITING_FOR_TURN: "Waiting for its turn",
    Reason.LOOKING_AGAIN: "Checking again",
    Reason.ALIAS_SWITCHING: "Updating the alias",
    Reason.GOING_BACK: "Rolling back",
    Reason.WISHED: "Request pending",
}
"""Plain phrases for the reasons of an ordinary rotation. Other reasons are shown by their name."""

_STATES: dict[str, str] = {
    State.SYNCED: "Up to date",
    State.ROLLING: "In progress",
    State.HELD: "On hold",
    State.DEGRADED: "Needs attention",
}


def reason_in_plain_words(reason: str) -> str:
    """Return the everyday words for a reason code, such as "Updating", or else the code itself."""
    return _PROGRESS.get(reason, reason)


def has_no_plain_phrase(reason: str) -> bool:
    """Return whether the page has no everyday words for a reason code, and so shows the code."""
    return reason not in _PROGRESS


def state_in_plain_words(service: ServiceCondition) -> str:
    """Return a service's state as a plain phrase, such as "Watching new tasks" or "On hold"."""
    if (service.state, service.reason) == (State.SYNCED, Reason.SERVICE_UNHEALTHY):
        return "Unhealthy"
    if (service.state, service.reason) == (State.SYNCED, Reason.HAND_MADE_IN_USE):
        return "Has a hand-made secret"
    text = _STATES.get(service.state, service.state)
    if service.phase == Phase.ROLLING_BACK and service.state != State.SYNCED:
        text = "Rolling back"
    elif service.state == State.ROLLING:
        text = _PROGRESS.get(service.reason, text)
    if service.phase == Phase.DEFERRED:
        text += ", not run yet"
    return f"{text}, failing" if service.hidden_failure else text
