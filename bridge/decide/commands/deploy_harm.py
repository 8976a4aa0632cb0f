"""Says whether the deploy that follows `sync` or `render` would cost data or a majority."""

from collections.abc import Collection

from bridge.decide.services.clusters import members_lost_together
from bridge.decide.services.restart_harm import harms_to_data, would_lose_data
from bridge.model.configuration.desired import Desired
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView


def would_deploy_do_harm(
    restarted: Collection[Service], desired: Desired, swarm: SwarmView
) -> bool:
    """Return whether restarting these services at once may lose data or a cluster's majority."""
    if any(would_lose_data(harms_to_data(service, desired, swarm)) for service in restarted):
        return True
    return bool(members_lost_together(restarted, desired, swarm))
