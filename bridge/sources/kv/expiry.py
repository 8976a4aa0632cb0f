"""Warns that Vault will delete a current version by itself (``delete_version_after``)."""

from __future__ import annotations

from bridge import encode
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import Document, KvDocument
from bridge.model.versions.source import Source


def warning_if_deletion_is_scheduled(source: Source, document: Document, now: float) -> str | None:
    """Return the warning for a path's current version; None if Vault will not delete it."""
    if not isinstance(document, KvDocument):
        return None
    version = document.versions.get(document.current)
    if version is None or version.deletion_time is None or version.deletion_time <= now:
        return None
    namespace = [f"-namespace={source.namespace}"] if source.namespace else []
    # The time stays on the version when the setting goes. Only `undelete` clears it.
    undelete = encode.shell(
        "vault",
        "kv",
        "undelete",
        *namespace,
        f"-versions={document.current}",
        f"{source.mount}/{source.vault_path}",
    )
    return (
        f"Vault deletes version {document.current} of {source} at"
        f" {timestamp(version.deletion_time)}, because of `delete_version_after`. From then on, the"
        " bridge gives it to no further service. Unless you rotate sooner, set"
        f" `delete_version_after=0s` at {source.mount}/config and in the path's metadata, and then"
        f" run `{undelete}`"
    )
