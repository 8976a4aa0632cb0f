"""Finds the new values of other fields that a version contains, so that their holds reach it.

Say that one patch changes `POSTGRES_PASSWORD` and the `DATABASE_URL` with it. The record of the
URL's version then names the password's field, and whatever holds that value holds the URL too. If
the password has a precheck, the URL is not even mirrored before the password is.

Another path counts while its latest write is unfinished. A copy that is written before the value
itself is known to nobody as a copy, and goes out.
"""

from collections.abc import Collection, Iterator, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import cached_property

from bridge.apply.version_reader import ReadVersion
from bridge.errors import VaultError
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.content.payload import leaves_used
from bridge.model.cycle.actions import CreateSecret
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.content_dates import FieldRecord
from bridge.model.stored.refusals import ContentVerdict, RefusedValue
from bridge.model.swarm.view import group_by_key
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.labels import write_identity
from bridge.model.versions.source import Identity, Source
from bridge.sources.kv.digests import Digests, FieldDigest, ValueDigests
from bridge.sources.kv.value_index import ValueIndex

_MAX_FIELDS = 10
"""The fields of one write that a record names for one field. Hundreds may have the same value."""

Contained = Mapping[str, Mapping[Identity, set[str]]]
"""For each field that a secret reads, the fields whose values lie in it, by their write."""


class NewValues:
    """The unfinished writes in one cycle's read of the servers."""

    def __init__(self, desired: Desired, world: World, digests: ValueDigests) -> None:
        self._desired = desired
        self._swarm, self._vault = world.swarm, world.vault
        self._digests = digests
        self._index = ValueIndex[tuple[Identity, str]]()
        self._indexed: set[Identity] = set()
        self._waiting: set[str] = set()

    def contained_in(self, action: CreateSecret, read: ReadVersion) -> Contained:
        """Return the values in a version that is being mirrored; none for a secret's first."""
        own = self._digests.known(action.identity)
        if own is None or not action.earlier_content.versions:
            return {}
        if not self._indexed:
            for secret in self._desired.secrets:
                self._index_unfinished_writes(secret, read)
            for verdict in self._swarm.verdicts.values():
                self._index_refused_write(verdict, read)
        self._add(action.identity)
        contained: dict[str, dict[Identity, set[str]]] = {}
        for name in sorted(leaves_used(action.content, own)):
            contained[name] = {action.identity: {name}}
            for (write, field), value in self._index.within(own[name]):
                if _counts(value, own[name], is_same_path=write == action.identity):
                    contained[name].setdefault(write, set()).add(field)
        return contained

    def outcome_if_held(
        self, action: CreateSecret, contained: Contained, read: ReadVersion
    ) -> Outcome | None:
        """Return the action's outcome if another secret's precheck has yet to pass a value in it.

        Two secrets may each contain the value that the other's precheck tries. The second of them
        then goes ahead with its own try, or neither would ever be mirrored.
        """
        own = action.prechecks.prechecks if action.prechecks else ()
        awaited = None
        for secret, write in self._untried_among(action, contained, read):
            verdict = self._swarm.verdicts.get(secret.name)
            if secret.name != action.secret and action.secret in self._awaited_by(secret.name):
                continue
            if (verdict and verdict.identity == write) or write != self._current_write(
                secret.source
            ):
                newest = self._swarm.versions_of(self._desired.instance, secret.name)[0]
                value, shape = RefusedValue(secret.name, write, newest.id), action.content.shape
                refusal = ContentVerdict(
                    action.identity, shape, Reason.PRECHECK_FAILED, value.message, follows=value
                )
                return Outcome(action, Result.REFUSED, value.message, refusal)
            if not (own and secret.name in self._waiting):
                awaited = secret.name
        if awaited is None:
            return None
        self._waiting.add(action.secret)
        message = f"it contains a value that the precheck of {awaited} is trying"
        return Outcome(action, Result.MOVED, message, reason=Reason.VERIFYING)

    def _awaited_by(self, name: str) -> set[str]:
        """Return the secrets for which one is held, directly or through others."""
        awaited: set[str] = set()
        while (verdict := self._swarm.verdicts.get(name)) and verdict.follows:
            if (name := verdict.follows.secret) in awaited:
                break
            awaited.add(name)
        return awaited

    def _untried_among(
        self, action: CreateSecret, contained: Contained, read: ReadVersion
    ) -> Iterator[tuple[DesiredSecret, Identity]]:
        """Yield each secret with a write whose prechecked value it has not mirrored.

        The action's own secret counts if this write has corrected that field, but not its copy.
        """
        own = action.prechecks.prechecks if action.prechecks else ()
        values = {(w, f) for by_write in contained.values() for w in by_write for f in by_write[w]}
        for write, field in sorted(values):
            for secret in self._prechecked.get(write.source, ()):
                # An equal precheck of the same write shares its tries, and gives its own verdict.
                checks = (p for p in secret.prechecks if write != action.identity or p not in own)
                if not any(field in p.fields for p in checks):
                    continue
                newest = self._swarm.versions_of(self._desired.instance, secret.name)[0].identity
                tried = (newest, action.identity) if secret.name == action.secret else (newest,)
                is_read = leaves_used(secret.content, [field])
                if is_read and not self._has_value_of(tried, write, field, read):
                    yield secret, write

    def _has_value_of(
        self, versions: Collection[Identity], write: Identity, field: str, read: ReadVersion
    ) -> bool:
        def has_it(version: Identity) -> bool:
            known = self._read(version, read)
            if known is None:
                return write < version  # without a comparison, a later version lets the value pass
            return known.get(field) == (self._digests.known(write) or {}).get(field)

        return write in versions or any(map(has_it, versions))

    @cached_property
    def _prechecked(self) -> Mapping[Source, tuple[DesiredSecret, ...]]:
        return group_by_key(
            (secret.source, secret)
            for secret in self._desired.secrets
            if secret.prechecks and not (secret.leased or secret.config_error)
            if self._swarm.versions_of(self._desired.instance, secret.name)
        )

    def _index_unfinished_writes(self, secret: DesiredSecret, read: ReadVersion) -> None:
        """Only those are read that something holds, or may hold. The others count if known."""
        versions = self._swarm.versions_of(self._desired.instance, secret.name)
        current = self._current_write(secret.source) if versions else None
        if current is None:
            return
        newest = versions[0]
        # A field of `files: all` gets no version from a write that leaves it alone.
        is_new = newest.identity != current and bool(secret.prechecks or not newest.field_of)
        former = versions if is_new else versions[1:]
        is_held = newest.quarantined or any(version.databases for version in former)
        if is_held or (is_new and secret.prechecks):
            self._read(current, read)
        if is_held or is_new or (former and not newest.is_rollout_complete):
            self._add(current)

    def _index_refused_write(self, verdict: ContentVerdict, read: ReadVersion) -> None:
        if verdict.reason == Reason.PRECHECK_FAILED:
            refused = verdict.follows.write if verdict.follows else verdict.identity
            self._read(refused, read)
            self._add(refused)

    def _current_write(self, source: Source) -> Identity | None:
        document = self._vault.result_for(source)
        if not isinstance(document, KvDocument):
            return None
        _, current = source.current(document, self._vault.as_of)
        return current if isinstance(current, Identity) else None

    def _read(self, write: Identity, read: ReadVersion) -> Digests | None:
        if self._digests.known(write) is None and not write.is_hand_made:
            with suppress(VaultError):  # another path's fault holds up no rotation (I8)
                read(write)
        return self._digests.known(write)

    def _add(self, write: Identity) -> None:
        digests = self._digests.known(write)
        if digests and write not in self._indexed:
            self._indexed.add(write)
            self._index.add(((write, name), digest) for name, digest in digests.items())


def _counts(value: FieldDigest, text: FieldDigest, *, is_same_path: bool) -> bool:
    if is_same_path:
        return value.is_credential
    return value.is_distinctive and not text.is_name and value.sought in text.pieces


def with_contained_values(record: FieldRecord, contained: Contained, own: Identity) -> FieldRecord:
    """Return the record of the version ``own`` with the values of other fields in it."""
    contains: dict[str, dict[str, list[str]]] = {}
    for name in record.dates:
        for write, fields in contained.get(name, {}).items():
            others = (fields - {name}).intersection((*record.dates, *record.unread))
            if names := sorted(others if write == own else fields)[:_MAX_FIELDS]:
                contains.setdefault(name, {})["" if write == own else write_identity(write)] = names
    return replace(record, contains=contains)
