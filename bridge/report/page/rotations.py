"""Reads the last rotations of a secret from the labels of its Docker secrets."""

from __future__ import annotations

from collections.abc import Mapping, Sequence

from bridge.model.stored.history import VersionHistory
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import known_moment, moment
from bridge.model.vault.view import KvDocument, writer_of
from bridge.model.versions.identity import Identity
from bridge.model.versions.source import Source
from bridge.report.page.view import Rotation

MOST = 6
"""Most rotations that are shown of one secret."""


def rotations_of(
    mirrors: Sequence[SecretVersion], paths: Mapping[Source, object]
) -> tuple[Rotation, ...]:
    """Return the last rotations, newest first.

    Args:
        mirrors: Mirrored versions of one secret, newest first.
        paths: What Vault has at each path, as far as it was read.
    """
    pairs = zip(mirrors[:MOST], (*mirrors[1:], None), strict=False)
    return tuple(_rotation(m, older, _written_by(m.identity, paths)) for m, older in pairs)


def _rotation(mirror: SecretVersion, older: SecretVersion | None, by: str) -> Rotation:
    history = VersionHistory(mirror)
    return Rotation(
        version=mirror.identity.version,
        id=mirror.rotation,
        by=by,
        created=moment(mirror.identity.created, mirror.created),
        mirrored=mirror.created,
        begun=history.started,
        good=known_moment(mirror.good),
        ended=history.ended,
        both=history.overlap(VersionHistory(older)) if older else None,
        aside=mirror.quarantined,
    )


def _written_by(version: Identity, paths: Mapping[Source, object]) -> str:
    """Return who wrote a version of a path; empty if that is not known."""
    document = paths.get(version.source)
    found = document.versions.get(version.version) if isinstance(document, KvDocument) else None
    if found is None or found.created != version.created:
        return ""
    return writer_of(dict(found.created_by))
