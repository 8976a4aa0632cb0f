"""Quarantine a version that an operator's rollback covers, but that is mirrored after it.

Say that somebody writes a wrong version 3, and rolls back to version 2 before the bridge has seen
the write. Version 3 must not be rolled out afterwards. So the rollback request is stored in a label
of `db_v2`, and `db_v3` is created with its quarantine already set. No crash of the bridge can then
leave `db_v3` usable.

A later write that changes only other fields of the path is covered too, even if the secret reads
them: it repeats the values that the operator has rolled back from. A write that replaces one of
those values corrects the write that brought it. The rollback ends once each write that it has
undone is corrected.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from bridge.decide.versions.rollback_targets import requested_rollback_target
from bridge.model.cycle.actions import ContinuedRollback
from bridge.model.stored.history import is_quarantine_from_adoption
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.stored.same_content import versions_with_other_bytes
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_nanoseconds, parse_seconds
from bridge.model.versions.documents import Document, KvDocument, Unreadable
from bridge.model.versions.labels import OPERATOR_REQUEST
from bridge.model.versions.source import Identity


def rollback_reason(request: OperatorRequest) -> str:
    """Return the reason to record in the quarantines that an operator's rollback sets."""
    return "an operator rolled back" + (f": {request.why}" if request.why else "")


def rollback_requested_after_write(
    write: Identity, versions: Sequence[SecretVersion], pending: OperatorRequest | None = None
) -> OperatorRequest | None:
    """Return the rollback that an operator requested after an unmirrored version was written.

    A rollback quarantines the newer versions that were in Vault at the time, even if the bridge had
    not seen them yet. The result is None in three cases:

    - There is no such rollback.
    - A `resume` is pending, which undoes the rollback.
    - The version is already mirrored, so its own labels say whether it is quarantined.

    Args:
        write: The version in Vault.
    """
    if any(version.identity == write for version in versions):
        return None
    if pending and pending.refused:
        pending = None
    if _will_resume(pending):
        return None
    for rollback in (pending, *(version.rollback for version in versions)):
        if rollback and rollback.sets_aside_unmirrored_version(write):
            return rollback
    return None


def _will_resume(pending: OperatorRequest | None) -> bool:
    """Return whether a `resume` is pending. It would not see the quarantine of a new version."""
    requests = (pending, *pending.then) if pending else ()
    return any(request.do == RequestCommand.RESUME for request in requests)


def continued_rollback(
    versions: Sequence[SecretVersion], pending: OperatorRequest | None
) -> ContinuedRollback:
    """Return the quarantines that the next version gets unless it corrects the newest one.

    These are the quarantines of `rollback` and of `docker service rollback`.
    """
    if not versions or _will_resume(pending):
        return ContinuedRollback()
    newest, *older = versions
    others = versions_with_other_bytes(newest, older)
    labels: dict[str, str] = {}
    writes: tuple[dict[str, str], ...] = ()
    if pending and pending.do == RequestCommand.ROLLBACK and not pending.refused:
        # This very cycle writes its quarantines.
        if (kept := requested_rollback_target(versions, pending)) in others:
            labels = quarantine_labels_for_rollback(pending)
            writes = _writes_rolled_back(newest, kept, pending.at)
        return ContinuedRollback(labels, writes)
    for service_id, mark in newest.quarantines.items():
        if mark.by != QuarantineCause.OPERATOR or is_quarantine_from_adoption(mark, versions):
            continue
        # Swarm's rollback also takes the unchanged fields of an update, and rejects no value there.
        kept = next((v for v in older if not v.is_quarantined_for(service_id)), None)
        if kept is None or kept in others:
            labels[quarantine_label_name(service_id)] = mark.write()
            writes += _writes_rolled_back(newest, kept, mark.at)
    return ContinuedRollback(labels, writes)


def with_failures_of(
    newest: SecretVersion, continued: ContinuedRollback, readable: Mapping[int, Identity]
) -> ContinuedRollback:
    """Add the failures that the next version gets if it has the same bytes as the newest one.

    Args:
        readable: The versions that Vault has, by number.
    """
    failed = {
        service_id: newest.quarantines[service_id] for service_id in newest.failed_service_ids
    }
    first = newest.since.version if newest.since else newest.identity.version
    numbers = (first - 1, first, newest.identity.version)
    return replace(
        continued,
        failures={quarantine_label_name(id_): mark.write() for id_, mark in failed.items()},
        failed_writes=tuple(filter(None, map(readable.get, numbers))) if failed else (),
    )


def _writes_rolled_back(
    newest: SecretVersion, kept: SecretVersion | None, at: str
) -> tuple[dict[str, str], ...]:
    """Return the dates of the values that a rollback to ``kept`` has left, by write and field.

    A value that was written after the rollback, at the time ``at``, is not among them. The oldest
    always is, since Vault's clock may be ahead.
    """
    if not (kept and newest.fields):
        return ()
    new = {
        name: date
        for name, date in newest.fields.dates.items()
        if parse_seconds(date) > parse_seconds(kept.identity.created)
        or (kept.fields and date != kept.fields.dates.get(name))
    }
    # ``at`` is rounded down to a second.
    last = max(parse_seconds(at) + 1, min(map(parse_seconds, new.values()), default=0.0))
    left = {name: date for name, date in new.items() if parse_seconds(date) <= last}
    return _by_write(left, parse_nanoseconds(kept.identity.created))


def _by_write(left: Mapping[str, str], after: int) -> tuple[dict[str, str], ...]:
    """Group fields by date. An older value, such as a user name that returned, is in each group."""
    times = {date for date in left.values() if parse_nanoseconds(date) > after}
    returned = {name: date for name, date in left.items() if date not in times}
    writes = [returned | {f: at for f in left if left[f] == at} for at in sorted(times)]
    return tuple(filter(None, writes or [returned]))


def quarantine_labels_for_rollback(rollback: OperatorRequest) -> dict[str, str]:
    """Return the labels that quarantine a version which is mirrored after an operator's rollback.

    The version was already in Vault when the operator rolled back, so it must not be rolled out.
    """
    mark = Quarantine(QuarantineCause.OPERATOR, rollback.at, rollback_reason(rollback))
    return {quarantine_label_name(): mark.write(), OPERATOR_REQUEST: rollback.without_queue.write()}


def unmirrored_vault_versions(
    document: Document | Unreadable | None, versions: Sequence[SecretVersion]
) -> list[Identity]:
    """Return the versions in Vault that are newer than the newest mirrored version, newest first.

    `rollback` needs them to know which version the operator is rolling back from.

    Deleted versions are included: an operator may delete a wrong value, and then roll back from it.
    Versions that an earlier rollback already covers are left out, so that a second rollback goes
    further back.
    """
    if not (isinstance(document, KvDocument) and versions):
        return []
    if document.repeats(versions[0].id):
        return []  # a field of `files: all` gets no version for them
    newest = next((v for v in versions if not v.is_lost_in_restore), versions[0]).identity
    writes = []
    for number, metadata in sorted(document.versions.items(), reverse=True):
        write = Identity(newest.source, document.path_created, number, metadata.created)
        # After a restore of Vault, a later write may have a lower number.
        is_later = write.order > newest.order or (
            parse_nanoseconds(write.created) > parse_nanoseconds(newest.created)
        )
        if is_later and not rollback_requested_after_write(write, versions):
            writes.append(write)
    return writes


def rollback_with_corrected_target(
    request: OperatorRequest, versions: Sequence[SecretVersion], missed: Sequence[Identity]
) -> OperatorRequest | None:
    """Return a rollback request with a newer target, if the command missed a version in Vault.

    Say that v3 is in Vault, but is not mirrored. The command assumes that the operator wants to get
    away from v2, and chooses v1. The corrected request rolls back from v3 to v2 instead.

    This happens if the command could not read Vault and no bridge was running, for example before a
    `sync`. The result is None if the request needs no correction.

    Args:
        missed: The versions in Vault that are not mirrored. This includes versions that the bridge
            will skip because a newer one exists.
    """
    by_name = {version.docker_name: version for version in versions}
    newest_known = by_name.get(request.newest_known or "")
    target = by_name.get(request.target_if_newer or "")
    if newest_known is None or target is None:
        return None
    writes = [version.identity for version in versions if version.order > newest_known.order]
    writes += missed
    if not any(
        write != newest_known.identity and request.sets_aside_unmirrored_version(write)
        for write in writes
    ):
        return None
    return replace(
        request,
        to=target.identity.version,
        secret=target.docker_name,
        newest_known=None,
        target_if_newer=None,
        read_from="",
    )
