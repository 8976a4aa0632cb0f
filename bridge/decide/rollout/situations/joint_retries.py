"""Keeps versions that may work only together, such as a certificate and its key, in one update."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.exemptions import Gate, is_exempt_from
from bridge.decide.rollout.service import ServiceRollout
from bridge.model.advice.step import Command, Shell, Step, Steps
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.marks import QuarantineCause


def with_secrets_of_same_retry_request(names: set[str], rollout: ServiceRollout) -> set[str]:
    """Return the secrets in ``names``, plus all that an operator named in the same `retry`."""
    requests = {_secrets_in_same_retry_request(rollout.bindings[name]) for name in names} - {()}
    return names | {
        name
        for name, b in rollout.bindings.items()
        if _secrets_in_same_retry_request(b) in requests
    }


def _secrets_in_same_retry_request(binding: Binding) -> tuple[str, ...]:
    version = binding.candidate
    if version is None or version.is_quarantined_for(binding.service.id):
        return ()
    request = version.pending_request_for(binding.service.id)
    return request.together if request else ()


def hold_to_retry_secrets_together(rollout: ServiceRollout) -> Iterator[Hold]:
    """Hold the retry of a secret while another secret named in the same `retry` command is held.

    The versions may work only together, like a certificate and its key. Sent alone, the change
    would fail again.
    """
    ready = {binding.name for binding in rollout.ready}
    for binding in rollout.ready:
        if not _secrets_in_same_retry_request(binding) or is_exempt_from(Gate.BAKE, binding):
            continue  # a change too urgent to wait for a bake does not wait here either
        held = with_secrets_of_same_retry_request({binding.name}, rollout) - ready
        for hold in rollout.holds:
            if hold.secret in held:
                message = f"it is retried together with {hold.secret}: {hold.message}"
                status = Shell(("vault-bridge", "status", hold.secret), only_shows=True)
                steps = () if hold.waits else (Step(f"see what holds {hold.secret}", status),)
                yield binding.make_hold(
                    Reason.WAITING_FOR_TURN, message, waits=hold.waits, steps=steps
                )


def steps_to_retry_secrets_together(rollout: ServiceRollout, name: str) -> Steps:
    """Return the advice to retry, in one update, all versions that failed on the service.

    Return no steps unless the secret ``name`` and at least one other have failed.
    """
    failed = sorted(
        each for each, binding in rollout.bindings.items() if _has_newest_version_failed(binding)
    )
    if name not in failed or len(failed) == 1:
        return ()
    see_why, *usual = USUAL_STEPS[Reason.ROLL_FAILED]
    retry = Step(
        "retry them in one update",
        Command("retry", secrets=tuple(failed)),
        when=f"{' and '.join(failed)} work only together, or the service is fixed",
        then=True,
    )
    others = (replace(step, then=False) for step in usual if step.action != Command("retry"))
    return see_why, retry, *others


def _has_newest_version_failed(binding: Binding) -> bool:
    target = binding.target
    if target.secret.leased or not target.versions:
        return False  # a failed generation is followed by a new one
    newest = target.versions[0]
    has_failed = newest.is_quarantined_for(binding.service.id, QuarantineCause.FAILURE)
    return has_failed and not target.why_withheld(newest)
