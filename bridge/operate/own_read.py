"""Reads Vault for `rollback` while no bridge runs, as between two runs of `sync`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import closing, suppress
from functools import partial

from bridge.config import Configuration
from bridge.decide.inputs.inferred import resolve_without_vault
from bridge.errors import BridgeError
from bridge.leader.lease import read_lease_holder
from bridge.model.stored.vault_reads import VaultReadAnswer
from bridge.observe.swarm.read import read_swarm_view
from bridge.observe.vault.requests import read_kv_version_metadata
from bridge.operate.fresh_read import ask_leader_to_read_vault, read_vault_paths_of_secrets
from bridge.operate.unchanged_writes import mark_if_writes_repeat_current_value
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault


def read_vault_via_leader_or_directly(
    swarm: Swarm, configuration: Configuration, clock: Callable[[], float], secrets: Sequence[str]
) -> VaultReadAnswer:
    """Have the leader read some paths; without one, try the configuration's own login."""
    instance = configuration.desired.instance
    holder = read_lease_holder(swarm, instance)
    if holder and holder.leads(clock()):
        return ask_leader_to_read_vault(swarm, instance, clock, secrets)
    view = read_swarm_view(swarm, instance, clock())
    desired = resolve_without_vault(configuration.desired, view)
    # This host may lack the bridge's credential, and the command must work without it.
    with suppress(BridgeError), closing(Vault(configuration.settings.vault)) as vault:
        fresh = read_vault_paths_of_secrets(
            desired, secrets, partial(read_kv_version_metadata, vault), clock
        )
        return mark_if_writes_repeat_current_value(fresh, secrets, desired, view, (vault, swarm))
    return VaultReadAnswer(error="no bridge is running")
