"""Reads the last rotations of a secret from the labels of its Docker secrets."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import pairwise

from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import known_moment, moment
from bridge.model.vault.view import KvDocument, writer_of
from bridge.model.versions.identity import Identity
from bridge.model.versions.source import Source
from bridge.report.page.view import Rotation, Span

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
    shown = mirrors[: MOST + 1]
    both = {newer.id: _both(older, newer) for newer, older in pairwise(shown)}
    return tuple(
        _rotation(mirror, both.get(mirror.id), _written_by(mirror.identity, paths))
        for mirror in shown[:MOST]
    )


def _written_by(version: Identity, paths: Mapping[Source, object]) -> str:
    """Return who wrote a version of a path; empty if that is not known."""
    document = paths.get(version.source)
    found = document.versions.get(version.version) if isinstance(document, KvDocument) else None
    if found is None or found.created != version.created:
        return ""
    return writer_of(dict(found.created_by))


def _rotation(mirror: SecretVersion, both: Span | None, by: str) -> Rotation:
    begun = _begun(mirror)
    return Rotation(
        version=mirror.identity.version,
        id=mirror.rotation,
        by=by,
        created=moment(mirror.identity.created, mirror.created),
        mirrored=mirror.created,
        begun=begun,
        good=known_moment(mirror.good),
        ended=_ended(mirror),
        both=both,
        aside=bool(mirror.asides),
    )


def _begun(mirror: SecretVersion) -> float | None:
    """Return when the first service was rolled to a version, as far as records exist."""
    times = [at for record in mirror.records.values() if (at := known_moment(record.at))]
    return min(times, default=None)


def _ended(mirror: SecretVersion) -> float | None:
    """Return when a version's credential ended, or else when nothing used it any more.

    A credential counts as valid until its lease was seen to have ended, even if nothing uses it.
    """
    if mirror.leased:
        return known_moment(mirror.leased.ended)
    return known_moment(mirror.unused)


def _both(older: SecretVersion, newer: SecretVersion) -> Span | None:
    """Return when both of two versions were valid; without a lease, when both were in use.

    1. Leased credentials are both valid from the time when Vault created the newer one until the
       older one ends.
    2. For other values the bridge does not know what else accepts them. It knows when services were
       rolled to the newer one, and when that ended: nothing had the older one any more, every
       service was well on the newer one, or the newer one was set aside.
    """
    if newer.leased:
        since: float | None = moment(newer.identity.created, newer.created)
        ends = [_ended(older), _ended(newer)]
    else:
        since = _begun(newer)
        ends = [_ended(older), known_moment(newer.good), _set_aside(newer)]
    until = min((end for end in ends if end), default=None)
    if since is None or (until is not None and until <= since):
        return None
    return Span(since, until)


def _set_aside(mirror: SecretVersion) -> float | None:
    """Return when a version was set aside, so that services left it again."""
    times = [at for mark in mirror.asides.values() if (at := known_moment(mark.at))]
    return max(times, default=None)
