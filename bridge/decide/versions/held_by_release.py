"""Find the versions that wait because a service's own release, such as a new image, has failed.

Updating that service would resume the failed release, so it takes an operator's `retry`.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.releases import failed_release
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView


def updates_held_by_failed_release(
    versions: Sequence[SecretVersion], swarm: SwarmView
) -> Iterator[tuple[SecretVersion, Service]]:
    """Yield (version, service) for each update that waits because the service's release has failed.

    A release, such as a deploy with a new image, has failed if its tasks do not stay up while the
    old tasks still run. Giving the service the version would make Swarm continue that release. So
    the update waits until the release works, or an operator runs `retry`.

    Args:
        versions: The versions of one secret, newest first.
    """
    for current in versions:
        for service in swarm.services_by_secret.get(current.id, ()):
            wanted = next((v for v in versions if not v.is_quarantined_for(service.id)), current)
            if wanted.id == current.id:
                continue
            # A command and the leader must agree, so this goes by the swarm's own last write.
            if failed_release(service, swarm, swarm.history_of(service).changed_at):
                yield wanted, service
