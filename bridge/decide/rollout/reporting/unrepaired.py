"""Words the status of a service that stays broken, because the change that it needs is held."""

from bridge.decide.rollout.admitting.broken_spec import describe_broken_spec
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.service import ServiceRollout
from bridge.model.advice.step import Command, Step, Steps
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.findings import StatusFinding
from bridge.model.reasons import Reason, ReasonFamily

_OTHER_WITHHOLDING_REASONS = frozenset(
    (Reason.DRIFTED, Reason.STATE_LOST, Reason.SWARM_REFUSED, Reason.RELEASE_FAILED)
)

_LIFTING_STEPS = {
    Reason.WINDOW_CLOSED: Step(
        "let the update pass now", Command("approve", flag="outside-windows")
    ),
    Reason.DRIFTED: Step("retry, to move the service back", Command("retry")),
    Reason.STATE_LOST: Step("create the state config again", Command("resume", for_all=True)),
}
"""The step that lifts each of these holds at once; their usual advice starts with a slower one."""


def describe_unrepaired_failure(
    rollout: ServiceRollout, binding: Binding, known_failure: StatusFinding | None
) -> str | None:
    """Name both the failure and the hold, if a service fails while a secret's change is held."""
    hold = rollout.latest_hold_of(binding.name)
    if not _may_stay_unchanged(binding, hold) or binding.name in rollout.ready_names:
        return None
    failure = _describe_how_service_fails(rollout)
    if failure is None:
        return None
    if known_failure:
        if known_failure.reason != Reason.SERVICE_UNHEALTHY:
            return None  # a verdict on a version says more
        failure = known_failure.message
    parts = [describe_broken_spec(binding, rollout), failure] if binding.damage else [failure]
    if hold and hold.message != failure:
        parts.append(f"its update is held: {hold.message}")
    return "; ".join(parts)


def _may_stay_unchanged(binding: Binding, hold: Hold | None) -> bool:
    if binding.service.is_inconsistent or binding.service.update_would_rerun:
        return False  # nothing is known of the first, and a job has its own reports
    if hold and hold.waits and hold.reason.family != ReasonFamily.GATE:
        return False  # the change follows shortly
    is_gated = hold is not None and may_delay_update_for_long(hold)
    return is_gated or bool(binding.damage and not binding.target.create)


def may_delay_update_for_long(hold: Hold) -> bool:
    """Return whether a hold can delay a service's update for a long time, as a pause can.

    An operator can act on these holds, though some of them, such as a closed window, also end by
    themselves.
    """
    is_gate = hold.reason.family in (ReasonFamily.GATE, ReasonFamily.WITHDRAWN)
    return bool(hold.service) and (is_gate or hold.reason in _OTHER_WITHHOLDING_REASONS)


def _describe_how_service_fails(rollout: ServiceRollout) -> str | None:
    """Describe how the service fails; None if it works, or if its open rollout may be the cause."""
    observed = rollout.observed
    is_damaged = any(binding.damage for binding in rollout.unchanged_bindings)
    if observed.crashing and (is_damaged or not rollout.is_in_progress):
        return observed.crashing
    if not is_damaged or rollout.is_in_progress:
        return None
    if rollout.status.lacks_tasks:
        return observed.progress.text_with_error
    if rollout.service.desired_tasks and any(
        b.names_removed_secret for b in rollout.unchanged_bindings
    ):
        return "it cannot start a new task"
    return None


def steps_to_end_hold_at_once(hold: Hold) -> Steps:
    """Return the advice on how to end a hold at once, for a service that fails while it is held.

    Return no steps if the hold's usual advice is already the quickest way, or if no command can end
    the hold.
    """
    if hold.reason not in _LIFTING_STEPS:
        return ()
    if hold.reason == Reason.DRIFTED and hold.until:
        return ()  # no command shortens the backoff from another tool
    return (_LIFTING_STEPS[hold.reason],)
