"""Handles an operator's request to apply changed file fields, such as the mode, at once.

Without a request, the fields change with the next rollout. The request is finished when no service
differs from the configuration. It is refused once Swarm rolls back one of its updates: the version
is good, so nothing else would stop the retries.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.decision import Decision, each_action_in_own_chain
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.judging.records import was_file_field_update_reverted
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.versions.target import SecretTarget
from bridge.model.cycle.actions import NoteState
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.requests import FIELDS
from bridge.model.swarm.view import SwarmView


def notices_on_files(binding: Binding) -> Iterator[Hold]:
    """Yield the warnings about what the service's next update will do to a secret's files."""
    files = binding.files
    if files.changes and not binding.swap:
        yield binding.make_hold(
            Reason.FIELDS_CHANGED, f"{', '.join(files.changes)} with the next roll"
        )
    if files.shared and (files.changes or files.adds) and not binding.hold:
        yield binding.make_hold(Reason.FIELDS_SHARED, files.shared)
    if binding.templating_warning:
        yield binding.make_hold(Reason.TEMPLATING_ENDS, binding.templating_warning)


def pending_requests_to_apply_file_fields(
    targets: Sequence[SecretTarget], context: Context
) -> dict[str, str]:
    """Return the secrets whose changed file fields an operator wants applied now.

    Each name maps to the reason for refusing the request, or to an empty string if it is accepted.
    """
    if context.desired.apply_fields:
        return {target.secret.name: "" for target in targets}
    names = {name for name, request in context.swarm.fields.items() if not request.refused}
    return {
        t.secret.name: _why_file_field_request_is_refused(t, context.swarm)
        for t in targets
        if t.secret.name in names
    }


def _why_file_field_request_is_refused(target: SecretTarget, swarm: SwarmView) -> str:
    for version in target.versions:
        for service in swarm.services_by_secret.get(version.id, ()):
            if was_file_field_update_reverted(version, service):
                return f"the update of {service.name} was rolled back ({service.update_message})"
    return ""


def answer_file_field_requests(
    refusals: Mapping[str, str], users: Mapping[str, Sequence[ServiceRollout]], swarm: SwarmView
) -> Decision:
    """Close or refuse the operators' requests to apply changed file fields at once.

    A finished request is removed. A refusal is recorded and reported.

    Args:
        refusals: For each secret with a request, the reason to refuse it; empty if there is none.
        users: The services of each secret, by the secret's name.
    """
    notes, holds = [], []
    for name, request in sorted(swarm.fields.items()):
        label, refused = FIELDS + name, refusals.get(name, "")
        if not any(_lacks_configured_file_fields(rollout, name) for rollout in users.get(name, ())):
            why = f"no service has other file fields for {name} than the configuration"
            notes.append(NoteState(name, {}, {label: request.write()}, Reason.WISHED, why))
        elif refused:
            put = {label: replace(request, refused=refused).write()}
            notes.append(NoteState(name, put, {}, Reason.WISH_REFUSED, refused))
        if why := refused or request.refused:
            message = f"its changed file fields are not applied: {why}"
            holds.append(Hold(secret=name, reason=Reason.WISH_REFUSED, message=message))
    return Decision(chains=each_action_in_own_chain(*notes), holds=tuple(holds))


def _lacks_configured_file_fields(rollout: ServiceRollout, name: str) -> bool:
    """Return whether the service has yet to get the configured file fields of the secret ``name``.

    That includes the time while the secret's rollout is open, because it may still be rolled back.
    Return False for a job that an update would run again.
    """
    is_open = any(change.secret == name for change in rollout.status.changes)
    return (
        bool(is_open or rollout.bindings[name].files.changes)
        and not rollout.service.update_would_rerun
    )
