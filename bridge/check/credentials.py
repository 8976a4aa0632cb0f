"""Checks the credentials in the swarm: their users, and the rights to renew and revoke them."""

from __future__ import annotations

from collections.abc import Iterator

from bridge.check.outage import check_outage_tolerance
from bridge.decide.credentials.orphaned_users import why_user_survives_revocation
from bridge.decide.credentials.shared_user import (
    are_leases_of_one_user,
    leases_of_one_user_message,
)
from bridge.model.advice.sentences import format_steps
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import VaultSettings
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import VaultView
from bridge.report.policy.kept import still_needed_rules
from bridge.servers.vault import Vault
from bridge.sources.checks import check_capabilities


def check_credentials(
    vault: Vault, view: VaultView, swarm: SwarmView | None, desired: Desired, now: float
) -> Iterator[Finding]:
    """Report how long an outage may last, and the users that no revocation reaches."""
    if not any(secret.leased or secret.content.lease for secret in desired.secrets):
        return
    yield from check_outage_tolerance(vault, view, desired, now, swarm=swarm)
    if swarm:
        yield from _check_for_users_that_survive_revocation(swarm, view, desired.instance)
        yield from _check_for_leases_of_one_user(swarm, desired)


def _check_for_users_that_survive_revocation(
    swarm: SwarmView, vault: VaultView, instance: str
) -> Iterator[Finding]:
    """Report each user that Vault will not drop, or has not dropped, with its lease."""
    for version in swarm.versions:
        leased = version.leased
        if version.instance != instance or leased is None or leased.gone_at:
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


def _check_for_leases_of_one_user(swarm: SwarmView, desired: Desired) -> Iterator[Finding]:
    """Report each secret whose newest lease has the user of an earlier one that has not ended."""
    for secret in desired.secrets:
        versions = swarm.versions_of(desired.instance, secret.name)
        leases = [version for version in versions if version.leased and not version.leased.gone_at]
        earlier = next((v for v in leases[1:] if are_leases_of_one_user(v, leases[0])), None)
        if earlier is None:
            continue
        steps = tuple(s for s in USUAL_STEPS[Reason.SHARED_USER] if s.applies_to(secret.kind))
        problem = leases_of_one_user_message(earlier, leases[0])
        message = f"{problem}. To do: {format_steps(steps, secret.name)}"
        # An error would refuse the `deploy` of a bridge that has to make the next rotation.
        yield Finding(Level.WARNING, f"secrets.{secret.name}", message)


def check_rights_for_credentials_without_entry(
    vault: Vault, swarm: SwarmView, desired: Desired, settings: VaultSettings
) -> Iterator[Finding]:
    """Report each right that a credential in the swarm needs, although no entry does."""
    for name, rules in still_needed_rules(desired, settings, swarm).items():
        # Without its role, only the maximum expiry of a credential is unknown.
        if writes := tuple(rule for rule in rules if "update" in rule.capabilities):
            yield from check_capabilities(vault, f"Docker secret {name}", writes)
