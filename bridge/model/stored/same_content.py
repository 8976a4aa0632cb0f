"""Finds the versions of a secret that have the same bytes."""

from __future__ import annotations

from collections.abc import Sequence

from bridge.model.stored.secret_version import SecretVersion


def same_content(newest: SecretVersion, older: Sequence[SecretVersion]) -> set[str]:
    """Return the ids of the versions with the newest one's bytes, as after patching another field.

    Each names another with the same bytes: an earlier one, or if it was adopted, Vault's version.
    """
    same = {newest.id, newest.same}
    for version in older:
        all_files_kept = version.files.keys() == newest.files.keys() and all(
            file.id in newest.unchanged for file in version.files.values()
        )
        if all_files_kept or version.id in same or (version.same and version.same in same):
            same |= {version.id, version.same}
    return same - {""}
