"""Quarantine a version that was written to Vault before a rollback, but is mirrored after it.

Say that somebody writes a wrong version 3, and rolls back to version 2 before the bridge has seen
the write. Version 3 must not be rolled out afterwards. So the rollback request is stored in a label
of `db_v2`, and `db_v3` is created with its quarantine already set. No crash of the bridge can then
leave `db_v3` usable.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.documents import Document, KvDocument, Unreadable
from bridge.model.versions.labels import OPERATOR_REQUEST
from bridge.model.versions.source import Identity


def rollback_reason(request: OperatorRequest) -> str:
    """Return the reason to record in the quarantines that an operator's rollback sets."""
    return "an operator rolled back" + (f": {request.why}" if request.why else "")


def rollback_requested_after_write(
    write: Identity, versions: Sequence[SecretVersion], pending: OperatorRequest | None = None
) -> OperatorRequest | None:
    """Return the operator's rollback that rules out a Vault version which is not mirrored yet.

    A rollback rules out the versions that were written to Vault before it, even if the bridge had
    not seen them. The result is None if there is no such rollback, or if a `resume` is pending. It
    is also None if the version is already mirrored, since its own labels then decide.
    """
    if any(version.identity == write for version in versions):
        return None
    if pending and pending.refused:
        pending = None
    if pending and any(request.do == RequestCommand.RESUME for request in (pending, *pending.then)):
        return None  # that `resume` would not see the new quarantine
    for rollback in (pending, *(version.rollback for version in versions)):
        if rollback and rollback.sets_aside_unmirrored_version(write):
            return rollback
    return None


def quarantine_labels(rollback: OperatorRequest) -> dict[str, str]:
    """Return the quarantine labels for a version written before a rollback, but mirrored after."""
    mark = Quarantine(QuarantineCause.OPERATOR, rollback.at, rollback_reason(rollback))
    return {quarantine_label_name(): mark.write(), OPERATOR_REQUEST: rollback.without_queue.write()}


def unmirrored_vault_versions(
    document: Document | Unreadable | None, versions: Sequence[SecretVersion]
) -> list[Identity]:
    """Return the versions in Vault that are newer than the newest mirrored version, newest first.

    `rollback` uses them to find the version to leave. Deleted versions are included: whoever
    deletes a wrong value and then rolls back wants to leave that value. Versions that an earlier
    rollback has ruled out are not included, so that a second rollback goes further back.
    """
    if not (isinstance(document, KvDocument) and versions):
        return []
    newest = next((v for v in versions if not v.outlived), versions[0]).identity
    writes = []
    for number, metadata in sorted(document.versions.items(), reverse=True):
        write = Identity(newest.source, document.path_created, number, metadata.created)
        if _is_later_write(write, newest) and not rollback_requested_after_write(write, versions):
            writes.append(write)
    return writes


def _is_later_write(write: Identity, other: Identity) -> bool:
    # After a restore of Vault, a later write may have a lower number.
    return write.order > other.order or parse_nanoseconds(write.created) > parse_nanoseconds(
        other.created
    )


def rollback_with_corrected_target(
    request: OperatorRequest, versions: Sequence[SecretVersion], missed: Sequence[Identity]
) -> OperatorRequest | None:
    """Correct a rollback request whose command did not know Vault's newest version.

    Say that v3 is written but not mirrored. The command takes v2 for the version to leave, and
    chooses v1. The corrected request returns to v2. That happens if the command ran without Vault
    while no bridge was running, as before `sync`.

    The result is None if the request needs no correction.

    Args:
        missed: Vault's versions that are not mirrored yet, including those that never will be
            because a newer version exists.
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
