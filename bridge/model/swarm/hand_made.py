"""Finds hand-made versions of configured secrets that are still in use."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from bridge.model.configuration.desired import DesiredSecret
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.swarm.view import SwarmView, grouped
from bridge.model.versions.names import names_by_hand


def hand_made_in_use(
    secrets: Iterable[DesiredSecret], swarm: SwarmView
) -> Mapping[str, tuple[DockerSecret, ...]]:
    """Return them by the secret's name. A rotation replaces them only in listed services."""
    owners = {name: each.name for each in secrets for name in each.known_as}
    return grouped(
        (owner, found)
        for found in swarm.secrets
        if found.id in swarm.used_ids and not swarm.is_a_bridges(found.id)
        for owner in {owners[name] for name in names_by_hand(found.name) if name in owners}
    )
