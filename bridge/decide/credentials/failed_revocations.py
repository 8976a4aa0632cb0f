"""Record on a generation that Vault fails to revoke it, so that every command can report that.

Only a lookup in Vault, or the leader's own attempts, show the failure. A command such as
`rotate --wait` has neither. The leader also stores one refused write for each secret, but while the
database is away, that place is taken by the failure to issue the next credential.
"""

from __future__ import annotations

from bridge.decide.context import Context
from bridge.decide.credentials.revoke import failed_revocation_hold, is_revocation_stuck
from bridge.decide.credentials.stage import Generation, NextStep, lease_action
from bridge.decide.decision import EMPTY_DECISION, Decision, each_action_in_own_chain
from bridge.model.cycle.actions import Annotate, CredentialStep, backoff_key_of
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.leased import REVOCATION_FAILED
from bridge.model.text.times import timestamp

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
