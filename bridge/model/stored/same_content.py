"""Finds the versions of a secret that have the same bytes, or the same value."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace

from bridge.model.stored.secret_version import SecretVersion


def version_ids_with_same_value(newest: SecretVersion, older: Sequence[SecretVersion]) -> set[str]:
    """Return the ids of the versions with the newest version's value, ignoring a final newline.

    The value of these versions is still current, so it must not be revoked. A program may still
    treat the newline as a difference. So use ``version_ids_with_same_bytes`` to ask whether a
    service works the same on two versions.
    """
    same = version_ids_with_same_bytes(newest, older)
    versions = (newest, *older)
    if not any(version.alike for version in versions):
        return same
    pending = [version for version in versions if version.id in same]
    while pending:
        version = pending.pop()
        for other in versions:
            if other.id not in same and has_same_value(version, other):
                same.add(other.id)
                pending.append(other)
    return same


def has_same_value(one: SecretVersion, other: SecretVersion) -> bool:
    """Return whether two versions' labels record equal values, ignoring a final newline."""
    for version, named in ((one, other), (other, one)):
        is_alike = all(file.id in version.alike for file in named.files.values())
        if version.same == named.id or (is_alike and named.files.keys() == version.files.keys()):
            return True
    return False


def version_ids_with_same_bytes(newest: SecretVersion, older: Sequence[SecretVersion]) -> set[str]:
    """Return the ids of the versions with exactly the newest version's bytes.

    Such versions arise when another field of the Vault path is written. Each one's label ``same``
    names a version with equal bytes: an earlier version or, for an adopted Docker secret, the
    version from Vault.
    """
    same = {newest.id, newest.same}
    for version in older:
        is_named = version.id in same or (version.same and version.same in same)
        if is_named or _lists_all_files_as_unchanged(newest, version):
            same |= {version.id, version.same}
    return same - {""}


def _lists_all_files_as_unchanged(newest: SecretVersion, version: SecretVersion) -> bool:
    """Return whether the label ``unchanged`` of ``newest`` names every file of ``version``."""
    if not newest.unchanged:
        return False  # the usual case, which needs no list of files
    files = version.files
    all_unchanged = all(file.id in newest.unchanged for file in files.values())
    return all_unchanged and files.keys() == newest.files.keys()


def versions_with_other_bytes(
    newest: SecretVersion, older: Sequence[SecretVersion]
) -> list[SecretVersion]:
    """Return the older versions whose bytes differ from the newest version's.

    Equal content is recognised even if the versions in between were pruned.
    """
    same = version_ids_with_same_bytes(newest, older)
    return [
        v for v in older if v.id not in same and not _is_value_unchanged_since_version(v, newest)
    ]


def _is_value_unchanged_since_version(version: SecretVersion, newest: SecretVersion) -> bool:
    """Return whether the label ``since`` of ``newest`` shows that ``version`` has its value."""
    if newest.since is None or version.shape != newest.shape:
        return False
    first = replace(newest.identity, version=newest.since.version, created=newest.since.created)
    return version.identity.source == first.source and version.identity.order >= first.order
