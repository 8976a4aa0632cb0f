"""Finds the new values of other fields that a version contains, so that their holds reach it.

Say that one patch changes `POSTGRES_PASSWORD` and the `DATABASE_URL` with it. The record of the
URL's version then names the password's field, and whatever holds that value holds the URL too. If
the password has a precheck, the URL is not even mirrored before the password is.

Another path counts while its latest write is unfinished. A copy that is written before the value
itself is known to nobody as a copy, and goes out.
"""

from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import cached_property

from bridge.apply.version_reader import ReadVersion
from bridge.errors import VaultRefused
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.content.payload import leaves_used
from bridge.model.cycle.actions import CreateSecret
from bridge.model.cycle.memory import Outcome, Result
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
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
    """The unfinished writes in one cycle's read of the servers. Methods raise ``VaultError``."""

    def __init__(self, desired: Desired, world: World, digests: ValueDigests) -> None:
        self._desired = desired
        self._swarm, self._vault = world.swarm, world.vault
        self._digests = digests
        self._index = ValueIndex[tuple[Identity, str]]()
        self._indexed: set[Identity] = set()
        self._is_complete = False
        self._waiting: set[str] = set()

    def contained_in(self, action: CreateSecret, read: ReadVersion) -> Contained:
        """Return the values in a version that is being mirrored; none for a secret's first."""
        own = self._digests.known(action.identity)
        if own is None or not action.earlier_content.versions:
            return {}
        self._complete_index(read)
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
            if verdict and verdict.follows:
                continue  # it waits itself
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

    def _untried_among(
        self, action: CreateSecret, contained: Contained, read: ReadVersion
    ) -> Iterator[tuple[DesiredSecret, Identity]]:
        """Yield each other secret with a write whose prechecked value it has not mirrored."""
        own = action.prechecks.prechecks if action.prechecks else ()
        values = {(w, f) for by_write in contained.values() for w in by_write for f in by_write[w]}
        for write, field in sorted(values):
            for secret in self._prechecked.get(write.source, ()):
                # An equal precheck of the same write shares its tries, and gives its own verdict.
                checks = (p for p in secret.prechecks if write != action.identity or p not in own)
                if secret.name == action.secret or not any(field in p.fields for p in checks):
                    continue
                newest = self._swarm.versions_of(self._desired.instance, secret.name)[0].identity
                is_read = leaves_used(secret.content, [field])
                if is_read and not self._has_value_of(newest, write, field, read):
                    yield secret, write

    def _has_value_of(
        self, mirrored: Identity, write: Identity, field: str, read: ReadVersion
    ) -> bool:
        if mirrored == write:
            return True
        known = self._read(mirrored, read)
        if known is None:
            return write < mirrored  # without a comparison, a later version lets the value pass
        return known.get(field) == (self._digests.known(write) or {}).get(field)

    @cached_property
    def _prechecked(self) -> Mapping[Source, tuple[DesiredSecret, ...]]:
        return group_by_key(
            (secret.source, secret)
            for secret in self._desired.secrets
            if secret.prechecks and not (secret.leased or secret.config_error)
            if self._swarm.versions_of(self._desired.instance, secret.name)
        )

    def _complete_index(self, read: ReadVersion) -> None:
        """Index the unfinished writes. Only those are read that something holds, or may hold."""
        if self._is_complete:
            return
        for secret in self._desired.secrets:
            versions = self._swarm.versions_of(self._desired.instance, secret.name)
            current = self._current_write(secret.source) if versions else None
            if current is None or secret.content.lease:
                continue
            newest, verdict = versions[0], self._swarm.verdicts.get(secret.name)
            is_new = newest.identity != current and not newest.field_of
            is_new |= newest.identity < current and bool(secret.prechecks)
            is_held = newest.quarantined or any(v.databases for v in versions[not is_new :])
            if is_held or (is_new and secret.prechecks):
                self._read(current, read)
            if is_new or is_held or (versions[1:] and not newest.is_rollout_complete):
                self._add(current)
            if verdict and verdict.reason == Reason.PRECHECK_FAILED:
                refused = verdict.follows.write if verdict.follows else verdict.identity
                self._read(refused, read)
                self._add(refused)
        self._is_complete = True

    def _current_write(self, source: Source) -> Identity | None:
        document = self._vault.result_for(source)
        if not isinstance(document, KvDocument):
            return None
        _, current = source.current(document, self._vault.as_of)
        return current if isinstance(current, Identity) else None

    def _read(self, write: Identity, read: ReadVersion) -> Digests | None:
        if self._digests.known(write) is None and not write.is_hand_made:
            with suppress(VaultRefused):  # it is deleted, or its path has left the policy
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


def as_recorded(contained: Contained, own: Identity) -> dict[str, dict[str, list[str]]]:
    """Return the values of other fields, for ``FieldRecord.contains``."""
    recorded: dict[str, dict[str, list[str]]] = {}
    for name, by_write in contained.items():
        for write, fields in by_write.items():
            if others := sorted(fields - {name} if write == own else fields)[:_MAX_FIELDS]:
                key = "" if write == own else write_identity(write)
                recorded.setdefault(name, {})[key] = others
    return recorded
