"""When does a version not take the place of a Docker secret that has no labels of a bridge?"""

from __future__ import annotations

from collections.abc import Collection, Iterable

from bridge.decide.versions.target import Target
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Reference, Service
from bridge.model.swarm.view import SwarmView


def kept_by_hand(
    service: Service,
    references: Iterable[Reference],
    mirror: SecretVersion,
    target: Target,
    own: Collection[str],
    swarm: SwarmView,
) -> Hold | None:
    """Return the hold of a service that would go back to something older; None where it would not.

    What it has may be the newest version, whose labels somebody removed: nobody can tell by its
    name. The credential in an older one may have ended long ago.

    1. The version is Vault's current one: that is what the service is to have, whatever it has.
    2. It was made after what the service has.

    Args:
        mirror: The version that would take its place.
        own: Ids of the secret's mirrors.
    """
    if target.current == mirror.identity:  # 1
        return None
    others = (swarm.secret_by_id.get(r.secret_id) for r in references if r.secret_id not in own)
    newer = next((other for other in others if other and other.created > mirror.created), None)
    if newer is None:  # 2
        return None
    return Hold(
        secret=target.secret.name,
        reason=Reason.NOT_OWNED,
        message=f"{service.name} has {newer.name}, which has no labels of a bridge and is newer"
        f" than {mirror.docker_name}: `vault-bridge adopt {target.secret.name}` takes it over",
        service=service.name,
    )
