"""Advice for a secret that deploys keep removing from a service, and the bridge keeps restoring."""

import json
from dataclasses import replace

from bridge.decide.rollout.binding.bindings import Binding
from bridge.model.advice.step import Command, Setting, Step, Steps, Write
from bridge.model.advice.table import GIVE_ALIAS
from bridge.model.configuration.desired import AskedBy, FileFields
from bridge.model.swarm.service import Reference


def why_service_gets_secret(binding: Binding) -> AskedBy:
    """Return what gives the service this secret: the configuration, a label, or just its spec."""
    mappings = (m for m in binding.target.secret.services if m.service == binding.service.name)
    return next((mapping.asked_by for mapping in mappings), AskedBy.REFERENCE)


def steps_when_deploys_remove_secret(binding: Binding) -> Steps:
    """Return the advice for a secret that deploys keep removing and the bridge keeps restoring.

    The operator can either add the secret to the stack file, or take it from the service for good.
    """
    first, *others = _steps_to_remove_secret_from_service(binding)
    take_away = (replace(first, when="the service is to lose the secret", then=False), *others)
    if not binding.service.stack:
        return take_away
    when = "the service still needs the secret"
    if why_service_gets_secret(binding) == AskedBy.REFERENCE:
        # somebody has begun to take it away
        return (*take_away, *_steps_to_add_secret_to_stack_file(binding, when))
    # An overview shows only the first step, so that one names both ways.
    return (
        *_steps_to_add_secret_to_stack_file(binding, f"{when} (if not, {first.text})"),
        *take_away,
    )


def _steps_to_remove_secret_from_service(binding: Binding) -> list[Step]:
    """Return the advice to remove the secret from the service permanently, and then rotate it."""
    name, service = binding.name, binding.service
    steps = []
    asked_by = why_service_gets_secret(binding)
    if asked_by == AskedBy.FILE:
        edit = f"remove {service.name} from the `services` of {name} or remove that entry"
        steps.append(Step(f"{edit}, and reload the bridge"))
    elif asked_by == AskedBy.LABEL:
        steps.append(Step(f"remove the label that asks for {name} from {service.name}"))
    # The bridge has put the secret back, and rolls every service whose spec names it.
    if service.stack:
        steps.append(Step("deploy the stack again without the secret", then=True))
    else:
        steps.append(Step(f"take the secret from {service.name} again", then=True))
    if binding.target.secret.leased:
        steps.append(Step("replace the credential that it has had", Command("rotate"), then=True))
    else:
        steps.append(Step("replace the value that it has had: write a new one", Write(), then=True))
    return steps


def _steps_to_add_secret_to_stack_file(binding: Binding, when: str) -> Steps:
    """Return the advice to add the secret to the stack file, with the YAML to add."""
    secret, files = binding.target.secret, binding.files
    names = {**secret.names, **dict(secret.aliases)}  # `alias: true` gives the plain names
    entries, sources = [], []
    wanted: list[Reference | FileFields] = [*files.references, *files.adds]
    for file in wanted:
        source = names.get(file.file, secret.name)
        sources.append(f"{source}: {{external: true}}")
        target = file.target or secret.names.get(file.file, secret.name)
        entries.append(_format_secret_entry_for_stack_file(source, target, file))
    listed = f"[{', '.join(entries)}]"
    declared = f"{{{', '.join(dict.fromkeys(sources))}}}"
    return (
        Step(
            f"add it to {binding.service.name} in the stack's file",
            Setting("secrets", listed),
            when=when,
        ),
        replace(GIVE_ALIAS, then=True),
        Step("declare it at the top level", Setting("secrets", declared), then=True),
    )


def _format_secret_entry_for_stack_file(
    source: str, target: str, file: Reference | FileFields
) -> str:
    """Return the YAML for one item of a service's ``secrets`` list, leaving out default values."""
    fields = [f"source: {source}"]
    if target != source:
        fields.append(f"target: {json.dumps(target)}")
    for key, owner in (("uid", file.uid), ("gid", file.gid)):
        if owner not in (None, "0"):
            fields.append(f"{key}: {json.dumps(owner)}")
    if file.mode not in (None, 0o444):
        fields.append(f"mode: 0{file.mode:o}")
    return f"{{{', '.join(fields)}}}"
