"""Decides what became of each version of a secret. The bridge publishes that in its status.

Say that version 2 of a path replaces a password. Its outcome is "rolling" until all tasks have it,
"retiring" while anything still needs the password of version 1, and then "done". If version 3 only
patches another field, its outcome is "unchanged", and version 2 stays "done".

``wait`` and ``list`` look these outcomes up, and judge only whether the status is fresh.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from bridge.model.reasons import Reason
from bridge.model.text.times import parse_seconds
from bridge.report.vault_status.documents import (
    FormerValueState,
    Outcome,
    OutcomeState,
    SecretStatus,
    Version,
)

_MAX_RECENT_WRITES = 10
"""The number of a path's latest versions that get an outcome. Vault keeps as many by default."""


def outcomes_of_writes(status: SecretStatus, writes: Sequence[Version]) -> list[Outcome]:
    """Return the outcomes of the versions of a secret's KV path, except the superseded ones.

    Args:
        writes: The versions that Vault has, oldest first.
    """
    current, since = status.seen, status.since
    outcomes = []
    for write in writes:
        if write not in (*writes[-_MAX_RECENT_WRITES:], since, status.complete, *status.failed):
            continue
        # By date too, since a path that was deleted counts from 1 again.
        has_current_value = write == current or (
            since is not None
            and since.version <= write.version
            and parse_seconds(since.created) <= parse_seconds(write.created)
        )
        delivered_by = (write, current) if has_current_value else (write,)
        is_complete = status.complete in delivered_by
        outcome = Outcome(path=status.source, version=write.version, created=write.created)
        if is_complete and has_current_value:
            outcome = _once_all_tasks_have_it(outcome, status, _former_value_of(write, status))
        elif not is_complete and any(version in status.failed for version in delivered_by):
            outcome = replace(outcome, state="failed")
        elif has_current_value:
            outcome = replace(outcome, state=status.unfinished_state)
        elif is_complete and status.rollout == "held":
            outcome = replace(outcome, state="kept")
        else:
            continue
        outcomes.append(outcome)
    return outcomes


def _former_value_of(write: Version, status: SecretStatus) -> FormerValueState:
    """Return the state of the value that a write replaced. The write has the current value."""
    is_current = write == status.seen
    if status.since is None or (is_current and status.former in ("in use", "none")):
        return status.former
    # A repeat belongs to the rotation if it was mirrored before that was confirmed. Without
    # services nothing confirms a rotation, so any later write would belong to it.
    is_part_of_rotation = bool(status.services) and write.version <= (status.through or 0)
    if write != status.since and not is_part_of_rotation:
        return "unchanged"  # it may have missed the field, whose value is then still in use
    return "unused" if is_current and status.former == "unused" else status.before_since


def outcomes_of_credentials(status: SecretStatus, requests: Sequence[Version]) -> list[Outcome]:
    """Return the outcomes of a secret's generations, and of the writes that requested them.

    Args:
        requests: The versions of the path in ``rotate_on``, oldest first.
    """
    newest = status.vault_version or 0
    complete = {status.complete.version} if status.complete else set()
    failed = {credential.version for credential in status.failed}
    outcomes = []
    for number in sorted(complete | failed):
        outcome = Outcome(path=status.source, version=number, created="", state="failed")
        if number in complete:
            outcome = _once_all_tasks_have_it(outcome, status, status.former)
        outcomes.append(outcome)

    for request in requests[-_MAX_RECENT_WRITES:]:
        issued = {
            answer.version
            for answer in status.answers or ()
            if parse_seconds(answer.created) >= parse_seconds(request.created)
        }
        outcome = Outcome(
            path=status.rotate_on or "", version=request.version, created=request.created
        )
        # A failed credential is followed by another, which may yet fulfil the same request.
        is_last_try = status.rollout == "held" or max(issued & failed, default=0) >= newest
        if issued & complete:
            outcome = _once_all_tasks_have_it(outcome, status, status.former)
        elif issued & failed and is_last_try:
            outcome = replace(outcome, state="failed")
        elif not issued and status.rollout == "idle":
            outcome = replace(outcome, state="requested")
        else:
            outcome = replace(outcome, state=status.unfinished_state)
        outcomes.append(outcome)
    return outcomes


def _once_all_tasks_have_it(
    outcome: Outcome, status: SecretStatus, former: FormerValueState
) -> Outcome:
    """Return the outcome of a version that all tasks have, given the state of the former value."""
    # As when an alias has taken the name of a hand-made Docker secret.
    was_pruned = status.former == "none" and status.before_since == "unused" and status.services
    state: OutcomeState
    if Reason.SHARED_USER in (status.reason, status.cause):
        state = "held"  # the password in use may not work
    elif former == "in use":
        is_held = status.rollout == "held" and status.reason != Reason.PAUSED
        state = "retirement held" if is_held else "retiring"
    elif status.kept_users:
        state = "retirement held"
    elif former == "unchanged":
        state = "unchanged"
    elif former == "unused" or was_pruned:
        state = "done"
        outcome = replace(outcome, former_version=status.replaced, freed=status.freed)
    else:
        state = "first"

    # Without services, the version before this one was replaced before anything had tried it.
    is_rotation = status.since == Version(outcome.version, outcome.created)
    has_other_predecessor = outcome.version - 1 not in (0, status.replaced)
    if is_rotation and status.before_since == "unused" and has_other_predecessor:
        outcome = replace(outcome, untried=None if status.services else outcome.version - 1)
    return replace(outcome, state=state)
