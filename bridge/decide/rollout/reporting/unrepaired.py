"""Holds and reports for a service that stays broken, because the change that it needs is held."""

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.binding.damage import SpecDamage
from bridge.decide.rollout.service import ServiceRollout
from bridge.model.advice.step import Command, Shell, Step, Steps
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.ranks import Rank
from bridge.model.reasons import Reason, ReasonFamily, State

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


def hold_if_spec_has_removed_secret(rollout: ServiceRollout) -> None:
    """Hold the service's update if its spec would still refer to a removed Docker secret.

    The engine would refuse that update.
    """
    if not rollout.ready:
        return
    blocker = next(
        (b for b in _bindings_not_being_updated(rollout) if b.names_removed_secret), None
    )
    if blocker is None:
        return
    message = (
        f"Swarm accepts no update of {rollout.service.name} until the secret {blocker.name} is"
        f" replaced: {_describe_broken_spec(blocker, rollout)}"
    )
    hold = _latest_hold_for_secret(blocker, rollout)
    if blocker.target.create or blocker.name in rollout.reverted or (hold and hold.waits):
        rollout.defer_update(Reason.WAITING_FOR_TURN, message, waits=True)
    else:
        status = Shell(("vault-bridge", "status", blocker.name), only_shows=True)
        steps = (Step(f"take the step that the status of {blocker.name} gives", status),)
        rollout.defer_update(Reason.SWARM_REFUSED, message, steps=steps)


def report_failing_service_with_held_update(rollout: ServiceRollout) -> None:
    """Report both the failure and the hold if a service fails while its update is held."""
    if rollout.service.is_inconsistent or rollout.service.update_would_rerun:
        return  # nothing is known of the first, and a job has its own reports
    failure = _describe_how_service_fails(rollout)
    if failure is None:
        return
    for binding in _bindings_not_being_updated(rollout):
        hold = _latest_hold_for_secret(binding, rollout)
        if hold and hold.waits and hold.reason.family != ReasonFamily.GATE:
            continue  # the change follows shortly
        is_gated = hold is not None and may_delay_update_for_long(hold)
        if is_gated or (binding.damage and not binding.target.create):
            _report_failure_with_held_repair(rollout, binding, failure, hold)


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
    is_damaged = any(binding.damage for binding in _bindings_not_being_updated(rollout))
    if observed.crashing and (is_damaged or not rollout.is_in_progress):
        return observed.crashing
    if not is_damaged or rollout.is_in_progress:
        return None
    if rollout.status.lacks_tasks:
        return observed.progress.text_with_error
    if rollout.service.desired_tasks and any(
        b.names_removed_secret for b in _bindings_not_being_updated(rollout)
    ):
        return "it cannot start a new task"
    return None


def _report_failure_with_held_repair(
    rollout: ServiceRollout, binding: Binding, failure: str, hold: Hold | None
) -> None:
    known_failure = rollout.top_failure_for_secret(binding.name)
    steps: Steps = ()
    if known_failure:
        if known_failure.reason != Reason.SERVICE_UNHEALTHY:
            return  # a verdict on a version says more
        failure = known_failure.message
        steps = known_failure.steps
    parts = [failure]
    if binding.damage:
        parts.insert(0, _describe_broken_spec(binding, rollout))
    if hold and hold.message != failure:
        parts.append(f"its update is held: {hold.message}")
    message = "; ".join(parts)
    rollout.report(
        binding.name, State.DEGRADED, Reason.SERVICE_UNHEALTHY, message, steps, rank=Rank.UNREPAIRED
    )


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


def _describe_broken_spec(binding: Binding, rollout: ServiceRollout) -> str:
    if binding.damage == SpecDamage.MISSING_FILE:
        return f"its spec lacks a file of {binding.name}"
    # A binding without a change lists only versions, and a removed secret may be known as none.
    references = binding.files.references or rollout.service.references_named_like(binding.name)
    if binding.damage == SpecDamage.RETIRED_VERSION:
        fate = "retired"
    else:
        fate = "removed"
        exists = rollout.context.swarm.exists
        references = tuple(ref for ref in references if not exists(ref.docker_id or ref.secret_id))
    names = ", ".join(dict.fromkeys(ref.secret_name for ref in references))
    return f"its spec names the {fate} Docker secret {names or f'of {binding.name}'}"


def _bindings_not_being_updated(rollout: ServiceRollout) -> list[Binding]:
    ready = rollout.ready_names
    return [binding for name, binding in rollout.bindings.items() if name not in ready]


def _latest_hold_for_secret(binding: Binding, rollout: ServiceRollout) -> Hold | None:
    return next((hold for hold in reversed(rollout.holds) if hold.secret == binding.name), None)
