"""Report the database users that may still have access after Vault has revoked their lease.

Vault reports a successful revocation in both of these cases.

**The role drops users in the wrong place.** Say that a MongoDB role creates its users in the
database `shop`, but drops them in `admin`.

1. Each generation records where its role created the user.
2. If the role drops users in another database of the same MongoDB, a revocation would end the lease
   and leave the user. So the revocation waits until the role is corrected.
3. If the role has another connection by now, the lease is revoked all the same: that may be the
   same server, or a copy that has the user too.
4. Once such a lease is gone, only an operator can drop the user. The generation is marked, and is
   reported until the operator has removed its Docker secret.

**The role's** ``revocation_statements`` **keep the user or its sessions.** Say that they only close
sessions, so the user of `db_v1` stays. Or they only drop the user, and its open sessions go on,
which matters if `db_v1` has leaked. The bridge cannot see when somebody has mended that, so it
holds nothing. But no command may report success. `db_v1` is pruned right after its lease, so its
user is first noted on the newest generation, where commands find it until the next rotation.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace

from bridge.decide.context import Context
from bridge.decide.credentials.stage import (
    Generation,
    GenerationStage,
    NextStep,
    plan_label_write,
    vault_role_of_lease,
)
from bridge.decide.decision import EMPTY_DECISION, Decision
from bridge.model.advice.step import Shell, Step
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.world import World
from bridge.model.reasons import Owner, Reason
from bridge.model.stored.leased import (
    USER_LEFT,
    USER_LOCATION,
    UnconfirmedUser,
    UserLocation,
    unconfirmed_users_label,
)
from bridge.model.stored.secret_version import SecretVersion, by_order
from bridge.model.vault.view import VaultView, means_vault_unavailable
from bridge.model.versions.documents import RoleDocument


@dataclass(frozen=True, slots=True)
class WhyUserSurvivesRevocation:
    """The reason why revoking a lease does not drop its database user.

    Attributes:
        correction: The revocation statement that would drop the user; None if there is none.
    """

    why: str
    correction: str | None = None


def why_user_survives_revocation(
    version: SecretVersion, vault: VaultView
) -> WhyUserSurvivesRevocation | None:
    """Return why revoking a lease now would fail to drop its database user; else None."""
    if version.leased is None or vault.inferred:
        return None
    role = vault_role_of_lease(version, vault)
    if means_vault_unavailable(role):
        return None
    recorded = UserLocation.read(version.leased.user_location)
    # Without its role, Vault revokes a lease by the statements that it was issued with.
    current = UserLocation.read(role.user_location) if isinstance(role, RoleDocument) else recorded
    original = recorded or current
    if original is None or current is None:
        return None
    if original.connection != current.connection:
        return WhyUserSurvivesRevocation(
            f"it was created on the connection {original.connection}, and the role's `db_name`"
            f" has changed to {current.connection}"
        )
    if original.created_in == current.dropped_in:
        return None
    why = f"it is in the database {original.created_in}, and the role drops users elsewhere"
    return WhyUserSurvivesRevocation(
        why, original.correct_revocation_statement if isinstance(role, RoleDocument) else None
    )


def is_revocation_awaiting_role_fix(version: SecretVersion, context: Context) -> bool:
    """Return whether an unused credential is not revoked until somebody corrects its Vault role.

    That is so if the role's ``revocation_statements`` would drop the user in the wrong database.
    """
    miss = why_user_survives_revocation(version, context.vault)
    return bool(miss and miss.correction) and version.id not in context.swarm.used_secret_ids


def plan_recording_location_of_db_user(generation: Generation, context: Context) -> Decision:
    """Return the action that records where a generation's database user was created.

    The label may be missing after an upgrade of the bridge. Only its word on sessions follows later
    changes of the role: `rotate` warns by it before the revocation, and cannot read Vault.
    """
    version = generation.stored
    role = vault_role_of_lease(version, context.vault)
    current = UserLocation.read(role.user_location) if isinstance(role, RoleDocument) else None
    if version.leased is None or version.is_gone or current is None:
        return EMPTY_DECISION
    recorded = UserLocation.read(version.leased.user_location)
    location = replace(recorded or current, keeps_sessions_on=current.keeps_sessions_on)
    if location == recorded:
        return EMPTY_DECISION
    why = "its role's connection and revocation are recorded"
    return plan_label_write(version, Reason.LEASE_KEPT, why, put={USER_LOCATION: location.write()})


def next_step_for_undropped_db_user(generation: Generation, context: Context) -> NextStep | None:
    """Return what happens next if a lease is gone, but its database user may still exist.

    Usually the version gets a label that says so, and a hold asks an operator to drop the user. The
    result is None if nothing suggests that the user was left behind.
    """
    version = generation.stored
    if version.leased is None or not version.leased.lease:
        return None
    if why := version.leased.user_left:
        if version.is_gone:
            return None  # removing the Docker secret confirms that the user was dropped
        return NextStep(
            _DROP_USER_BY_HAND,
            decision=Decision(
                holds=(hold_for_undropped_db_user(version, WhyUserSurvivesRevocation(why)),)
            ),
        )
    if not generation.lease_gone or generation.stage not in (
        GenerationStage.RETIRING,
        GenerationStage.VANISHED,
    ):
        return None
    if version.leased.user_location and means_vault_unavailable(
        vault_role_of_lease(version, context.vault)
    ):
        return NextStep("its role is read again", decision=Decision(is_credential_retiring=True))
    miss = why_user_survives_revocation(version, context.vault)
    if miss is None:
        return None
    # A later correction of the role no longer reaches this user.
    hold = hold_for_undropped_db_user(version, WhyUserSurvivesRevocation(miss.why))
    mark = plan_label_write(version, hold.reason, hold.message, put={USER_LEFT: miss.why})
    return NextStep(_DROP_USER_BY_HAND, decision=mark + Decision(holds=(hold,)))


_DROP_USER_BY_HAND = "somebody must drop its user"


def hold_for_undropped_db_user(version: SecretVersion, miss: WhyUserSurvivesRevocation) -> Hold:
    """Return the hold that warns of a database user who is not dropped with the lease."""
    user = f"the user {version.leased.user}" if version.leased else "the user"
    message = f"{user} of {version.docker_name} may still log in: {miss.why}"
    if miss.correction:
        message += f"; its `revocation_statements` must be {miss.correction}"
        text = f"set the role's `revocation_statements` to {miss.correction}"
        steps = [Step(text, by=Owner.VAULT)]
    else:
        removal = Shell(("docker", "secret", "rm", version.docker_name))
        steps = [
            Step(f"drop {user} where it was created, and end its sessions", by=Owner.VAULT),
            Step("confirm that by removing its Docker secret", removal, then=True),
        ]
    return Hold(
        secret=version.secret,
        reason=Reason.REVOCATION_FAILED,
        message=message,
        cause=Reason.REVOCATION_FAILED,
        version_id=version.id,
        steps=tuple(steps),
    )


# --- users that the revocation statements keep ----------------------------------------------------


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
    role = vault_role_of_lease(version, world.vault)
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
    note = plan_label_write(
        newest, Reason.REVOCATION_FAILED, why, put=put, is_credential_retiring=True
    )
    return NextStep("its user is noted", decision=note)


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
