"""Remember the database users that may still have access, because their revocation keeps it.

Say that a role's ``revocation_statements`` only close sessions. Vault then revokes the lease of
`db_v1` without an error, and the user stays. Or they only drop the user, and its open sessions go
on, which matters if an operator has asked for the revocation because `db_v1` has leaked. The bridge
cannot see when somebody has mended that, so it holds nothing. But no command may report success.

`db_v1` is pruned right after its lease. So its user is first noted on the newest generation, where
commands find it until the next rotation.
"""

from __future__ import annotations

from collections.abc import Iterable

from bridge.decide.context import Context
from bridge.decide.credentials.stage import Generation, GenerationStage, NextStep
from bridge.decide.decision import Decision, each_action_in_own_chain
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion, by_order
from bridge.model.stored.user_location import UnconfirmedUser, UserLocation, unconfirmed_users_label
from bridge.model.versions.documents import RoleDocument

MAX_INHERITED_USERS = 10
"""The most users that a new generation takes over, so that the label cannot grow for ever."""


def may_revocation_keep_user(version: SecretVersion, world: World) -> bool:
    """Return whether a version's user may outlast its lease, by the role's statements."""
    user = _user_after_revocation(version, world)
    return user is not None and user.may_log_in


def _user_after_revocation(version: SecretVersion, world: World) -> UnconfirmedUser | None:
    """Return what the revocation of a version's lease leaves of its user; None for nothing."""
    leased = version.leased
    if leased is None or not leased.lease or leased.dead:
        return None
    for other in world.swarm.versions_of(version.instance, version.secret):
        if noted := _note_on(other, version):
            return noted  # a later correction of the role no longer reaches this user
    if leased.gone_at or world.vault.inferred:
        return None
    role = world.vault.role(version.lease_role) if version.lease_role else None
    # Without its role, Vault revokes a lease by the statements that it was issued with.
    location = UserLocation.read(
        role.user_location if isinstance(role, RoleDocument) else leased.user_location
    )
    if location is None:
        return None
    user = UnconfirmedUser(
        name=_user_of(version),
        may_log_in=location.may_keep_users,
        logs_in=location.keeps_users,
        # After an ordinary rotation, the sessions have ended with the tasks that opened them.
        sessions_on=location.keeps_sessions_on if leased.at_once else None,
    )
    return user if user.may_log_in or user.sessions_on else None


def users_whose_sessions_would_stay(versions: Iterable[SecretVersion]) -> list[UnconfirmedUser]:
    """Return the users of valid leases whose open sessions a revocation would leave."""
    users = []
    for version in versions:
        leased = version.leased
        location = UserLocation.read(leased.user_location) if leased and leased.is_tracked else None
        if location and location.keeps_sessions_on:
            name = _user_of(version)
            users.append(UnconfirmedUser(name=name, sessions_on=location.keeps_sessions_on))
    return users


def next_step_to_note_unconfirmed_user(
    generation: Generation, newest: SecretVersion, context: Context
) -> NextStep | None:
    """Return the step that notes the user of a revoked lease on ``newest``; None if not needed."""
    is_retiring_or_lost = generation.stage in (GenerationStage.RETIRING, GenerationStage.VANISHED)
    if not (is_retiring_or_lost and generation.lease_gone) or _note_on(newest, generation.stored):
        return None
    user = _user_after_revocation(generation.stored, context.world)
    if user is None:
        return None
    why = f"the user {user.name} may still {'log in' if user.may_log_in else 'have open sessions'}"
    put = unconfirmed_users_label((*_noted_users(newest), user))
    note = Annotate.for_version(newest, reason=Reason.REVOCATION_FAILED, why=why, put=put)
    decision = Decision(chains=each_action_in_own_chain(note), is_credential_retiring=True)
    return NextStep("its user is noted", decision=decision)


def label_of_inherited_users(versions: Iterable[SecretVersion]) -> dict[str, str]:
    """Return the label with which a new generation takes over the noted users; may be empty.

    That is needed if a lease was revoked before it had a successor, as with `--revoke-first`.
    """
    newest = max((version for version in versions if version.leased), key=by_order, default=None)
    if newest is None or not _note_on(newest, newest):
        return {}
    return unconfirmed_users_label(_noted_users(newest)[-MAX_INHERITED_USERS:])


def _user_of(version: SecretVersion) -> str:
    # A pipeline may write the user's name under a field that the bridge does not know.
    return (version.leased.user if version.leased else "") or f"of {version.docker_name}"


def _note_on(holder: SecretVersion, version: SecretVersion) -> UnconfirmedUser | None:
    """Return what the label of ``holder`` says of the user of ``version``."""
    return next((user for user in _noted_users(holder) if user.name == _user_of(version)), None)


def _noted_users(version: SecretVersion) -> tuple[UnconfirmedUser, ...]:
    return version.leased.unconfirmed_users if version.leased else ()
