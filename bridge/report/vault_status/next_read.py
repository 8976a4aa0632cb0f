"""Adjusts the results of ``wait`` for the time at which the bridge next reads the KV path.

Say that the bridge was denied a path, and the user corrects the policy and runs ``wait``. The
status shows the old error until the next read, so ``wait`` must not fail on that error yet. A
success needs no such care: it always rests on a read that has seen Vault's current version.

The module is pure. All times come from Vault's clock.
"""

from __future__ import annotations

from dataclasses import replace
from math import ceil, inf

from bridge.model.reasons import GONE_FROM_VAULT, NOT_CONFIGURED, Reason
from bridge.model.text.times import duration_text, parse_seconds, timestamp
from bridge.report.vault_status.verdict import (
    HEARTBEAT_LEEWAY,
    InstanceDocuments,
    WaitGoal,
    WaitResult,
    WaitVerdict,
)

_SHORT_PERIOD = 2
"""Poll periods up to this many seconds are ignored: ``wait`` takes longer to give up on a hold."""

_MAX_REPORT_DELAY = 5.0
"""Maximum seconds between the bridge's read of a path and the status that shows the result."""

_READ_ERRORS = GONE_FROM_VAULT | {Reason.VAULT_REFUSED, Reason.VERSION_DELETED, Reason.MANY_MISSING}
"""The holds that the next read may lift although nobody has written a version."""


def with_time_of_next_vault_read(
    verdict: WaitVerdict,
    goal: WaitGoal,
    instance: InstanceDocuments,
    secret: str,
    *,
    started: float,
    indexed: float = inf,
) -> WaitVerdict:
    """Return a result of ``wait`` whose message says when the bridge next reads the path.

    The time is added only if that read may change the result, and the bridge polls slowly.

    Some holds, as for a denied path or a deleted version, may be gone at the next read. Such a hold
    is reported as ``UNCONFIRMED`` until the bridge has had time to read the path again.

    Args:
        started: When ``wait`` began.
        indexed: When the instance's index was written.
    """
    period = instance.heartbeat.poll_period if instance.heartbeat else None
    if goal.current is None or period is None or period <= _SHORT_PERIOD:
        return verdict
    pace = f"reads the path every {duration_text(period)}"

    if verdict.result == WaitResult.HELD:
        written = parse_seconds(goal.current.created)
        if secret and _is_held_by_vault_read_error(instance, secret):
            due = ceil(started + period)
        elif _may_hold_predate_write(goal, instance, secret, is_index_older=indexed < written):
            due = ceil(written + period)
        else:
            return verdict
        if instance.now > due + _MAX_REPORT_DELAY:
            return verdict
        message = f"the bridge {pace}, next by {timestamp(due)}. Until now: {verdict.message}"
        return replace(verdict, result=WaitResult.UNCONFIRMED, message=message)

    status = instance.secrets.get(secret)
    is_unseen = status is None or status.seen != goal.current
    if secret and verdict.result == WaitResult.UNCONFIRMED and is_unseen:
        due = ceil(parse_seconds(goal.current.created) + period)
        if instance.now > due + HEARTBEAT_LEEWAY:
            return replace(verdict, message=f"{verdict.message}; it normally {pace}")
        return replace(verdict, message=f"{verdict.message}; it {pace}, next by {timestamp(due)}")
    return verdict


def _may_hold_predate_write(
    goal: WaitGoal, instance: InstanceDocuments, secret: str, *, is_index_older: bool
) -> bool:
    """Return whether a hold may be from before the bridge read the path's current version."""
    status = instance.secrets.get(secret)
    if status is None:
        return is_index_older  # the index has the hold, as for a path that a tree refuses
    # A tree takes a deleted path up again. An entry that was removed does not come back.
    index = instance.index
    is_of_tree = index is not None and any(goal.path.startswith(t.folder) for t in index.trees)
    return is_of_tree and status.reason in NOT_CONFIGURED and status.seen != goal.current


def _is_held_by_vault_read_error(instance: InstanceDocuments, secret: str) -> bool:
    if status := instance.secrets.get(secret):
        return status.reason in _READ_ERRORS or status.cause in _READ_ERRORS
    # Without a document, it is a path that a tree does not mirror yet.
    unresolved = instance.index.unresolved if instance.index else {}
    if secret in unresolved:
        return unresolved[secret] in _READ_ERRORS
    return not _READ_ERRORS.isdisjoint(unresolved.values())
