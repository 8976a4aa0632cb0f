"""Runs the checks that need both Vault's roles and the credentials in the swarm."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress

from bridge.check.moved_users import check_for_users_that_survive_revocation
from bridge.check.outage import check_outage_tolerance
from bridge.check.shared_users import check_for_leases_of_one_user
from bridge.errors import BridgeError
from bridge.model.configuration.desired import Desired
from bridge.model.reporting.findings import Finding
from bridge.model.vault.view import VaultView
from bridge.observe.swarm.read import read_swarm_view
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault


def check_credentials(
    vault: Vault, view: VaultView, swarm: Swarm, desired: Desired, now: float
) -> Iterator[Finding]:
    """Report how long an outage may last, and the users that no revocation reaches."""
    if not any(secret.leased or secret.content.lease for secret in desired.secrets):
        return
    swarm_view = None
    with suppress(BridgeError):  # reported by the check of the swarm
        swarm_view = read_swarm_view(swarm, desired.instance, now)
    yield from check_outage_tolerance(vault, view, desired, now, swarm=swarm_view)
    if swarm_view:
        yield from check_for_users_that_survive_revocation(swarm_view, view, desired.instance)
        yield from check_for_leases_of_one_user(swarm_view, desired)
