"""Hold a secret whose credentials should overlap, but belong to the same database user.

A user has one password. So the second credential invalidates the first, and revoking the first
then invalidates the second.

Two static roles show their users beforehand, and neither role is rotated. A dynamic role shows it
only with its second lease, as when ``username_template`` has no random part. Services then move on
to the new password, and no lease of that user is revoked while another one is needed.
"""

from collections.abc import Collection, Sequence
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.credentials.stage import Generation
from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.step import Shell, Step
from bridge.model.cycle.actions import MintGeneration
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Owner, Reason
from bridge.model.stored.leased import UserLocation
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.documents import StaticDocument
from bridge.model.versions.source import Source


def hold_for_static_roles_of_one_user(name: str, source: Source, roles: object) -> Hold | None:
    """Return the hold for a static pair whose roles name the same user; None for anything else.

    The roles' connections are not compared: a service gets only the name and the password.
    """
    if not isinstance(roles, StaticDocument):
        return None
    user, *others = [role.user for role in roles.roles.values()] or [""]
    if not user or user not in others:
        return None
    # The password of the role that was rotated last still works, so that role must stay.
    stale = min(roles.roles, key=lambda role: parse_nanoseconds(roles.roles[role].rotated))
    message = (
        f"the static roles {' and '.join(roles.roles)} both have the user {user}, so their"
        " passwords cannot be valid together. Nothing is rotated until each has its own user"
    )
    namespace = [f"-namespace={source.namespace}"] if source.namespace else []
    delete = Shell(("vault", "delete", *namespace, f"{source.mount}/static-roles/{stale}"))
    steps = (
        Step("create a second database user with the same rights", by=Owner.VAULT),
        Step(
            f"delete {stale}, since a role's user cannot change", delete, then=True, by=Owner.VAULT
        ),
        Step(f"write {stale} again, with the second user as `username`", then=True, by=Owner.VAULT),
    )
    return Hold(secret=name, reason=Reason.SHARED_USER, message=message, steps=steps)


def with_static_roles_of_one_user_held(target: SecretTarget, context: Context) -> SecretTarget:
    """Return ``target``, with a hold instead of a new password if its roles name the same user."""
    secret, create = target.secret, target.create
    roles = context.vault.paths.get(secret.source)
    hold = hold_for_static_roles_of_one_user(secret.name, secret.source, roles)
    if hold is None:
        return target
    if target.versions and isinstance(create, MintGeneration) and not create.rotate:
        return target  # Vault has rotated the role in use, and services need that password (I17)
    return replace(target, create=None, hold=hold)


def is_rotation_of_role_unsafe(generation: Generation, context: Context) -> bool:
    """Return whether revoking a static password would change that of the other role too."""
    version, source = generation.stored, generation.stored.identity.source
    if generation.lease is None or source.has_lease:
        return False
    roles = context.vault.paths.get(source)
    return hold_for_static_roles_of_one_user(version.secret, source, roles) is not None


def needed_lease_of_same_user(
    generation: Generation, generations: Sequence[Generation], due_ids: Collection[str]
) -> SecretVersion | None:
    """Return a generation that is needed, and whose user this one's revocation would drop.

    Args:
        generations: All generations of the secret, newest first.
        due_ids: Ids of the generations that nothing needs any more.
    """
    version = generation.stored
    is_needed = not generation.is_retired_or_lost and version.id not in due_ids
    for other in generations:
        if other.is_retired_or_lost or other.stored.id in due_ids:
            continue
        if is_needed and other.stored.order < version.order:
            continue  # neither is revoked, and the older of the two reports it
        if are_leases_of_one_user(version, other.stored):
            return other.stored
    return None


def hold_for_leases_of_one_user(
    generation: Generation, generations: Sequence[Generation], due_ids: Collection[str]
) -> Hold | None:
    """Return the hold for two leases of one user, unless services are moving to another user."""
    needed = needed_lease_of_same_user(generation, generations, due_ids)
    if needed is None:
        return None
    version, newest = generation.stored, generations[0]
    has_other_user = newest.stored.id != version.id and not are_leases_of_one_user(
        version, newest.stored
    )
    if has_other_user and newest.live and not newest.stored.quarantined:
        return None
    message = leases_of_one_user_message(version, needed)
    return Hold(secret=version.secret, reason=Reason.SHARED_USER, message=message)


def leases_of_one_user_message(one: SecretVersion, other: SecretVersion) -> str:
    """Return the message about two versions whose leases have the same user."""
    user = one.leased.user if one.leased else ""
    return (
        f"{one.docker_name} and {other.docker_name} both have the user {user}, so they cannot be"
        " valid together, and revoking either locks out the other"
    )


def are_leases_of_one_user(one: SecretVersion, other: SecretVersion) -> bool:
    """Return whether two versions have different leases of the same user on the same connection."""
    if one.leased is None or other.leased is None or one.leased.lease == other.leased.lease:
        return False
    if one.leased.user != other.leased.user:
        return False
    connection = _connection_of(one)
    return bool(one.leased.user and connection) and connection == _connection_of(other)


def _connection_of(version: SecretVersion) -> tuple[object, ...] | None:
    """Return where a lease's user exists; None if the lease is not known to be of a database."""
    role = version.lease_role
    location = UserLocation.read(version.leased.user_location) if version.leased else None
    if role is None or location is None:
        return None
    return role.namespace, role.mount, location.connection, location.created_in
