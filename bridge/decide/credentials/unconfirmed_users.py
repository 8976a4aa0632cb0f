"""Remember the database users that may still log in, because their role's revocation keeps them.

Say that a role's ``revocation_statements`` only close sessions. Vault then revokes the lease of
`db_v1` without an error, and the user stays. The bridge only guesses that from the text of the
statements, so it holds nothing. But no output may call that credential invalid.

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
from bridge.model.stored.user_location import UserLocation, unconfirmed_users_label
from bridge.model.versions.documents import RoleDocument

MAX_INHERITED_USERS = 10
"""The most users that a new generation takes over, so that the label cannot grow for ever."""


def may_revocation_keep_user(version: SecretVersion, world: World) -> bool:
    """Return whether a version's user may outlast its lease, by the role's statements."""
    leased = version.leased
    if leased is None or not leased.lease or leased.dead:
        return False
    own = world.swarm.versions_of(version.instance, version.secret)
    if any(_user_of(version) in _noted_users(other) for other in own):
        return True  # a later correction of the role no longer reaches this user
    if leased.ended or world.vault.inferred:
        return False
    role = world.vault.role(version.lease_role) if version.lease_role else None
    # Without its role, Vault revokes a lease by the statements that it was issued with.
    location = UserLocation.read(
        role.user_place if isinstance(role, RoleDocument) else leased.user_place
    )
    return bool(location and location.may_keep_users)


def next_step_to_note_unconfirmed_user(
    generation: Generation, newest: SecretVersion, context: Context
) -> NextStep | None:
    """Return the step that notes the user of a revoked lease on ``newest``; None if not needed."""
    is_over = generation.stage in (GenerationStage.RETIRING, GenerationStage.VANISHED)
    if not (is_over and generation.lease_gone):
        return None
    user, noted = _user_of(generation.mirror), _noted_users(newest)
    if user in noted or not may_revocation_keep_user(generation.mirror, context.world):
        return None
    why = f"the user {user} may still log in"
    put = unconfirmed_users_label((*noted, user))
    note = Annotate.for_version(newest, reason=Reason.REVOCATION_FAILED, why=why, put=put)
    decision = Decision(chains=each_action_in_own_chain(note), ending=True)
    return NextStep("its user is noted", decision=decision)


def label_of_inherited_users(versions: Iterable[SecretVersion]) -> dict[str, str]:
    """Return the label with which a new generation takes over the noted users; may be empty.

    That is needed if a lease was revoked before it had a successor, as with `--revoke-first`.
    """
    newest = max((version for version in versions if version.leased), key=by_order, default=None)
    if newest is None or _user_of(newest) not in _noted_users(newest):
        return {}
    return unconfirmed_users_label(_noted_users(newest)[-MAX_INHERITED_USERS:])


def _user_of(version: SecretVersion) -> str:
    # A pipeline may write the user's name under a field that the bridge does not know.
    return (version.leased.user if version.leased else "") or f"of {version.docker_name}"


def _noted_users(version: SecretVersion) -> tuple[str, ...]:
    return version.leased.unconfirmed_users if version.leased else ()
