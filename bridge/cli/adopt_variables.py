"""The step of ``adopt`` that finds the variables with a secret's value."""

import os
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import closing
from typing import Any

from bridge.cli.adopt_copy import docker_settings_for_operator
from bridge.cli.output import say
from bridge.config import Configuration
from bridge.model.configuration.desired import Desired
from bridge.model.swarm.engine_rights import GUARD_VERSION_KEY
from bridge.model.swarm.variables import VariableRecord
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.operate.variables import (
    docker_secrets_to_compare,
    first_seen_times,
    records_after_adoption,
    variables_by_secret,
)
from bridge.servers.swarm import Swarm
from bridge.setup.credential_variables import Variable, variables_in_spec
from bridge.setup.database_copies import is_first_start_copy


def find_variables(
    configuration: Configuration, view: SwarmView, names: Collection[str]
) -> tuple[dict[str, tuple[Variable, ...]], dict[str, list[VariableRecord]]]:
    """Return the variables with a value of these secrets, or of all, and the records that change.

    Both are given by the secret's name.
    """
    desired, engine = configuration.desired, configuration.settings.docker
    if os.environ.get("DOCKER_HOST"):
        engine = docker_settings_for_operator(engine)
    with closing(Swarm(engine)) as swarm:
        if GUARD_VERSION_KEY in swarm.version():
            say(
                "Warning: the guard hides variables, so a value in one does not count as in use. To"
                " find those, repeat this with DOCKER_HOST=unix:///var/run/docker.sock.",
                err=True,
            )
            return {}, {}
        services = swarm.services()
        variables = [each for service in services for each in variables_in_spec(service["Spec"])]
        compared = docker_secrets_to_compare(desired, view)
        compared = [(name, docker) for name, docker in compared if not names or name in names]
        found = variables_by_secret(variables, desired, compared, swarm)
        since = _ages_of_listed_variables(desired, services, swarm)

    found = {name: found[name] for name in sorted(found) if not names or name in names}
    changed = {}
    for name in names or (*found, *view.variables):
        former = view.variables.get(name, ())
        records = records_after_adoption(former, found.get(name, ()), services, view.as_of, since)
        if records != list(former):
            changed[name] = records
    return _without_first_start_copies(found, services), changed


def _ages_of_listed_variables(
    desired: Desired, services: Sequence[Mapping[str, Any]], swarm: Swarm
) -> dict[Variable, float]:
    listed = {place for secret in desired.secrets for place in secret.adopt_variables}
    seen = first_seen_times(services, swarm.tasks()) if listed else {}
    return {each: at for each, at in seen.items() if (each.service, each.name) in listed}


def _without_first_start_copies(
    found: Mapping[str, Sequence[Variable]], services: Sequence[Mapping[str, Any]]
) -> dict[str, tuple[Variable, ...]]:
    specs = {service["Spec"]["Name"]: service["Spec"] for service in services}
    return group_by_key(
        (name, variable)
        for name, of_secret in found.items()
        for variable in of_secret
        if not is_first_start_copy(variable, specs[variable.service])
    )


def describe_variables(found: Mapping[str, Sequence[Variable]]) -> Iterator[str]:
    """Yield the lines that name each service with a secret's value in a variable."""
    if found:
        yield "These values count as in use until their variables are changed or removed:"
    for name, variables in found.items():
        services = group_by_key((each.name, each.service) for each in variables)
        places = (f"{variable} of {', '.join(sorted(of))}" for variable, of in services.items())
        yield f"  {name}: {'; '.join(places)}"
