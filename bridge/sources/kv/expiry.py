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
    return deletion_warning(source, document.current, version.deletion_time)


def deletion_warning(source: Source, version: int, deleted_at: float) -> str:
    """Say when Vault deletes a version, what follows, and how to keep it."""
    namespace = [f"-namespace={source.namespace}"] if source.namespace else []
    # The time stays on the version when the setting goes. Only `undelete` clears it.
    undelete = encode.shell(
        "vault",
        "kv",
        "undelete",
        *namespace,
        f"-versions={version}",
        f"{source.mount}/{source.vault_path}",
    )
    return (
        f"Vault deletes version {version} of {source} at {timestamp(deleted_at)}, because of"
        " `delete_version_after`. From then on, the bridge gives it to no further service. Unless"
        f" you rotate sooner, set `delete_version_after=0s` at {source.mount}/config and in the"
        f" path's metadata, and then run `{undelete}`"
    )
