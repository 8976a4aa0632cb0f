"""Report each revocation that is due, but that the bridge does not even attempt.

``revoke`` reports the revocations that fail in Vault, and ``generations`` those that Vault refuses.
An attempt that is never made leaves no error, so a retired user would stay valid unnoticed.
There are three causes, and each gives the hold ``RevocationFailed``:

- An operator has asked for the revocation, but an alias that is no longer configured has the value.
- The lease cannot be looked up, and the bridge revokes only what it knows to be its own.
- Many secrets are missing at once, which suspends revocations.
"""

from __future__ import annotations

from collections.abc import Collection

from bridge.decide.context import Context
from bridge.decide.credentials.revoke import is_revocation_requested, is_revoked_by_bridge
from bridge.decide.credentials.stage import Generation, GenerationStage
from bridge.decide.versions.leftover_aliases import alias_removal_step, leftover_aliases
from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.documents import Unknown

_SUSPENDED_MESSAGE = (
    "revocations are suspended, since many secrets are missing in Vault at once"
    f" ({Reason.MANY_MISSING})"
)


def hold_if_due_revocation_is_skipped(
    generation: Generation,
    target: SecretTarget | None,
    due_ids: Collection[str],
    context: Context,
    *,
    frozen: bool,
) -> Hold | None:
    """Return a hold if a revocation is due or requested, but is not attempted; else None.

    Args:
        generation: The credential to revoke.
        target: The generation's secret; None if the secret is no longer configured.
        due_ids: Ids of the generations that are due for revocation, from ``ids_safe_to_retire``.
        frozen: Whether its revocation is suspended because many secrets or leases are missing in
            Vault (I9).
    """
    version = generation.stored
    if not is_revoked_by_bridge(version, target):
        return None  # this source's credentials are left to expire
    is_due = version.id in due_ids or generation.stage == GenerationStage.RETIRING
    if not is_due:
        return _leftover_alias_hold(generation, target, context)
    if generation.unknown:
        return _failed_lookup_hold(version, generation.unknown, target, context)
    if (
        frozen
        and generation.lease
        and generation.stage in (GenerationStage.ALIVE, GenerationStage.RETIRING)
    ):
        return _revocation_failed_hold(version, Reason.MANY_MISSING, _SUSPENDED_MESSAGE)
    return None


def _failed_lookup_hold(
    version: SecretVersion, error: Unknown, target: SecretTarget | None, context: Context
) -> Hold | None:
    """Return the hold for a credential that is not revoked because Vault's lookup of it failed.

    The result is None if no operator needs to act, or if the secret's status already shows the
    error.
    """
    if error.foreign:
        return None  # somebody else's lease is never revoked
    if error.reason == Reason.LOOKING_AGAIN:
        return None  # the answer is still to come
    if error.is_vault_unavailable and target:
        return None  # the secret itself reports the outage
    is_tracked = version.leased is not None and version.leased.is_tracked
    if not is_tracked and (target is None or version not in target.versions):
        return None  # a leftover with no lease or certificate to revoke
    # A former namespace or static role is out of the bridge's reach, by the operator's own edit.
    is_unconfigured = error.reason == Reason.UNMAPPED
    if is_unconfigured and not is_revocation_requested(version, context.swarm):
        return None
    return _revocation_failed_hold(version, error.reason, error.message)


def _leftover_alias_hold(
    generation: Generation, target: SecretTarget | None, context: Context
) -> Hold | None:
    """Return a hold if a requested revocation waits for an alias that is no longer configured.

    Such an alias still holds the credential, and the bridge will never switch it to a newer one.
    """
    version = generation.stored
    if generation.is_retired_or_lost or not is_revocation_requested(version, context.swarm):
        return None
    # A configured alias will be switched to a newer version, which frees this one.
    switched = {name for _, name in target.secret.aliases} if target else set()
    names = [name for name in leftover_aliases([version], context.swarm) if name not in switched]
    if not names:
        return None
    return Hold(
        secret=version.secret,
        reason=Reason.REVOCATION_FAILED,
        message=_not_revoked_message(
            version, f"the leftover alias {', '.join(names)} still has it"
        ),
        cause=Reason.ALIAS_UNMANAGED,
        version_id=version.id,
        steps=(alias_removal_step(names),),
    )


def _revocation_failed_hold(version: SecretVersion, cause: Reason, why: str) -> Hold:
    return Hold(
        secret=version.secret,
        reason=Reason.REVOCATION_FAILED,
        message=_not_revoked_message(version, why),
        cause=cause,
        version_id=version.id,
        steps=USUAL_STEPS.get(cause, ()),
    )


def _not_revoked_message(version: SecretVersion, why: str) -> str:
    user = version.leased.user if version.leased else ""
    subject = f"the user {user}" if user else "the credential"
    return f"{subject} of {version.docker_name} is not revoked: {why}"
