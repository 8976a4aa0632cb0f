"""The step of ``adopt`` that finds the variables, and other places, with a secret's value."""

import os
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from fnmatch import fnmatchcase
from itertools import chain

from bridge.cli.adopt_copy import docker_settings_for_operator, read_local_task_files
from bridge.cli.output import say
from bridge.model.configuration.desired import Desired, DesiredSecret, may_be_a_credential
from bridge.model.configuration.settings import DockerSettings
from bridge.model.content.payload import Concealed
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.swarm.command_line import command_and_check_of, files_read_by
from bridge.model.swarm.engine_rights import GUARD_VERSION_KEY
from bridge.model.swarm.variables import COMMAND, HEALTH_CHECK, Place
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.model.versions.source import Source
from bridge.operate.copy_values import task_files
from bridge.operate.variables import (
    Json,
    KnownValues,
    first_seen_times,
    place_of,
    places_after_adoption,
    places_in_docker_secrets,
    places_in_services,
    read_known_values,
)
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.setup.credential_variables import variables_in_spec

Places = dict[str, list[Place]]


def find_places(
    desired: Desired,
    engine: DockerSettings,
    vault: Vault,
    view: SwarmView,
    names: Collection[str],
    patterns: Collection[str],
) -> tuple[Places, Places]:
    """Return the places in use with a value of these secrets, or of all, and the changed records.

    Both are given by the secret's name. A place whose value Vault has lost cannot be compared
    again. It is dropped only if its secret is named, which is the operator's word that it changed.
    """
    if os.environ.get("DOCKER_HOST"):
        engine = docker_settings_for_operator(engine)
    secrets = [secret for secret in desired.secrets if not names or secret.name in names]
    with closing(Swarm(engine)) as swarm:
        if GUARD_VERSION_KEY in swarm.version():
            say(
                "Warning: the guard hides variables, so a value in one does not count as in use. To"
                " find those, repeat this with DOCKER_HOST=unix:///var/run/docker.sock.",
                err=True,
            )
            return {}, {}
        services, tasks = swarm.services(), swarm.tasks()
        variables = [each for service in services for each in variables_in_spec(service["Spec"])]
        known = read_known_values(secrets, variables, vault, view)
        data_folder = swarm.info().get("DockerRootDir", "/")

        def read_here(docker: DockerSecret) -> Iterator[Concealed]:
            files = list(task_files(docker, view, {}))
            return read_local_task_files(engine.host, data_folder, docker.id, files)

        matches = (
            *places_in_services(known, services, tasks),
            *places_in_docker_secrets(
                known, _other_hand_made(secrets, patterns, view), swarm, read_here
            ),
        )
    found = group_by_key((value.secret, place) for value, place in matches)
    found = _with_listed_variables(found, secrets, services, tasks)
    found = _with_files_for_commands(found, desired, services)
    return _in_use_and_changed(found, known, view, names)


def _in_use_and_changed(
    found: Mapping[str, Sequence[Place]],
    known: KnownValues,
    view: SwarmView,
    names: Collection[str],
) -> tuple[Places, Places]:
    look = Place(
        name="", at=view.as_of, seen_until=max((s.created for s in view.services), default=0)
    )
    in_use, changed = {}, {}
    for name in sorted({*found, *(names or view.variables)}):
        former = view.variables.get(name, ())
        readable = known.readable.get(name, set())
        if names and readable:
            readable = {place.written for place in former}
        again = (*found.get(name, ()), *(p for p in former if _is_same_docker_secret(p, view)))
        places = places_after_adoption(former, again, readable, look)
        if places != list(former):
            changed[name] = places
        if used := [p for p in places if view.services_with(p) and not p.is_for_first_start]:
            in_use[name] = used
    return in_use, changed


def _is_same_docker_secret(place: Place, view: SwarmView) -> bool:
    """It cannot change, and this look may have had no task on this node to read it from."""
    docker = None if place.service else view.secret_by_lower_name.get(place.name.lower())
    return docker is not None and docker.created <= place.at


def _other_hand_made(
    secrets: Sequence[DesiredSecret], patterns: Collection[str], view: SwarmView
) -> Iterator[DockerSecret]:
    """Yield the hand-made Docker secrets in use, except those that these secrets adopt."""
    own = {docker.id for secret in secrets for docker in view.hand_made_versions(secret)}
    own.update(d.id for secret in secrets for d in view.hand_made_secrets_with_alias_name(secret))
    for docker in view.secrets:
        is_own = docker.id in own or any(fnmatchcase(docker.name, each) for each in patterns)
        if not is_own and view.services_with(Place(name=docker.name)):
            yield docker


def _with_listed_variables(
    found: Mapping[str, Sequence[Place]],
    secrets: Sequence[DesiredSecret],
    services: Sequence[Json],
    tasks: Sequence[Json],
) -> dict[str, tuple[Place, ...]]:
    """Return the places with each variable in ``adopt_variables``, whatever its value is."""
    seen = {(v.service, v.name): (v, at) for v, at in first_seen_times(services, tasks).items()}
    specs = {service["Spec"]["Name"]: service["Spec"] for service in services}
    places = {name: tuple(of_secret) for name, of_secret in found.items()}
    for secret in secrets:
        for variable, since in filter(None, map(seen.get, secret.adopt_variables)):
            listed = place_of(variable, specs[variable.service])
            own = places.get(secret.name, ())
            same = [p for p in own if (p.service, p.name) == (listed.service, listed.name)]
            dated = (replace(place, since=since) for place in same or [listed])
            places[secret.name] = (*(place for place in own if place not in same), *dated)
    return places


def _with_files_for_commands(
    found: Mapping[str, Sequence[Place]], desired: Desired, services: Sequence[Json]
) -> dict[str, tuple[Place, ...]]:
    """Give each command the files that the edit lets it read, and the age of its variables."""
    specs = {service["Spec"]["Name"]: service["Spec"] for service in services}
    sources = {secret.name: secret.source for secret in desired.secrets}
    listed = group_by_key(
        ((secret.source, service), name)
        for secret in desired.secrets
        if may_be_a_credential(secret.content.field or "")
        for service, name in secret.adopt_variables
    )
    ages = group_by_key((sources.get(n), p.since) for n in found for p in found[n] if p.since)

    def with_files(place: Place, source: Source | None) -> Place:
        if not source or place.name not in (COMMAND, HEALTH_CHECK):
            return place
        # A file that it reads already, beside the value, shows nothing.
        read = files_read_by(chain(*command_and_check_of(specs[place.service])))
        files = tuple(name for name in listed.get((source, place.service), ()) if name not in read)
        return replace(place, files=files, since=min(ages.get(source, [0.0]))) if files else place

    return {n: tuple(with_files(place, sources.get(n)) for place in found[n]) for n in found}


def describe_places(found: Mapping[str, Sequence[Place]]) -> Iterator[str]:
    """Yield the lines that name each place with a secret's value."""
    if found:
        yield "These places keep a value in use until they are gone, or `adopt` has looked again:"
    for name, places in found.items():
        services = group_by_key(
            (p.name if p.is_variable else f"the {p.text}", p.service) for p in places
        )
        texts = (" of ".join(filter(None, (part, ", ".join(of)))) for part, of in services.items())
        yield f"  {name}: {'; '.join(texts)}"
