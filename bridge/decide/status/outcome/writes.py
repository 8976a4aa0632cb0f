"""Makes an outcome for each write to a KV path, for each generation, and for each request."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from bridge.decide.credentials.due import unanswered_rotation_request
from bridge.decide.status.outcome.former import FormerState, Retirement
from bridge.model.cycle.conditions import Condition
from bridge.model.reasons import Reason
from bridge.model.stored.content_dates import FieldRecord
from bridge.model.stored.replaced import ContentOrigin
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_seconds
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.outcome import (
    FieldChanges,
    FreedValue,
    OtherPlace,
    OutcomeState,
    RolloutState,
    Version,
    VersionOutcome,
    unfinished_state,
)
from bridge.model.versions.source import Source

MAX_RECENT_WRITES = 10
"""The number of a path's latest versions that get an outcome. Vault keeps as many by default."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Progress:
    """The facts about a secret from which the outcomes of its versions follow.

    Attributes:
        current: The mirrored copy of Vault's current version, or the newest generation.
        complete: The version that all services have.
        failed: The versions whose failure is to be reported.
        former: The values before ``complete``, if that is the current version.
    """

    condition: Condition
    rollout: RolloutState
    current: SecretVersion | None
    complete: SecretVersion | None
    failed: Sequence[SecretVersion]
    former: Retirement


def write_of(version: SecretVersion | None) -> Version | None:
    """Return the write to Vault that a version mirrors."""
    return Version(version.identity.version, version.identity.created) if version else None


def _outcome_for(source: Source, write: Version, state: OutcomeState = "rolling") -> VersionOutcome:
    return VersionOutcome(
        path=source.full_path, version=write.version, created=write.created, state=state
    )


def outcomes_of_writes(
    source: Source,
    document: KvDocument,
    progress: Progress,
    records: Mapping[int, FieldRecord],
    named_fields: tuple[str, ...],
) -> Iterator[VersionOutcome]:
    """Yield the outcomes of the versions of a KV path, oldest first, except the superseded ones.

    Args:
        records: The record of each mirrored version that has one, by its number in Vault.
        named_fields: The fields that the secret is made from; empty if it may use any.
    """
    writes = {n: Version(n, each.created) for n, each in sorted(document.versions.items())}
    complete, failed = write_of(progress.complete), set(map(write_of, progress.failed))
    # A field of `files: all` has no version for the writes that repeat its bytes.
    current = write_of(progress.current) or writes.get(document.current)
    since = progress.current.since if progress.current else None
    origin = Version(since.version, since.created) if since else current
    listed = {*list(writes.values())[-MAX_RECENT_WRITES:], origin, complete, *failed}
    for write in filter(listed.__contains__, writes.values()):
        outcome = replace(_outcome_for(source, write), fields=FieldChanges())
        if write.version > (current or write).version:
            yield from _outcome_of_repeat(outcome, document, progress, named_fields)
        elif write == current or (origin and _is_no_earlier(write, origin)):
            # The write has the current value, so the current version delivers it too.
            former = _former_state(write, progress, is_current=write == current)
            fields = _field_changes(write, progress, records, former, named_fields)
            outcome = replace(outcome, fields=fields)
            if complete in {write, current} - {None}:
                outcome = _once_all_tasks_have_it(outcome, progress, former)
                outcome = _with_freed_fields(outcome, fields, records.get(write.version), writes)
                yield _with_first_version_named(outcome, since)
            else:
                yield _unfinished(outcome, progress, has_failed=bool(failed & {write, current}))
        elif write in failed:
            yield replace(outcome, state="failed")
        elif write == complete and progress.rollout == "held":
            yield replace(outcome, state="kept")


def _outcome_of_repeat(
    outcome: VersionOutcome, document: KvDocument, progress: Progress, fields: tuple[str, ...]
) -> Iterator[VersionOutcome]:
    """Yield the outcome of a write after a field's version, unless a later one took it back."""
    changed = document.fields.changed if document.fields else {}
    if any(number > outcome.version and fields[0] in changed[number] for number in changed):
        return
    outcome = replace(outcome, fields=FieldChanges(unchanged=fields))
    if progress.complete is progress.current:
        yield _once_all_tasks_have_it(outcome, progress, "unchanged")
    else:
        yield _unfinished(outcome, progress, has_failed=progress.current in progress.failed)


def _unfinished(outcome: VersionOutcome, progress: Progress, *, has_failed: bool) -> VersionOutcome:
    return replace(outcome, state="failed" if has_failed else unfinished_state(progress.rollout))


def _is_no_earlier(write: Version, other: Version) -> bool:
    # By date too, since a path that was deleted counts from 1 again.
    is_later = parse_seconds(write.created) >= parse_seconds(other.created)
    return is_later and write.version >= other.version


def _is_part_of_latest_rotation(write: Version, progress: Progress) -> bool:
    """Return whether a write brought the current value, or repeated it before it was confirmed."""
    since = progress.current.since if progress.current else None
    if since is None or write == Version(since.version, since.created):
        return True
    # Without services nothing confirms a rotation, so any later write would count.
    return bool(progress.condition.services) and write.version <= (since.through or 0)


def _former_state(write: Version, progress: Progress, *, is_current: bool) -> FormerState:
    """Return the state of the value that a write replaced. The write has the current value."""
    former = progress.former
    has_origin = progress.current and progress.current.since
    if not has_origin or (is_current and former.of_write in ("in use", "none")):
        return former.of_write
    if not _is_part_of_latest_rotation(write, progress):
        return "unchanged"  # it may have missed the field, whose value is then still in use
    return "unused" if is_current and former.of_write == "unused" else former.of_rotation


def _field_changes(
    write: Version,
    progress: Progress,
    records: Mapping[int, FieldRecord],
    former: FormerState,
    named_fields: tuple[str, ...],
) -> FieldChanges:
    """Return what a write with the current value did to the fields; nothing if that is unknown."""
    is_rotation = _is_part_of_latest_rotation(write, progress)
    since = progress.current.since if progress.current else None
    first = since.version if since and is_rotation else write.version
    # Of two writes between two polls only the second is mirrored, and its record covers both.
    last = min((number for number in records if number >= write.version), default=0)
    covering = [records[number] for number in sorted(records) if first <= number <= last]
    if covering and not (is_rotation and _was_pruned(first, covering[0], records)):
        changes = _recorded_changes(
            covering, records, is_rotation=is_rotation and former != "unchanged"
        )
    else:  # other bytes show a replaced value, but only if the secret reads named fields
        changes = _changes_without_record(
            former, progress.former, named_fields, is_rotation=is_rotation
        )
    return _with_other_places(changes, progress.former)


def _with_other_places(changes: FieldChanges, values: Retirement) -> FieldChanges:
    """Return the changes in which a field counts as moved if another secret has its value."""
    places = [place for place in values.places if place.field in changes.replaced + changes.moved]
    shared = {place.field for place in places}
    replaced = tuple(name for name in changes.replaced if name not in shared)
    return replace(
        changes,
        replaced=replaced,
        moved=tuple(sorted(shared.union(changes.moved))),
        not_compared=tuple(name for name in changes.not_compared if name not in shared),
        places=tuple(sorted({*changes.places, *places})),
        unread=tuple(sorted(set(values.unread))) if replaced else (),
        lost=values.lost if replaced else (),
    )


def _was_pruned(number: int, successor: FieldRecord, records: Mapping[int, FieldRecord]) -> bool:
    baseline = successor.former
    return number not in records and baseline is not None and (baseline.number or 0) >= number


def _recorded_changes(
    covering: Sequence[FieldRecord], records: Mapping[int, FieldRecord], *, is_rotation: bool
) -> FieldChanges:
    """Join the records of consecutive versions with the same bytes, oldest first."""
    first, last = covering[0], covering[-1]
    present = {*last.dates, *last.unread}
    added = {name for record in covering for name in record.added} & present
    replaced = set(first.replaced) if is_rotation else set()
    # A later write may have copied a former value to another field, or have removed that field.
    former_id = first.former.id if first.former else ""
    latest = max((n for n in records if records[n].has_compared(former_id)), default=None)
    moved = records[latest].moved.get(former_id, {}) if latest is not None else {}
    return FieldChanges.of(
        replaced=replaced.difference(moved),
        moved=replaced.intersection(moved),
        places={OtherPlace(name, moved[name]) for name in replaced.intersection(moved)},
        added=added,
        removed={name for record in covering for name in record.removed} - present,
        unchanged=set(last.dates) - replaced - added,
        not_compared=replaced.intersection(first.uncompared),
        maybe_added=replaced.intersection(first.maybe_added),
    )


def _changes_without_record(
    former: FormerState, values: Retirement, fields: tuple[str, ...], *, is_rotation: bool
) -> FieldChanges:
    if former == "unchanged":
        return FieldChanges(unchanged=fields)
    if former == "unused" or (is_rotation and values.of_rotation == "unused"):
        return FieldChanges(replaced=fields, not_compared=fields if fields[1:] else ())
    return FieldChanges()


def _with_freed_fields(
    outcome: VersionOutcome,
    changes: FieldChanges,
    record: FieldRecord | None,
    writes: Mapping[int, Version],
) -> VersionOutcome:
    """Return an outcome whose freed values have just the fields that this write has replaced.

    A value is named only by the last version that had it. Say that v2 only adds a field, and v3
    replaces the password. Then v1 and v2 had one password, and v1 is left out.
    """
    repeated = set()
    if record and record.replaced and outcome.former_version:
        first_written = max(map(parse_seconds, record.replaced.values()))
        earlier = (write for write in writes.values() if write.version < outcome.former_version)
        repeated = {f"v{w.version}" for w in earlier if parse_seconds(w.created) >= first_written}
    values = [value for value in outcome.freed if value.name not in repeated]
    # The changes describe one former version. Of another they tell nothing, unless the secret is a
    # single field.
    describes_all = 1 in (len(values), len(changes.replaced + changes.unchanged + changes.moved))
    freed = (
        _with_replaced_fields(v, outcome, changes, describes_all=describes_all) for v in values
    )
    return replace(outcome, freed=tuple(value for value in freed if value.fields))


def _with_first_version_named(
    outcome: VersionOutcome, since: ContentOrigin | None
) -> VersionOutcome:
    """Name version 1 if version 2 has replaced it so soon that it had not stayed up yet."""
    is_unnamed = outcome.state == "done" and not (outcome.former_version or outcome.freed)
    if is_unnamed and since and since.version - 1 == 1:
        return replace(outcome, former_version=1)
    return outcome


def _with_replaced_fields(
    value: FreedValue, outcome: VersionOutcome, changes: FieldChanges, *, describes_all: bool
) -> FreedValue:
    is_described = describes_all or (value.version and value.version == outcome.former_version)
    unused = value.fields or (changes.replaced if is_described else ())
    return replace(value, fields=tuple(name for name in changes.replaced if name in unused))


def outcomes_of_generations(source: Source, progress: Progress) -> Iterator[VersionOutcome]:
    """Yield the outcomes of the newest generation, the complete one, and those that have failed."""
    states: dict[int, OutcomeState] = {}
    if progress.condition.vault_version:
        states[progress.condition.vault_version] = unfinished_state(progress.rollout)
    states |= {version.identity.version: "failed" for version in progress.failed}
    if progress.complete:  # it cannot have failed
        number = progress.complete.identity.version
        states.pop(number, None)
        outcome = _outcome_for(source, Version(number, ""))
        yield _once_all_tasks_have_it(outcome, progress, progress.former.of_write)
    yield from (_outcome_for(source, Version(n, ""), state) for n, state in states.items())


def outcomes_of_requests(
    path: Source, document: KvDocument, progress: Progress
) -> Iterator[VersionOutcome]:
    """Yield the outcomes of the latest writes to ``rotate_on``, which request a credential.

    The bridge uses the same rule to decide when to issue a credential, so the two cannot disagree.
    """
    relevant = [v for v in (progress.current, progress.complete, *progress.failed) if v]
    for number in sorted(document.versions)[-MAX_RECENT_WRITES:]:
        request = replace(document, current=number)
        issued = [v for v in relevant if unanswered_rotation_request(path, request, v) is None]
        outcome = _outcome_for(path, Version(number, document.versions[number].created))
        if progress.complete not in issued:
            yield replace(outcome, state=_state_of_open_request(issued, progress))
            continue
        outcome = _once_all_tasks_have_it(outcome, progress, progress.former.of_write)
        # A bare "v2" would mean the version of this path.
        freed = (
            replace(value, name=value.docker_secret) if value.name == f"v{value.version}" else value
            for value in outcome.freed
        )
        yield replace(outcome, freed=tuple(freed))


def _state_of_open_request(issued: Sequence[SecretVersion], progress: Progress) -> OutcomeState:
    # A failed credential is followed by another, which may yet fulfil the same request.
    failed = [version.identity.version for version in issued if version in progress.failed]
    newest = progress.condition.vault_version or 0
    if failed and (progress.rollout == "held" or max(failed) >= newest):
        return "failed"
    if not issued and progress.rollout == "idle":
        return "requested"
    return unfinished_state(progress.rollout)


def _once_all_tasks_have_it(
    outcome: VersionOutcome, progress: Progress, former: FormerState
) -> VersionOutcome:
    """Return the outcome of a version that all tasks have, given the state of the former value."""
    values = progress.former
    outcome = replace(outcome, state=_state_by_former_value(outcome, progress, former))
    if outcome.state == "done":
        outcome = replace(outcome, former_version=values.number, freed=values.freed)
    # Without services, the version before this one was replaced before anything had tried it.
    since = progress.current.since if progress.current else None
    is_origin = since and (since.version, since.created) == (outcome.version, outcome.created)
    is_untried = not progress.condition.services and outcome.version - 1 not in (0, values.number)
    if is_origin and is_untried and values.of_rotation == "unused":
        return replace(outcome, untried=outcome.version - 1)
    return outcome


def _state_by_former_value(
    outcome: VersionOutcome, progress: Progress, former: FormerState
) -> OutcomeState:
    condition = progress.condition
    if Reason.SHARED_USER in (condition.reason, condition.cause):
        return "held"  # the password in use may not work
    if former == "in use":
        is_held = progress.rollout == "held" and condition.reason != Reason.PAUSED
        return "retirement held" if is_held else "retiring"
    if any(user.has_access for user in condition.unconfirmed_users):
        return "retirement held"
    if former == "none":
        # Its Docker secrets may be gone, as when an alias has taken the name of a hand-made one.
        return "done" if progress.former.of_rotation == "unused" and condition.services else "first"
    return "unchanged" if former == "unchanged" or _keeps_all_values(outcome.fields) else "done"


def _keeps_all_values(fields: FieldChanges | None) -> bool:
    if fields is None or fields.replaced:
        return False
    return bool(fields.moved or (fields.unchanged and not fields.removed))
