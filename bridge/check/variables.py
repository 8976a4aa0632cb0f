"""Names the services that have a secret's value in a place which ``adopt`` has not recorded."""

from collections.abc import Iterable, Iterator

from bridge.decide.inputs.inferred import resolve_without_vault
from bridge.model.configuration.desired import Desired
from bridge.model.reporting.findings import Finding, Level
from bridge.model.swarm.view import SwarmView
from bridge.operate.variables import Json, parts_of, places_in_services, read_known_values
from bridge.servers.vault import Vault


def check_variables(
    desired: Desired, view: SwarmView, vault: Vault, services: Iterable[Json]
) -> Iterator[Finding]:
    """Warn of each such place. The status reports those that are recorded.

    Vault's values are read only if some spec seems to have a credential.
    """
    services = [{"ID": service["ID"], "Spec": service["Spec"]} for service in services]
    parts = [part for service in services for part in parts_of(service["Spec"])]
    if not any(p.passwords if p.name.startswith("=") else p.possible_secrets for p in parts):
        return
    secrets = resolve_without_vault(desired, view).secrets
    known = read_known_values(secrets, parts, vault, view, only_current=True)
    recorded = {
        (name, service, place.name)
        for name, places in view.variables.items()
        for place in places
        for service in view.services_with(place)
    }
    found = {(v.secret, p.service, p.name): p for v, p in places_in_services(known, services)}
    for (name, *where), place in sorted(found.items()):
        if (name, *where) not in recorded and not place.is_for_first_start:
            message = (
                f"it has a value of {name} in the {place.text}, which no rotation replaces."
                f" Run `vault-bridge adopt {name}`, or `wait` will call it unused"
            )
            yield Finding(Level.WARNING, place.service, message)
