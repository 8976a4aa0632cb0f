"""Finds the environment variables that hold a value of a secret.

No value is read from Vault. The engine says whether a Docker secret equals a variable's value, or a
password inside it. That takes a call for each pair. A value that is known in this way is then
searched for in all variables.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from bridge.model.configuration.desired import Desired, may_be_a_credential
from bridge.model.content.newlines import newline_variants
from bridge.model.content.payload import MAX_BYTES, Concealed
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.swarm.variables import VariableRecord, variable_digest, variables_of
from bridge.model.swarm.view import SwarmView, group_by_key, hand_made_secrets_in_use
from bridge.model.text.times import parse_seconds
from bridge.servers.swarm import Swarm
from bridge.setup.credential_variables import Variable, variables_in_spec
from bridge.setup.database_copies import is_first_start_copy


def has_value(swarm: Swarm, docker: DockerSecret, value: str) -> bool:
    """Return whether a Docker secret has a value, apart from a trailing newline."""
    data = Concealed(value.encode(errors="replace"))
    if not 0 < len(data.reveal()) <= MAX_BYTES:
        return False
    return any(
        swarm.holds(docker.id, docker.name, form) for form in (data, *newline_variants(data))
    )


def docker_secrets_to_compare(desired: Desired, view: SwarmView) -> list[tuple[str, DockerSecret]]:
    """Return the Docker secrets with a credential from KV, each after the name of its secret."""
    hand_made = hand_made_secrets_in_use(desired.secrets, view)
    names = {d.id: name for name in hand_made if may_be_a_credential(name) for d in hand_made[name]}
    for version in view.versions:
        if version.instance == desired.instance and not version.leased:
            for file, stored in version.files.items():
                if may_be_a_credential(file or version.secret) and view.exists(stored.id):
                    names[stored.id] = version.secret
    return [(name, view.secret_by_id[secret_id]) for secret_id, name in names.items()]


def variables_by_secret(
    variables: Sequence[Variable],
    desired: Desired,
    docker_secrets: Sequence[tuple[str, DockerSecret]],
    swarm: Swarm,
) -> dict[str, tuple[Variable, ...]]:
    """Return the variables with a value of each secret, by its name.

    A variable in ``adopt_variables`` has the entry's value even before a Docker secret does.
    """
    by_place = {(variable.service, variable.name): variable for variable in variables}
    listed = [
        (secret.name, by_place[place])
        for secret in desired.secrets
        for place in secret.adopt_variables
        if place in by_place
    ]
    names_by_value = group_by_key((v, name) for name, each in listed for v in each.possible_secrets)

    def secrets_with(value: str) -> list[str]:
        equal = (name for name, docker in docker_secrets if has_value(swarm, docker, value))
        return [*equal, *names_by_value.get(value, ())]

    candidates = {value for variable in variables for value in variable.possible_secrets}
    known = {value: names for value in candidates if (names := secrets_with(value))}
    found = [
        (name, variable)
        for variable in variables
        for value in sorted(variable.secrets_among(known))
        for name in known[value]
    ]
    return group_by_key(dict.fromkeys((*listed, *found)))


def records_after_adoption(
    former: Iterable[VariableRecord],
    found: Iterable[Variable],
    services: Sequence[Mapping[str, Any]],
    now: float,
    since: Mapping[Variable, float],
) -> list[VariableRecord]:
    """Return a secret's records, with new ones for the variables that were found.

    A former record stays, with its time, while a spec or a previous spec has its variable: the
    Docker secret with that value may have been pruned.

    Args:
        since: Since when their services have had the variables that move in.
    """
    specs = (
        service[key] for service in services for key in ("Spec", "PreviousSpec") if key in service
    )
    present = {_key_of(variable) for spec in specs for variable in variables_in_spec(spec)}
    records = {(each.service, each.name, each.digest): each for each in former}
    records = {key: record for key, record in records.items() if key in present}
    spec_by_name = {service["Spec"]["Name"]: service["Spec"] for service in services}
    for variable in found:
        key = _key_of(variable)
        record = records.get(key, VariableRecord(*key, now))
        records[key] = replace(
            record,
            since=record.since or since.get(variable, 0.0),
            is_for_first_start=is_first_start_copy(variable, spec_by_name[variable.service]),
        )
    return sorted(records.values())


def first_seen_times(
    services: Iterable[Mapping[str, Any]], tasks: Iterable[Mapping[str, Any]]
) -> dict[Variable, float]:
    """Return for each variable the time of the oldest spec that is known to have had its value.

    A service's own time moves with each deploy, even an unchanged one. That of a task does not.
    """
    tasks_by_service = group_by_key((task["ServiceID"], task) for task in tasks)
    times = {}
    for service in services:
        specs = [(service["UpdatedAt"], service["Spec"]["TaskTemplate"])]
        specs += ((t["CreatedAt"], t["Spec"]) for t in tasks_by_service.get(service["ID"], ()))
        had = [(parse_seconds(at), variables_of(s.get("ContainerSpec") or {})) for at, s in specs]
        for each in variables_in_spec(service["Spec"]):
            times[each] = min(at for at, values in had if values.get(each.name) == each.value)
    return times


def _key_of(variable: Variable) -> tuple[str, str, str]:
    return variable.service, variable.name, variable_digest(variable.name, variable.value)
