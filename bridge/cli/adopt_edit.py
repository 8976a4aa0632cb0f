"""The end of `adopt --copy`: the edit by which services get their variables from secrets."""

import time
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain
from typing import Any

from bridge import encode
from bridge.cli.output import say
from bridge.decide.services.restart_harm import harms_to_data
from bridge.errors import ContentRefused
from bridge.model.configuration.desired import Content, Desired, may_be_a_credential
from bridge.model.content.payload import fields_used, render
from bridge.model.swarm.command_line import command_and_check_of, files_read_by
from bridge.model.swarm.view import group_by_key
from bridge.observe.swarm.read import read_swarm_view
from bridge.operate.copy_values import CopyOutcome, CopyResult, VariableInUse, fields_in_variables
from bridge.servers.swarm import Swarm
from bridge.setup.command_values import CommandValue, Form, reading_from_files
from bridge.setup.credential_variables import variables_in_spec
from bridge.setup.password_templates import ENCODED, expression
from bridge.setup.stack_edit import ServiceToEdit, describe_edits
from bridge.sidecar.image_shell import image_has_shell

Spec = Mapping[str, Any]


def edits_for_variables(
    outcomes: Sequence[CopyOutcome],
    specs: Sequence[Spec],
    swarm: Swarm,
    host: str,
    desired: Desired,
) -> tuple[list[str], bool]:
    """Return the edits that end the move of the copied variables, and whether none is missing.

    What the operator must do besides is printed on stderr.
    """
    values = [each.value for each in outcomes if isinstance(each.value, VariableInUse)]
    if any(each.result is CopyResult.LEFT and each.value in values for each in outcomes):
        return [], False  # a partial edit would cost the services a second restart
    files = group_by_key(_files_to_mount(values, desired))
    moving = group_by_key((value.variable.service, value.variable.name) for value in values)
    hidden = _credentials_in(specs)
    services, is_complete = [], True
    view = read_swarm_view(swarm, desired.instance, time.time())
    for spec in sorted(specs, key=lambda spec: spec["Name"]):
        name = spec["Name"]
        secrets = _secrets_to_add(spec, files.get(name, ()), moving.get(name, ()))
        if not secrets or name not in view.service_by_name:
            continue
        image_name = spec["TaskTemplate"]["ContainerSpec"]["Image"]
        image = swarm.image(image_name)
        if image is None:
            pull = encode.shell("docker", "pull", image_name)
            say(f"The edit for {name} needs its image. Run `{pull}`, and repeat this.", err=True)
            is_complete = False
            continue
        services.append(
            ServiceToEdit(
                spec=spec,
                image=image.get("Config") or {},
                has_shell=_has_shell(name, image["Id"], host),
                secrets=secrets,
                variables=moving.get(name, ()),
                values=_values_of(files[name]),
                hidden=hidden,
                harms=harms_to_data(view.service_by_name[name], desired, view),
            )
        )
    return list(describe_edits(services)), is_complete


@dataclass(frozen=True, slots=True)
class _File:
    """A file that the edit gives a service.

    Attributes:
        value: Its text; None if that is unknown, or a whole URL, of which a command reads parts.
    """

    name: str
    docker_name: str
    value: CommandValue | None


def _files_to_mount(
    values: Iterable[VariableInUse], desired: Desired
) -> Iterator[tuple[str, _File]]:
    """Yield each file in the `adopt_variables` of the copied paths, after its service's name.

    One that is no variable of its service is for a command.
    """
    by_path = group_by_key((value.secret.source, value) for value in values)
    fields = {source: fields_in_variables(of_path) for source, of_path in by_path.items()}
    for secret in desired.secrets:
        if secret.source not in fields:
            continue
        docker_name = dict(secret.aliases).get("", secret.name)
        form = _form_of(secret.content)
        for service, name in secret.adopt_variables:
            value = None
            with suppress(ContentRefused):  # no variable tells one of its fields
                text = render(fields[secret.source], secret.content).reveal().decode()
                value = form and CommandValue(name, text, form)
            yield service, _File(name, docker_name, value)


def _form_of(content: Content) -> Form | None:
    if content.field:
        return Form.PASSWORD if may_be_a_credential(content.field) else Form.USER
    encoded = [expression(name, ENCODED) for name in fields_used(content) or ()]
    return Form.IN_URL if content.template in encoded else None


def _values_of(files: Iterable[_File]) -> list[CommandValue]:
    return [file.value for file in files if file.value]


def _edited_commands(spec: Spec, files: Sequence[_File]) -> list[list[str]]:
    return [
        reading_from_files(words, _values_of(files)) or words
        for words in command_and_check_of(spec)
    ]


def _secrets_to_add(spec: Spec, files: Sequence[_File], moving: Collection[str]) -> dict[str, str]:
    """Return the Docker secret of each file that a variable or a command of a service needs."""
    needed = set(files_read_by(chain(*_edited_commands(spec, files))))
    needed.difference_update(files_read_by(chain(*command_and_check_of(spec))))
    return {file.name: file.docker_name for file in files if file.name in needed.union(moving)}


def _credentials_in(specs: Iterable[Spec]) -> set[str]:
    variables = (each for spec in specs for each in variables_in_spec(spec))
    return set[str]().union(*(each.texts for each in variables if each.seems_credential))


def _has_shell(service: str, image: str, host: str) -> bool:
    if not host.startswith("unix://"):
        # That client has neither the TLS nor the ssh settings of the configuration.
        say(f"Note: the edit assumes that the image of {service} has /bin/sh.", err=True)
        return True
    if image_has_shell(host, image):
        return True
    say(
        f"The image of {service} has no shell, so the edit mounts /bin/busybox. Install a static"
        " one on each node that may run the service, as with `apt-get install busybox-static`.",
        err=True,
    )
    return False
