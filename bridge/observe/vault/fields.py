"""Finds which fields a path with ``files: all`` has, and which of them a write has changed.

Vault's metadata names no fields, so the values are read: those of each new version, of the
mirrored ones, and of those in between. Their digests stay in memory. So each version is read once
for this, and a field whose bytes stay costs no write to the swarm.

If a mirrored version cannot be read any more, its field counts as changed. It is then mirrored
again, which restarts no service.
"""

from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from itertools import pairwise

from bridge.errors import VaultError, VaultRefused
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import UNNAMED_FIELD, KvDocument, PathFields, Unreadable
from bridge.model.versions.source import Identity, Source
from bridge.observe.vault.read import unreadable_for
from bridge.servers.vault import Vault
from bridge.sources.kinds import kind_of
from bridge.sources.kv.digests import ValueDigests

READ_SECONDS = 1.0
"""Seconds for which one cycle reads values. The other paths follow in the next."""

RETRY_SECONDS = 5.0
"""Seconds after which a failed read is repeated."""


@dataclass(kw_only=True, slots=True)
class _Path:
    """What is known of one path.

    Attributes:
        write: The version that ``result`` is about.
        described: The latest metadata, and the same with ``result``.
    """

    write: Identity | None = None
    result: PathFields | Unreadable | None = None
    retry_at: float = 0.0
    described: tuple[KvDocument, KvDocument] | None = None


class FieldReader:
    """Adds their fields to the metadata of some paths.

    Args:
        clock: Seconds since the epoch.

    Attributes:
        next_read_at: When a further read is due.
    """

    def __init__(
        self, vault: Vault, desired: Desired, digests: ValueDigests, clock: Callable[[], float]
    ) -> None:
        self._vault = vault
        self._instance = desired.instance
        self._finds_repeats = desired.rollout.skips_unchanged
        self._clock = clock
        self._digests = digests
        self._paths: dict[Source, _Path] = {}
        self.next_read_at = float("inf")

    def read(
        self,
        desired: Iterable[DesiredSecret],
        view: VaultView,
        swarm: SwarmView,
        seconds: float = READ_SECONDS,
    ) -> None:
        """Read the new versions of the paths of ``files: all``, first those that services have."""
        names = dict.fromkeys(s.source for s in desired if s.field_of or s.content.every_field)
        self._paths = {source: self._paths.get(source) or _Path() for source in names}
        self.next_read_at, deadline = float("inf"), self._clock() + seconds
        due = {
            source: document
            for source in names
            if isinstance(document := view.result_for(source), KvDocument)
            and self._is_due(source, document)
        }
        for source, newest in self._newest_versions(due, swarm).items() if due else ():
            if self._clock() >= deadline:
                self.next_read_at = 0.0
                return
            self._read_path(source, source.versions(due[source], self._clock()), newest)

    def _newest_versions(
        self, sources: Iterable[Source], swarm: SwarmView
    ) -> dict[Source, list[SecretVersion]]:
        """Return each field's newest version by path, first for the paths that services have."""
        newest: dict[Source, list[SecretVersion]] = {source: [] for source in sources}
        used = set()
        for version in swarm.versions:
            source = version.identity.source
            if version.field_of and version.instance == self._instance and source in newest:
                if version.id in swarm.services_by_secret:
                    used.add(source)
                if version is swarm.versions_of(version.instance, version.secret)[0]:
                    newest[source].append(version)
        return dict(sorted(newest.items(), key=lambda item: item[0] not in used))

    def _is_due(self, source: Source, document: KvDocument) -> bool:
        path = self._paths[source]
        if path.described and path.described[0] is document:
            return False
        current = source.current(document, self._clock())[1]
        if not isinstance(current, Identity):
            return False
        if current == path.write and isinstance(path.result, Unreadable):
            self.next_read_at = min(self.next_read_at, path.retry_at)
            return path.retry_at <= self._clock()
        return current != path.write

    def _read_path(
        self, source: Source, readable: Sequence[Identity], newest: Sequence[SecretVersion]
    ) -> None:
        """Compare the current version, which is the first of ``readable``, with the earlier ones.

        Args:
            newest: The newest mirrored version of each field.
        """
        path, current = self._paths[source], readable[0]
        path.write, path.described = current, None
        try:
            path.result = self._compare(readable, newest)
        except VaultError as error:
            path.result, path.retry_at = unreadable_for(error), self._clock() + RETRY_SECONDS
            self.next_read_at = min(self.next_read_at, path.retry_at)

    def _compare(self, readable: Sequence[Identity], newest: Sequence[SecretVersion]) -> PathFields:
        present = self._digests_of(readable[0]) or {}
        self._read_earlier(filter({version.identity for version in newest}.__contains__, readable))
        repeated = frozenset(
            version.id
            for version in newest
            if (version.field_name, self._digest_in(version)) in present.items()
        )
        # Which write has changed a field decides what must move together with it.
        since = min((v.identity for v in newest if v.id not in repeated), default=readable[0])
        self._read_earlier(w for w in readable if w > since or (newest and w in readable[:2]))
        mirrored = {version.field_name for version in newest}
        return PathFields(
            names=tuple(sorted(_shown_names(present, present, mirrored))),
            repeated=repeated if self._finds_repeats else frozenset(),
            changed=dict(self._changes(readable, mirrored)),
        )

    def _read_earlier(self, writes: Iterable[Identity]) -> None:
        for write in writes:
            with suppress(VaultRefused):  # it was deleted since it was listed
                self._digests_of(write)

    def _digest_in(self, version: SecretVersion) -> bytes | None:
        return (self._digests.exact(version.identity) or {}).get(version.field_name)

    def _changes(
        self, readable: Sequence[Identity], mirrored: Container[str]
    ) -> Iterator[tuple[int, frozenset[str]]]:
        """Yield the number and the changed fields of each write whose predecessor is known too."""
        for write, earlier in pairwise(readable):
            after, before = self._digests.exact(write), self._digests.exact(earlier)
            if after is not None and before is not None and write.version == earlier.version + 1:
                differing = (name for name, _ in after.items() ^ before.items())
                yield write.version, _shown_names(differing, {**before, **after}, mirrored)

    def _digests_of(self, write: Identity) -> Mapping[str, bytes] | None:
        if self._digests.exact(write) is None:
            values = kind_of(write.source).read_version(self._vault, write)
            if values is not None:
                self._digests.record(write, values)
        return self._digests.exact(write)

    def described(self, view: VaultView) -> VaultView:
        """Return the view with the fields that were read. Safe in any thread."""
        if not self._paths:
            return view
        paths, last_read = dict(view.paths), {}
        for source, path in self._paths.items():
            if isinstance(document := paths.get(source), KvDocument):
                paths[source] = _with_fields(source, document, path, self._clock())
            elif path.described:
                last_read[source] = path.described[1]
        return replace(view, paths=paths, last_read=last_read)


def _shown_names(
    names: Iterable[str], digests: Mapping[str, bytes], mirrored: Container[str]
) -> frozenset[str]:
    return frozenset(name if digests[name] or name in mirrored else UNNAMED_FIELD for name in names)


def _with_fields(
    source: Source, document: KvDocument, path: _Path, now: float
) -> KvDocument | Unreadable:
    described, write, result = path.described, path.write, path.result
    if described and described[0] is document:
        return described[1]
    if result is None or source.current(document, now)[1] != write:
        return document
    if isinstance(result, Unreadable):
        return result
    path.described = described = document, replace(document, fields=result)
    return described[1]
