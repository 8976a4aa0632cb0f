"""Parses the metadata of a KV v2 path, and warns if that schedules a deletion."""

from collections.abc import Mapping
from sys import intern
from typing import Any

from bridge import encode
from bridge.model.text.times import NANO, parse_nanoseconds, timestamp
from bridge.model.versions.documents import Document, KvDocument, KvVersion
from bridge.model.versions.labels import PREFIX
from bridge.model.versions.source import Source
from bridge.sources.validation import as_mapping


def parse_kv_metadata(raw: Mapping[str, Any]) -> KvDocument:
    """Parse Vault's metadata document; unknown fields are ignored.

    Raises:
        ValueError: A timestamp is invalid. Checking here keeps the error out of later decisions.
    """
    current, custom = str(raw["current_version"]), as_mapping(raw.get("custom_metadata"))
    author = custom.get("created_by")
    declared = (("declared", author),) if isinstance(author, str) else ()
    versions = {
        int(number): KvVersion(
            intern(version["created_time"]),  # labels and other paths repeat this string
            parse_nanoseconds(version["deletion_time"]) / NANO
            if version.get("deletion_time")
            else None,
            bool(version.get("destroyed")),
            _parse_created_by(version) + (declared if str(number) == current else ()),
        )
        for number, version in (raw.get("versions") or {}).items()
    }
    for created in (raw["created_time"], *(version.created for version in versions.values())):
        parse_nanoseconds(created)
    of_bridges = sorted((key, str(text)) for key, text in custom.items() if key.startswith(PREFIX))
    return KvDocument(intern(raw["created_time"]), int(current), versions, tuple(of_bridges))


def _parse_created_by(version: Mapping[str, Any]) -> tuple[tuple[str, str], ...]:
    """Return who wrote a version, if Vault reports it."""
    pairs = as_mapping(version.get("created_by")).items()
    return tuple(sorted((str(key), text) for key, text in pairs if isinstance(text, str) and text))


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
