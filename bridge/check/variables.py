"""Names the services that have a secret's value in a variable which ``adopt`` has not recorded."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from bridge.model.configuration.desired import Desired
from bridge.model.reporting.findings import Finding, Level
from bridge.model.swarm.variables import variable_digest
from bridge.model.swarm.view import SwarmView
from bridge.operate.variables import docker_secrets_to_compare, variables_by_secret
from bridge.servers.swarm import Swarm
from bridge.setup.credential_variables import variables_in_spec
from bridge.setup.database_copies import is_first_start_copy

_MAX_PAIRS = 1000
"""Each `deploy` runs this check, and each pair of a value and a Docker secret takes three calls."""


def check_variables(
    services: Iterable[Mapping[str, Any]], desired: Desired, view: SwarmView, swarm: Swarm
) -> Iterator[Finding]:
    """Warn of each such variable. The status reports those that are recorded."""
    variables = [
        variable
        for service in services
        for variable in variables_in_spec(service["Spec"])
        if not is_first_start_copy(variable, service["Spec"])
    ]
    values = {value for variable in variables for value in variable.possible_secrets}
    docker_secrets = docker_secrets_to_compare(desired, view)
    if len(values) * len(docker_secrets) > _MAX_PAIRS:
        message = (
            "too many variables to compare with the secrets: `vault-bridge adopt --dry-run` does"
            " that"
        )
        yield Finding(Level.NOTE, "docker", message)
        return
    for name, found in variables_by_secret(variables, desired, docker_secrets, swarm).items():
        recorded = {(record.service, record.digest) for record in view.variables.get(name, ())}
        for variable in found:
            if (variable.service, variable_digest(variable.name, variable.value)) not in recorded:
                message = (
                    f"it has a value of {name} in the variable {variable.name}, which no rotation"
                    f" replaces. Run `vault-bridge adopt {name}`, or `wait` will call it unused"
                )
                yield Finding(Level.WARNING, variable.service, message)
