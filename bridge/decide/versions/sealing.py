"""Find the versions whose failed rollout to Vault's own service has sealed Vault.

A version no longer counts once an operator has run `retry`, or the service has a newer version.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView


def version_that_sealed_vault(
    versions: Sequence[SecretVersion], service: Service
) -> SecretVersion | None:
    """Return the version whose failed rollout to Vault's own service left Vault sealed; or None.

    ``versions`` are the versions of one secret, newest first.
    """
    for version in versions:
        if service.id in version.sealed and version.failed_or_blocked_at(service.id):
            return version
        if version.id in service.secret_ids:
            break  # the service has moved past all earlier ones
    return None


def versions_that_sealed_vault(
    versions: Sequence[SecretVersion], swarm: SwarmView
) -> Iterator[SecretVersion]:
    """Yield the versions whose failed rollout to Vault's own service left Vault sealed.

    There is at most one for each such service.
    """
    for service_id in {service_id for version in versions for service_id in version.sealed}:
        service = swarm.service_by_id.get(service_id)
        if service and (version := version_that_sealed_vault(versions, service)):
            yield version
