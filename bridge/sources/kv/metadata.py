"""Parses the metadata of a KV v2 path."""

from __future__ import annotations

from collections.abc import Mapping
from sys import intern
from typing import Any

from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.documents import KvDocument, KvVersion
from bridge.model.versions.labels import PREFIX
from bridge.sources.validation import as_mapping

_NANO = 1_000_000_000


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
            parse_nanoseconds(version["deletion_time"]) / _NANO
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
