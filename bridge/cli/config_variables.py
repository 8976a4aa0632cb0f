"""The step of ``config convert`` that adds entries for variables."""

import os
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from functools import cache, partial
from pathlib import Path
from typing import Any

import click

from bridge.config import Configuration
from bridge.config.prechecks import Login as PrecheckSection
from bridge.config.prechecks import prechecks_of
from bridge.decide.versions.controls import try_with_controls
from bridge.model.configuration.desired import Format
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.swarm.service import STACK_LABEL
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.names import hand_made_base_names
from bridge.observe.swarm.read import read_swarm_view
from bridge.operate.copy_values import hand_made_secrets_in_use
from bridge.operate.variables import has_value
from bridge.runtime.processes import was_started_by_launcher
from bridge.servers.prechecks import try_value
from bridge.servers.swarm import Swarm
from bridge.setup.convert_prechecks import Section
from bridge.setup.convert_variables import Kv, VariableConverter, matches_variable
from bridge.setup.credential_variables import Variable
from bridge.setup.logins import Login
from bridge.setup.stack_file import Stack
from bridge.sidecar.launcher import Launcher


def convert_variables(
    converter: VariableConverter,
    stack: Stack,
    entry_names: Mapping[str, str],
    configuration: Configuration | None,
) -> None:
    """Let the converter add the entries for a stack's variables.

    Args:
        entry_names: The names of the converter's entries, by those of their Docker secrets.
        configuration: None if the stack was read from files.
    """
    variables = list(stack.variables.values())
    converter.specs = stack.specs
    if configuration is None:
        prefix = f"{stack.name}_"
        variables = [replace(v, service=prefix + v.service, stack=stack.name) for v in variables]
        converter.specs = _specs_as_deployed(stack)
    converter.services = converter.specs
    for pattern in {*converter.take, *converter.leave} - {"*"}:
        if not any(matches_variable(pattern, variable) for variable in variables):
            raise click.UsageError(
                f"no variable matches {pattern}: give NAME, or SERVICE:NAME as in shop_api:API_KEY"
            )
    if configuration and variables:
        _convert_running(converter, variables, entry_names, configuration)
    else:
        converter.used_names = {name.lower() for name in stack.secrets}
        converter.convert(variables)


def _specs_as_deployed(stack: Stack) -> dict[str, dict[str, Any]]:
    specs = {}
    for key, spec in stack.specs.items():
        name = f"{stack.name}_{key}"
        specs[name] = spec | {"Name": name, "Labels": {STACK_LABEL: stack.name}}
        spec["TaskTemplate"]["ContainerSpec"]["Env"] = [
            f"{each.name}={each.value}" for each in stack.variables.values() if each.service == key
        ]
    return specs


def _convert_running(
    converter: VariableConverter,
    variables: Sequence[Variable],
    entry_names: Mapping[str, str],
    configuration: Configuration,
) -> None:
    """Convert the variables that have no entry yet, and compare them with the Docker secrets."""
    desired = configuration.desired
    listed = {place for secret in desired.secrets for place in secret.adopt_variables}
    with closing(Swarm(configuration.settings.docker)) as swarm:
        view = read_swarm_view(swarm, desired.instance, time.time())
        stored = [
            *_paths_of_configured_secrets(configuration, view),
            *_paths_of_new_entries(converter.entries, entry_names, view),
        ]

        @cache
        def stored_at(value: str) -> Kv | None:
            return next((kv for docker, kv in stored if has_value(swarm, docker, value)), None)

        names = {name for docker in view.secrets for name in hand_made_base_names(docker.name)}
        names.update(*(secret.own_names for secret in desired.secrets))
        converter.used_names = {name.lower() for name in names}
        converter.used_paths = {s.source.vault_path for s in desired.secrets if s.kind == "kv"}
        converter.stored_at = stored_at
        services = swarm.services()
        converter.services = {**converter.specs, **{s["Spec"]["Name"]: s["Spec"] for s in services}}
        networks = _networks_by_service(services, swarm.tasks())
        converter.prechecks.why_unusable = partial(_why_precheck_is_unusable, networks)
        converter.convert([each for each in variables if (each.service, each.name) not in listed])


def _networks_by_service(
    services: Iterable[Mapping[str, Any]], tasks: Iterable[Mapping[str, Any]]
) -> dict[str, set[str]]:
    """Return the names of each service's networks. Only tasks have those."""
    names = {
        attachment["Network"]["ID"]: attachment["Network"]["Spec"]["Name"]
        for task in tasks
        for attachment in task.get("NetworksAttachments") or ()
    }
    return {
        spec["Name"]: {
            names.get(network["Target"], network["Target"])
            for network in spec["TaskTemplate"].get("Networks") or ()
        }
        for spec in (service["Spec"] for service in services)
    }


def _why_precheck_is_unusable(
    networks: Mapping[str, set[str]], login: Login, section: Section, fields: Mapping[str, str]
) -> str | None:
    """Try the value in use and a wrong one, unless the bridge lacks the server's network."""
    own = set[str]()
    if was_started_by_launcher():
        own = networks.get(Launcher.of(os.environ).service, own)
    if (theirs := networks.get(login.service)) and own.isdisjoint(theirs):
        return (
            f"the bridge is not on the network {' or '.join(sorted(theirs))}:"
            " docs/how-to/database-in-the-swarm.md#2-let-the-bridge-reach-it"
        )
    if not (login.service or login.verifies_server):
        return f"{login.host} is no service, and only verified TLS may carry a password elsewhere"
    try:
        (precheck,) = prechecks_of([PrecheckSection.model_validate(section)], Path(), field=None)
    except ValueError:
        return "its address is not valid"
    failure = try_with_controls(precheck, fields, None, try_value)
    if failure and not failure.is_blind:
        return f"the value in use does not pass it: {failure.message}"
    return failure.message if failure else None


def _paths_of_new_entries(
    entries: Mapping[str, Mapping[str, Any]], entry_names: Mapping[str, str], view: SwarmView
) -> Iterator[tuple[DockerSecret, Kv]]:
    """Yield each Docker secret that `adopt --copy` will write to a field, with that field."""
    for docker in view.secrets:
        entry = entries.get(entry_names.get(docker.name, ""))
        if entry and "field" in entry["kv"] and not docker.template_driver:
            yield docker, entry["kv"]


def _paths_of_configured_secrets(
    configuration: Configuration, view: SwarmView
) -> Iterator[tuple[DockerSecret, Kv]]:
    """Yield the newest Docker secret of each file that is one field of text, with that field."""
    desired = configuration.desired
    for secret in desired.secrets:
        source = secret.source
        if secret.kind != "kv" or source.namespace != configuration.settings.vault.namespace:
            continue
        versions = view.versions_of(desired.instance, secret.name)
        for file, content in secret.content.by_file.items():
            if content.format != Format.RAW or content.decode or not content.field:
                continue
            mirrored = [version.files[file].id for version in versions[:1] if file in version.files]
            dockers = [view.secret_by_id[each] for each in mirrored if view.exists(each)]
            kv = {"mount": source.mount, "path": source.vault_path, "field": content.field}
            for docker in dockers or hand_made_secrets_in_use(secret, file, view)[:1]:
                yield docker, kv
