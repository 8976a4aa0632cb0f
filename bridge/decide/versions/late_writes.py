"""Keep out a version that was written before a rollback, and is mirrored after it.

The rollback leaves its request on its target. Such a version's Docker secret is then created with
its quarantine, so no crash can leave it usable.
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
    """Return the reason in the quarantines of a rollback."""
    return "an operator rolled back" + (f": {request.why}" if request.why else "")


def rollback_excluding_write(
    write: Identity, versions: Sequence[SecretVersion], pending: OperatorRequest | None = None
) -> OperatorRequest | None:
    """Return the rollback that followed a write, unless that is mirrored and has its own marks."""
    if any(version.identity == write for version in versions):
        return None
    if pending and pending.refused:
        pending = None
    if pending and any(request.do == RequestCommand.RESUME for request in (pending, *pending.then)):
        return None  # that `resume` would not see the new quarantine
    for rollback in (pending, *(version.rollback for version in versions)):
        if rollback and rollback.excludes_earlier_write(write):
            return rollback
    return None


def quarantine_labels(rollback: OperatorRequest) -> dict[str, str]:
    """Return the labels with which a version that is kept out is created."""
    mark = Quarantine(QuarantineCause.OPERATOR, rollback.at, rollback_reason(rollback))
    return {quarantine_label_name(): mark.write(), OPERATOR_REQUEST: rollback.without_queue.write()}


def unmirrored_writes(
    document: Document | Unreadable | None, versions: Sequence[SecretVersion]
) -> list[Identity]:
    """Return Vault's versions after the newest mirrored one, newest first.

    Deleted ones count: whoever deletes a wrong value and then rolls back means that value. Those
    that an earlier rollback keeps out do not, so that a second rollback goes further back.
    """
    if not (isinstance(document, KvDocument) and versions):
        return []
    newest = next((v for v in versions if not v.outlived), versions[0]).identity
    writes = []
    for number, metadata in sorted(document.versions.items(), reverse=True):
        write = Identity(newest.source, document.path_created, number, metadata.created)
        if _is_later_write(write, newest) and not rollback_excluding_write(write, versions):
            writes.append(write)
    return writes


def _is_later_write(write: Identity, other: Identity) -> bool:
    # After a restore of Vault, a later write may have a lower number.
    return write.order > other.order or parse_nanoseconds(write.created) > parse_nanoseconds(
        other.created
    )


def retargeted_rollback(
    request: OperatorRequest, versions: Sequence[SecretVersion], missed: Sequence[Identity]
) -> OperatorRequest | None:
    """Return a rollback with another target, if its command missed a write; else None.

    That happens if the command ran while no bridge did, as before `sync`.

    Args:
        missed: The writes that are about to be mirrored, or are superseded by one that is.
    """
    by_name = {version.docker_name: version for version in versions}
    newest_known = by_name.get(request.newest_known or "")
    target = by_name.get(request.target_if_newer or "")
    if newest_known is None or target is None:
        return None
    writes = [version.identity for version in versions if version.order > newest_known.order]
    writes += missed
    if not any(
        write != newest_known.identity and request.excludes_earlier_write(write) for write in writes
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
