"""Reads Vault for `rollback` while no bridge runs, as between two runs of `sync`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from functools import partial

from bridge.config import Configuration
from bridge.decide.inputs.inferred import resolve_without_vault
from bridge.errors import BridgeError
from bridge.leader.lease import read_lease_holder
from bridge.model.stored.vault_reads import FreshPaths
from bridge.observe.swarm.read import read_swarm_view
from bridge.observe.vault.requests import read_versions
from bridge.operate.fresh_read import read_paths, read_through_leader
from bridge.operate.unchanged_writes import with_comparison
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault


def read_even_without_leader(
    swarm: Swarm, configuration: Configuration, clock: Callable[[], float], secrets: Sequence[str]
) -> FreshPaths:
    """Have the leader read some paths; without one, try the configuration's own login."""
    instance = configuration.desired.instance
    holder = read_lease_holder(swarm, instance)
    if holder and holder.leads(clock()):
        return read_through_leader(swarm, instance, clock, secrets)
    view = read_swarm_view(swarm, instance, clock())
    desired = resolve_without_vault(configuration.desired, view)
    # This host may lack the bridge's credential, and the command must work without it.
    with suppress(BridgeError), closing(Vault(configuration.settings.vault)) as vault:
        fresh = read_paths(desired, secrets, partial(read_versions, vault), clock)
        return with_comparison(fresh, secrets, desired, view, (vault, swarm))
    return FreshPaths(error="no bridge is running")
