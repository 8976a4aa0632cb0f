"""Says why a service stays behind a secret's newest version: it has failed, or was rolled back."""

from collections.abc import Iterator

from bridge.decide.rollout.assessing.health import failures_of
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.service import Assessment
from bridge.decide.versions.adoption import advice_for_adoption_quarantine
from bridge.model.advice.step import Command, Step, Steps
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.marks import FAILURE_CAUSES, Quarantine, QuarantineCause


def quarantine_of_newest_version(binding: Binding) -> Quarantine | None:
    """Return the quarantine that keeps the newest version from a service, or takes it away."""
    newest = binding.target.versions[0] if binding.target.versions else None
    if newest is None or (binding.current == newest and not binding.swap):
        return None
    # The stored quarantine is known even after an inconsistent read, but not whether it is over.
    is_unknown = binding.service.is_inconsistent and binding.swap
    return None if is_unknown else newest.quarantine_for(binding.service.id)


def failure_on_operators_choice(binding: Binding) -> Quarantine | None:
    """Return the service's failure on the target of an operator's rollback, once it has left it."""
    target, service_id = binding.target, binding.service.id
    if not (target.versions and target.versions[0].is_quarantined_for(service_id)):
        return None
    chosen = target.operator_rollback_target
    if chosen is None or binding.current in (None, chosen):
        return None
    mark = chosen.quarantine_for(service_id)
    return mark if mark and mark.by in FAILURE_CAUSES else None


def hold_if_set_aside_by_operator(rollout: Assessment) -> Iterator[Hold]:
    """Yield a hold for each secret whose newest version an operator keeps from the service."""
    for binding in rollout.bindings.values():
        mark = quarantine_of_newest_version(binding)
        if mark is None or mark.by != QuarantineCause.OPERATOR:
            continue
        message = f"{binding.target.versions[0].docker_name} is set aside: {mark.why}"
        if steps := advice_for_adoption_quarantine(binding.target, mark):
            message = _version_kept_after_adoption_message(binding, mark)
            if not any(failures_of(rollout, binding)):
                message += ". That is normal after moving in, and ends with the next rotation"
        elif binding.current and binding.current.declared_unused_at:
            former = binding.current.docker_name
            message += f". {former} had been declared unused, so its value may be revoked already"
            steps = _steps_after_rollback_to_unused_version(binding, former)
        yield binding.make_hold(Reason.SET_ASIDE, message, steps=steps)


def _version_kept_after_adoption_message(binding: Binding, mark: Quarantine) -> str:
    """Return the message that says which older version a service still uses after an adoption.

    The version's name is read from the service's spec, and not from the quarantine ``mark``,
    because the service may have been updated since the adoption.
    """
    current, service = binding.current, binding.service
    if current is None:
        return mark.why
    name = f"the hand-made {current.docker_name}" if current.adopted else current.docker_name
    text = f"{service.name} still uses {name}"
    if current.id in binding.target.versions[0].alike:
        text += ", which differs only in a trailing newline"
    return text


def _steps_after_rollback_to_unused_version(binding: Binding, former: str) -> Steps:
    """Return the advice for a service that was rolled back to a version already declared unused.

    ``former`` is that version's name. Since it was declared unused, its value may have been
    revoked. Tasks can stay up on a revoked value, so this advice may be the only warning.
    """
    newest = binding.target.versions[0]
    if (
        newest.is_quarantined_for_all
        or not newest.is_rollout_complete
        or binding.target.why_withheld(newest)
    ):
        return ()  # `rollback` has warned of it, or the newest version is no known cure
    when = f"the value of {former} is revoked, or the rollback was a mistake"
    resume = Step(f"let it have {newest.docker_name} again", Command("resume"), when=when)
    usual = USUAL_STEPS[Reason.SET_ASIDE]
    return resume, *(step for step in usual if step.action != resume.action)
