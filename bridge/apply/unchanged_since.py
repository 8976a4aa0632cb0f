"""Finds the Vault version that introduced the content of a new version.

Say that version 4 changes the password, and version 5 changes only another field. The content of
version 5 is then unchanged since version 4, so ``wait`` can still confirm that rotation.
"""

from __future__ import annotations

from dataclasses import replace

from bridge.apply.contents import FileContents
from bridge.apply.version_reader import ReadVersion
from bridge.errors import ContentRefused, VaultError
from bridge.model.content.payload import render_files
from bridge.model.cycle.actions import CreateSecret
from bridge.model.stored.replaced import ContentOrigin
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.source import Identity


def version_that_introduced_content(
    read: ReadVersion,
    action: CreateSecret,
    data: FileContents,
    identical_id: str | None,
) -> ContentOrigin | None:
    """Return the Vault version since which a new version's content has been unchanged.

    If version 4 changes the password, and version 5 only a field that the secret does not use, the
    result for 5 is version 4. It is None for a secret's first version, and for a version that
    `resync` creates again.

    Args:
        identical_id: Id of the newest earlier Docker secret with identical bytes.
    """
    if action.preceding is None:
        return None
    preceding, first = action.preceding, action.identity
    # A rotation and a patch between two polls leave the rotation's own version unmirrored.
    for version in action.unmirrored:
        if not _vault_version_has_content(read, version, action, data):
            break
        first = version
    if identical_id == preceding.id and _is_next_version_after(first, preceding.identity):
        return _origin_of_repeated_content(preceding, action)
    rotated = identical_id is None
    return ContentOrigin(first.version, first.created, rotated, through=action.identity.version)


def _origin_of_repeated_content(preceding: SecretVersion, action: CreateSecret) -> ContentOrigin:
    """Return which version introduced a value that a new version repeats from ``preceding``.

    Say that version 4 introduced the value, and version 5 repeats it. The result for version 6 is
    then version 4 too. If the rotation to that value is still unfinished, version 6 becomes part of
    that rotation, and the result's ``through`` is 6.
    """
    since = preceding.since or ContentOrigin(preceding.identity.version, preceding.identity.created)
    through = since.through or since.version
    # The order of events decides, since Vault's clock and the bridge's may differ.
    if through == preceding.identity.version and action.is_rotation_open:
        through = action.identity.version
    return replace(since, through=through)


def _is_next_version_after(version: Identity, other: Identity) -> bool:
    same_life = (version.source, version.path_created) == (other.source, other.path_created)
    return same_life and version.version == other.version + 1


def _vault_version_has_content(
    read: ReadVersion, version: Identity, action: CreateSecret, data: FileContents
) -> bool:
    try:
        fields = read(version)
        files = render_files(fields, action.content) if fields else {}
    except (VaultError, ContentRefused):
        return False  # this must never hold up a rotation
    return bool(files) and all(files[file].reveal() == data[file].reveal() for file in data)
