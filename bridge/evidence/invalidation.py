"""Gives the records what the bridge has seen of the end of credentials. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

from bridge.decide.credentials.orphaned_users import (
    may_revocation_keep_user,
    why_user_survives_revocation,
)
from bridge.model.cycle.actions import (
    Action,
    Annotate,
    CredentialStep,
    MintGeneration,
    RollService,
    TendGeneration,
)
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.leased import Gone
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.documents import Life


def credential_validity_fields(
    action: Action, versions: Iterable[SecretVersion], world: World
) -> dict[str, object]:
    """Return the fields on validity for the record of an action that was carried out.

    Args:
        versions: Those of the secret that the record is about.
    """
    if isinstance(action, MintGeneration | RollService):
        invalid = sorted(
            v.identity.version for v in versions if _is_credential_known_invalid(v, action, world)
        )
        # Without the field, a reader takes this reason for the end of the previous generation.
        return {"invalid": invalid} if invalid or action.reason == Reason.LEASE_VANISHED else {}
    if isinstance(action, TendGeneration) and action.step == CredentialStep.RELEASE:
        version = world.swarm.version_by_id.get(action.secret_id)
        if version and _database_user_may_outlive_lease(version, world):
            return {"unconfirmed": True}
    if isinstance(action, Annotate) and action.reason == Reason.CREDENTIAL_ENDED:
        version = world.swarm.version_by_id.get(action.secret_id)
        if version and (
            _database_user_may_outlive_lease(version, world)
            or _may_be_valid_although_labelled_invalid(version, world)
        ):
            return {"unconfirmed": True}
    return {}


def _is_credential_known_invalid(
    version: SecretVersion, action: MintGeneration | RollService, world: World
) -> bool:
    """Return whether a credential that is not marked as ended is known not to work."""
    leased = version.leased
    if leased is None or leased.gone_at or _database_user_may_outlive_lease(version, world):
        return False
    own_role = version.identity.source, leased.role
    if (
        isinstance(action, MintGeneration)
        and action.role
        and own_role == (action.source, action.role)
    ):
        return True  # a static role has one password
    # A certificate of a revoked issuer is dead too, but only some clients refuse it.
    if (leased.dead and not leased.serial) or version.id in world.refused_logins:
        return True
    lookup = world.vault.generations.get(version.id)
    return lookup is not None and isinstance(lookup.lease, Gone)


def _database_user_may_outlive_lease(version: SecretVersion, world: World) -> bool:
    """Return whether the end of a lease says nothing of its database user."""
    return bool(
        (version.leased and version.leased.user_left)
        or why_user_survives_revocation(version, world.vault)
        or may_revocation_keep_user(version, world)
    )


def _may_be_valid_although_labelled_invalid(version: SecretVersion, world: World) -> bool:
    """Return whether a credential is marked as ended although it may be valid.

    That is one which another secret has taken over, or a lease that is not the bridge's.
    """
    swarm = world.swarm
    lookup = world.vault.generations.get(version.id)
    if lookup and isinstance(lookup.lease, Gone):
        return False
    own = swarm.versions_of(version.instance, version.secret)
    if any(
        other.id != version.id and set(other.credential_keys) & set(version.credential_keys)
        for other in own
    ):
        return False  # it is the credential of the later version, whose records show its end
    has_lease = version.leased is not None and bool(version.leased.lease)
    return has_lease or swarm.is_credential_shared(version.id)


def leases_failing_revocation(
    plan: Plan, world: World, now: float
) -> Iterator[tuple[SecretVersion, str]]:
    """Yield each version whose lease Vault fails to revoke, with the message.

    No action fails then: Vault has accepted the request, and tries by itself.
    """
    for hold in plan.holds:
        version = world.swarm.version_by_id.get(hold.version_id)
        if hold.reason != Reason.REVOCATION_FAILED or version is None:
            continue
        lookup = world.vault.generations.get(version.id)
        lease = lookup.lease if lookup else None
        is_stuck = isinstance(lease, Life) and (lease.failed or lease.expires_at <= now)
        if is_stuck or _database_user_may_outlive_lease(version, world):
            yield version, hold.message
