"""Checks that each database user in the swarm is still within reach of its role."""

from __future__ import annotations

from collections.abc import Iterator

from bridge.decide.credentials.orphaned_users import why_user_survives_revocation
from bridge.model.reporting.findings import Finding, Level
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import VaultView


def check_for_users_that_survive_revocation(
    swarm: SwarmView, vault: VaultView, instance: str
) -> Iterator[Finding]:
    """Report each user that Vault will not drop, or has not dropped, with its lease."""
    for version in swarm.versions:
        leased = version.leased
        if version.instance != instance or leased is None or leased.ended:
            continue
        miss = why_user_survives_revocation(version, vault)
        subject = f"the user {leased.user} of {version.docker_name}"
        if leased.user_left:
            message = (
                f"{subject} may still log in: {leased.user_left}; drop it by hand, then"
                f" `docker secret rm {version.docker_name}`"
            )
        elif miss and not miss.correction:  # the check of the role names a correction
            message = (
                f"Vault will not drop {subject}: {miss.why}; undo that, and use a second role:"
                " docs/how-to/rotate-database-credentials.md#move-the-database-to-another-server"
            )
        else:
            continue
        yield Finding(Level.WARNING, f"secrets.{version.secret}", message)
