"""Report each credential that should be revoked by now, but may still be valid.

``revoke`` reports the revocations that fail in Vault, and ``generations`` those that Vault refuses.
This module covers two cases that would otherwise go unnoticed, each with the hold
``RevocationFailed``.

An attempt that the bridge never makes leaves no error. There are three causes:

- An operator has asked for the revocation, but an alias that is no longer configured has the value.
- The lease cannot be looked up, and the bridge revokes only what it knows to be its own.
- Many secrets are missing at once, which suspends revocations.

An attempt that fails shows only in a lookup in Vault, or to the leader that made it. A command such
as `rotate --wait` has neither, so the failure is recorded in a label of the version. The one
refused write that the leader stores for each secret would not do: while the database is away, that
place is taken by the failure to issue the next credential.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.credentials.revoke import (
    failed_revocation_hold,
    is_revocation_requested,
    is_revocation_stuck,
    is_revoked_by_bridge,
)
from bridge.decide.credentials.stage import Generation, GenerationStage, NextStep, lease_action
from bridge.decide.decision import EMPTY_DECISION, Decision, each_action_in_own_chain
from bridge.decide.versions.aliases import alias_removal_step, leftover_aliases
from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.cycle.actions import Annotate, CredentialStep, backoff_key_of
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.leased import REVOCATION_FAILED
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import timestamp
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
    why = f"the leftover alias {', '.join(names)} still has it"
    hold = _revocation_failed_hold(version, Reason.ALIAS_UNMANAGED, why)
    return replace(hold, steps=(alias_removal_step(names),))


def _revocation_failed_hold(version: SecretVersion, cause: Reason, why: str) -> Hold:
    user = version.leased.user if version.leased else ""
    subject = f"the user {user}" if user else "the credential"
    return Hold(
        secret=version.secret,
        reason=Reason.REVOCATION_FAILED,
        message=f"{subject} of {version.docker_name} is not revoked: {why}",
        cause=cause,
        version_id=version.id,
        steps=USUAL_STEPS.get(cause, ()),
    )


# --- the label that records a failing revocation --------------------------------------------------


FAILED_ROTATIONS_TO_REPORT = 4
"""Tries to rotate a static role, within some seconds, after which its database counts as away."""


def plan_label_of_failed_revocation(generation: Generation, context: Context) -> Decision:
    """Return the action that records a failing revocation, or that removes an outdated record."""
    version, leased = generation.stored, generation.stored.leased
    if leased is None or context.vault.inferred:
        return EMPTY_DECISION
    reason = Reason.REVOCATION_FAILED
    if not leased.revocation_failed and _is_revocation_failing(generation, context):
        put = {REVOCATION_FAILED: timestamp(context.now)}
        note = Annotate.for_version(version, reason=reason, why="its revocation fails", put=put)
    elif leased.revocation_failed and _has_revocation_stopped_failing(generation):
        why, drop = "its revocation no longer fails", frozenset((REVOCATION_FAILED,))
        note = Annotate.for_version(version, reason=reason, why=why, drop=drop)
    else:
        return EMPTY_DECISION
    return Decision(chains=each_action_in_own_chain(note))


def hold_for_recorded_failure(
    generation: Generation, next_step: NextStep, context: Context
) -> Hold | None:
    """Return the hold for a generation whose label says that its revocation fails; else None."""
    leased = generation.stored.leased
    if leased is None or not leased.revocation_failed:
        return None
    if next_step.decision.holds:
        return None  # Vault was asked, and that step says more
    if not context.vault.inferred and _has_revocation_stopped_failing(generation):
        return None
    return failed_revocation_hold(generation.stored)


def _is_revocation_failing(generation: Generation, context: Context) -> bool:
    version = generation.stored
    if generation.lease is None or not generation.is_retired_or_lost:
        return False
    if version.leased and version.leased.lease:
        return is_revocation_stuck(generation.lease, context.now)
    rotation = lease_action(version, CredentialStep.ROTATE, Reason.RETIRING, "")
    failure = context.memory.backoffs.get(backoff_key_of(rotation))
    if failure is None or failure.reason != Reason.DATABASE_UNREACHABLE:
        return False  # a refusal has a hold of its own, and so has an outage of Vault
    return failure.tries >= FAILED_ROTATIONS_TO_REPORT


def _has_revocation_stopped_failing(generation: Generation) -> bool:
    return generation.lease_gone or generation.live  # a restore of Vault may revive a lease
