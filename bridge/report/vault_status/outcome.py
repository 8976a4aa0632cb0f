"""Decides what became of each version of a secret. The bridge publishes that in its status.

Say that version 2 of a path replaces a password. Its outcome is "rolling" until all tasks have it,
"retiring" while anything still needs the password of version 1, and then "done". If version 3 only
patches another field, its outcome is "unchanged", and version 2 stays "done".

``wait`` and ``list`` look these outcomes up, and judge only whether the status is fresh.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from bridge.model.reasons import Reason
from bridge.model.stored.content_dates import FieldRecord
from bridge.model.stored.replaced import ReplacedVersion
from bridge.model.text.times import parse_seconds
from bridge.report.vault_status.documents import (
    FieldChanges,
    FormerValueState,
    OutcomeState,
    SecretStatus,
    Version,
    VersionOutcome,
)

_MAX_RECENT_WRITES = 10
"""The number of a path's latest versions that get an outcome. Vault keeps as many by default."""


def outcomes_of_writes(
    status: SecretStatus, writes: Sequence[Version], records: Mapping[int, FieldRecord]
) -> list[VersionOutcome]:
    """Return the outcomes of the versions of a secret's KV path, except the superseded ones.

    Args:
        writes: The versions that Vault has, oldest first.
        records: The record of each mirrored version that has one, by its number in Vault.
    """
    current, since = status.seen, status.since
    outcomes = []
    for write in writes:
        if write not in (*writes[-_MAX_RECENT_WRITES:], since, status.complete, *status.failed):
            continue
        has_current_value = _has_current_value(write, status)
        delivered_by = (write, current) if has_current_value else (write,)
        is_complete = status.complete in delivered_by
        former = _former_value_of(write, status)
        fields = FieldChanges()
        if has_current_value:
            fields = _field_changes(write, status, records, former)
        outcome = VersionOutcome(
            path=status.source, version=write.version, created=write.created, fields=fields
        )
        if is_complete and has_current_value:
            outcome = _once_all_tasks_have_it(outcome, status, former)
            outcome = _without_repeated_values(outcome, records.get(write.version), writes)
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


def _has_current_value(write: Version, status: SecretStatus) -> bool:
    since = status.since
    if write == status.seen or since is None:
        return write == status.seen
    # By date too, since a path that was deleted counts from 1 again.
    is_later = parse_seconds(write.created) >= parse_seconds(since.created)
    return is_later and write.version >= since.version


def _without_repeated_values(
    outcome: VersionOutcome, record: FieldRecord | None, writes: Sequence[Version]
) -> VersionOutcome:
    """Return an outcome that names a freed value only by the last version that had it.

    Say that v2 only adds a field, and v3 replaces the password. Then v1 and v2 had one password.
    """
    if not (record and record.replaced and outcome.former_version):
        return outcome
    first_written = max(map(parse_seconds, record.replaced.values()))
    repeated = {
        f"v{write.version}"
        for write in writes
        if write.version < outcome.former_version and parse_seconds(write.created) >= first_written
    }
    return replace(outcome, freed=tuple(v for v in outcome.freed if v.name not in repeated))


def _former_value_of(write: Version, status: SecretStatus) -> FormerValueState:
    """Return the state of the value that a write replaced. The write has the current value."""
    is_current = write == status.seen
    if status.since is None or (is_current and status.former in ("in use", "none")):
        return status.former
    if not _is_part_of_latest_rotation(write, status):
        return "unchanged"  # it may have missed the field, whose value is then still in use
    return "unused" if is_current and status.former == "unused" else status.before_since


def _is_part_of_latest_rotation(write: Version, status: SecretStatus) -> bool:
    """Return whether a write brought the current value, or repeated it before it was confirmed."""
    # Without services nothing confirms a rotation, so any later write would count.
    is_early_repeat = bool(status.services) and write.version <= (status.through or 0)
    return status.since in (None, write) or is_early_repeat


def _field_changes(
    write: Version,
    status: SecretStatus,
    records: Mapping[int, FieldRecord],
    former: FormerValueState,
) -> FieldChanges:
    """Return what a write with the current value did to the fields; nothing if that is unknown."""
    is_rotation = _is_part_of_latest_rotation(write, status)
    first = status.since.version if status.since and is_rotation else write.version
    # Of two writes between two polls only the second is mirrored, and its record covers both.
    last = min((number for number in records if number >= write.version), default=0)
    covering = [records[number] for number in sorted(records) if first <= number <= last]
    baseline = covering[0].former if covering else None
    was_pruned = first not in records and baseline is not None and (baseline.number or 0) >= first
    if covering and not (is_rotation and was_pruned):
        changes = _recorded_changes(covering, is_rotation=is_rotation and former != "unchanged")
        return _with_moved_values(changes, records, baseline)
    return _changes_without_record(status, former, is_rotation=is_rotation)


def _with_moved_values(
    changes: FieldChanges, records: Mapping[int, FieldRecord], former: ReplacedVersion | None
) -> FieldChanges:
    """Return the changes, with a field as moved if its former value is in another field now."""
    former_id = former.id if former else ""
    # A later write may have copied a former value to another field, or have removed that field.
    latest = max((n for n in records if records[n].has_compared(former_id)), default=None)
    moved = records[latest].moved.get(former_id, {}) if latest is not None else {}
    return replace(
        changes,
        replaced=tuple(name for name in changes.replaced if name not in moved),
        moved=tuple(name for name in changes.replaced if name in moved),
    )


def _recorded_changes(records: Sequence[FieldRecord], *, is_rotation: bool) -> FieldChanges:
    """Join the records of consecutive versions with the same bytes, oldest first."""
    read = set(records[-1].dates)
    present = read.union(records[-1].unread)
    added = {name for record in records for name in record.added} & present
    removed = {name for record in records for name in record.removed} - present
    replaced = set(records[0].replaced) if is_rotation else set()
    return FieldChanges.of(
        replaced=replaced,
        added=added,
        removed=removed,
        unchanged=read - replaced - added,
        not_compared=replaced.intersection(records[0].uncompared),
        maybe_added=replaced.intersection(records[0].maybe_added),
    )


def _changes_without_record(
    status: SecretStatus, former: FormerValueState, *, is_rotation: bool
) -> FieldChanges:
    """Return what other bytes show: a replaced value, but only if the secret reads named fields."""
    if former == "unchanged":
        return FieldChanges(unchanged=status.fields)
    if former == "unused" or (is_rotation and status.before_since == "unused"):
        return FieldChanges(
            replaced=status.fields, not_compared=status.fields if status.fields[1:] else ()
        )
    return FieldChanges()


def outcomes_of_credentials(
    status: SecretStatus, requests: Sequence[Version]
) -> list[VersionOutcome]:
    """Return the outcomes of a secret's generations, and of the writes that requested them.

    Args:
        requests: The versions of the path in ``rotate_on``, oldest first.
    """
    outcomes = [
        VersionOutcome(path=status.source, version=credential.version, created="", state="failed")
        for credential in status.failed
    ]
    if status.complete:  # it cannot have failed
        outcome = VersionOutcome(path=status.source, version=status.complete.version, created="")
        outcomes.append(_once_all_tasks_have_it(outcome, status, status.former))
    return outcomes + [_outcome_of_request(each, status) for each in requests[-_MAX_RECENT_WRITES:]]


def _outcome_of_request(request: Version, status: SecretStatus) -> VersionOutcome:
    outcome = VersionOutcome(
        path=status.rotate_on or "", version=request.version, created=request.created
    )
    issued = {
        answer.version
        for answer in status.answers or ()
        if parse_seconds(answer.created) >= parse_seconds(request.created)
    }
    if status.complete and status.complete.version in issued:
        return _once_all_tasks_have_it(outcome, status, status.former)
    # A failed credential is followed by another, which may yet fulfil the same request.
    failed = issued.intersection(credential.version for credential in status.failed)
    if failed and (status.rollout == "held" or max(failed) >= (status.vault_version or 0)):
        return replace(outcome, state="failed")
    if not issued and status.rollout == "idle":
        return replace(outcome, state="requested")
    return replace(outcome, state=status.unfinished_state)


def _once_all_tasks_have_it(
    outcome: VersionOutcome, status: SecretStatus, former: FormerValueState
) -> VersionOutcome:
    """Return the outcome of a version that all tasks have, given the state of the former value."""
    state = _state_by_former_value(status, former, outcome.fields or FieldChanges())
    if state == "done":
        outcome = replace(outcome, former_version=status.replaced, freed=status.freed)
    # Without services, the version before this one was replaced before anything had tried it.
    is_rotation = status.since == Version(outcome.version, outcome.created)
    has_other_predecessor = outcome.version - 1 not in (0, status.replaced)
    if is_rotation and status.before_since == "unused" and has_other_predecessor:
        outcome = replace(outcome, untried=None if status.services else outcome.version - 1)
    return replace(outcome, state=state)


def _state_by_former_value(
    status: SecretStatus, former: FormerValueState, fields: FieldChanges
) -> OutcomeState:
    if Reason.SHARED_USER in (status.reason, status.cause):
        return "held"  # the password in use may not work
    if former == "in use":
        is_held = status.rollout == "held" and status.reason != Reason.PAUSED
        return "retirement held" if is_held else "retiring"
    if status.kept_users:
        return "retirement held"
    if former == "none":
        # Its Docker secrets may be gone, as when an alias has taken the name of a hand-made one.
        return "done" if status.before_since == "unused" and status.services else "first"
    has_same_values = fields.unchanged and not (fields.replaced or fields.removed)
    has_only_moved = fields.moved and not fields.replaced
    return "unchanged" if former == "unchanged" or has_same_values or has_only_moved else "done"
