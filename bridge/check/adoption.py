"""Explains a hold that a hand-made Docker secret causes, with the step that takes it over."""

from __future__ import annotations

from collections.abc import Iterable

from bridge import encode
from bridge.decide.versions.adoption import why_not_adoptable
from bridge.model.advice.sentences import format_steps
from bridge.model.advice.table import UNMAP_REPLACED_SECRET
from bridge.model.configuration.desired import DesiredSecret, FileFields
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.swarm.service import Service
from bridge.model.swarm.stack_files import warning_that_deploy_undoes_adoption
from bridge.model.swarm.view import SwarmView


def hold_message_with_adoption_advice(
    hold: Hold,
    secret: DesiredSecret,
    files: Iterable[FileFields],
    service: Service,
    view: SwarmView,
) -> str:
    """Return the message for a hold on a service's files."""
    targets = {file.target or secret.name for file in files}
    hand_made = [
        reference
        for reference in service.references
        if reference.target in targets and not view.is_managed(reference.secret_id)
    ]
    if hold.reason != Reason.TARGET_TAKEN:
        return f"{hold.reason}: {hold.message}"
    if not hand_made:
        return f"{hold.reason}: {hold.message}; {format_steps([UNMAP_REPLACED_SECRET])}"
    name, target = hand_made[0].secret_name, hand_made[0].target
    if why_not_adoptable(secret):
        step = "list it in `adopt_names`"
    else:
        step = f"run `{encode.shell('vault-bridge', 'adopt', secret.name, '--pattern', name)}`"
    message = (
        f"it is not rolled, since it has the hand-made {name} under the target {target}"
        f" ({hold.reason}): if that is a version of {secret.name}, {step};"
        " otherwise give another `target`, or remove the service from `services`"
    )
    docker_secret = view.secret_by_id.get(hand_made[0].secret_id)
    warning = warning_that_deploy_undoes_adoption(docker_secret) if docker_secret else None
    return f"{message}. But first edit the stack: {warning}" if warning else message
