"""Report the database users that outlive their lease, because Vault drops them in the wrong place.

Say that a MongoDB role creates its users in the database `shop`, but drops them in `admin`. Vault
then reports a successful revocation, and the user can still log in.

1. Each generation records where its role created the user.
2. If the role drops users in another database of the same MongoDB, a revocation would end the lease
   and leave the user. So the revocation waits until the role is corrected.
3. If the role has another connection by now, the lease is revoked all the same: that may be the
   same server, or a copy that has the user too.
4. Once such a lease is gone, only an operator can drop the user. The generation is marked, and is
   reported until the operator has removed its Docker secret.
"""

from __future__ import annotations

from dataclasses import dataclass, replace

from bridge.decide.context import Context
from bridge.decide.credentials.stage import Generation, GenerationStage, NextStep
from bridge.decide.decision import EMPTY_DECISION, Decision, each_action_in_own_chain
from bridge.model.advice.step import Shell, Step
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Owner, Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.stored.user_location import USER_LEFT, USER_LOCATION, UserLocation
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import Document, RoleDocument, Unreadable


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
    role = _vault_role_of_lease(version, vault)
    if _was_vault_unavailable_for_role(role):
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
    role = _vault_role_of_lease(version, context.vault)
    current = UserLocation.read(role.user_location) if isinstance(role, RoleDocument) else None
    if version.leased is None or version.is_gone or current is None:
        return EMPTY_DECISION
    recorded = UserLocation.read(version.leased.user_location)
    location = replace(recorded or current, keeps_sessions_on=current.keeps_sessions_on)
    if location == recorded:
        return EMPTY_DECISION
    put = {USER_LOCATION: location.write()}
    why = "its role's connection and revocation are recorded"
    note = Annotate.for_version(version, reason=Reason.LEASE_KEPT, why=why, put=put)
    return Decision(chains=each_action_in_own_chain(note))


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
    if version.leased.user_location and _was_vault_unavailable_for_role(
        _vault_role_of_lease(version, context.vault)
    ):
        return NextStep("its role is read again", decision=Decision(is_credential_retiring=True))
    miss = why_user_survives_revocation(version, context.vault)
    if miss is None:
        return None
    # A later correction of the role no longer reaches this user.
    hold = hold_for_undropped_db_user(version, WhyUserSurvivesRevocation(miss.why))
    mark = Annotate.for_version(
        version, reason=hold.reason, why=hold.message, put={USER_LEFT: miss.why}
    )
    return NextStep(
        _DROP_USER_BY_HAND, decision=Decision(chains=each_action_in_own_chain(mark), holds=(hold,))
    )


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


def _vault_role_of_lease(version: SecretVersion, vault: VaultView) -> Document | Unreadable | None:
    source = version.lease_role
    return vault.role(source) if source else None


def _was_vault_unavailable_for_role(role: Document | Unreadable | None) -> bool:
    return isinstance(role, Unreadable) and role.is_vault_unavailable
