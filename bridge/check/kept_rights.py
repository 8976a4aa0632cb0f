"""Checks that the bridge may still renew and revoke the credentials of removed entries."""

from __future__ import annotations

from collections.abc import Iterator

from bridge.errors import BridgeError
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import VaultSettings
from bridge.model.reporting.findings import Finding
from bridge.observe.swarm.read import read_swarm_view
from bridge.report.policy.kept import still_needed_rules
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.sources.checks import check_capabilities


def check_rights_for_credentials_without_entry(
    vault: Vault, swarm: Swarm, desired: Desired, settings: VaultSettings, now: float
) -> Iterator[Finding]:
    """Report each right that a credential in the swarm needs, although no entry does."""
    try:
        view = read_swarm_view(swarm, desired.instance, now)
    except BridgeError:
        return  # reported by the check of the swarm
    for name, rules in still_needed_rules(desired, settings, view).items():
        # Without its role, only the maximum expiry of a credential is unknown.
        if writes := tuple(rule for rule in rules if "update" in rule.capabilities):
            yield from check_capabilities(vault, f"Docker secret {name}", writes)
