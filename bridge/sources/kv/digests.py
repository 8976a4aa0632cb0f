"""Remembers keyed digests of the KV values that this process has read, so that it reads none again.

The key is random. Neither it nor a digest leaves the process (I6).
"""

import hashlib
import json
import secrets
from collections.abc import Collection, Mapping
from dataclasses import dataclass

from bridge.model.content.fields import comparable_values, has_value
from bridge.model.content.values import MIN_COMPARED_LENGTH, credential_in, values_in
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.source import Identity, Source

_MAX_WRITES = 11
"""A path's latest versions whose digests are kept: one, and the ten that Vault has by default."""


@dataclass(frozen=True, kw_only=True, slots=True)
class FieldDigest:
    """The digests of one field, or of one leaf of nested JSON.

    Attributes:
        credential: That of its password if it is a URL; otherwise the same as ``whole``.
        contained: Those of all the values in it: see ``values_in``. Empty for an empty field.
        short: Those among them that are too short to be compared across paths.
    """

    whole: bytes
    credential: bytes
    contained: tuple[bytes, ...]
    short: tuple[bytes, ...]


Digests = Mapping[str, FieldDigest]
"""The digests of a version's fields, by name."""


class ValueDigests:
    """The digests of each version in Vault that this process has read."""

    def __init__(self) -> None:
        self._key = secrets.token_bytes()
        self._by_source: dict[Source, dict[Identity, Digests]] = {}
        self._exact: dict[Identity, Mapping[str, bytes]] = {}

    def record(self, identity: Identity, fields: Mapping[str, object]) -> None:
        """Keep the digests of a version."""
        if self.known(identity) is None:
            values = comparable_values(fields)
            digests = {name: self._digest_of_field(text) for name, text in values.items()}
            self._by_source.setdefault(identity.source, {})[identity] = digests
            # Without the right `patch`, `vault kv patch` stores the null that removes a field.
            self._exact[identity] = {
                name: self._digest(json.dumps(value, sort_keys=True)) if has_value(value) else b""
                for name, value in fields.items()
                if value is not None
            }

    def exact(self, identity: Identity) -> Mapping[str, bytes] | None:
        """Return a digest of each whole field, in which even a newline counts; None if unread.

        It is empty for a field without a value.
        """
        return self._exact.get(identity)

    def known(self, identity: Identity) -> Digests | None:
        """Return the digests of a version; None if this process has not read it."""
        return self._by_source.get(identity.source, {}).get(identity)

    def versions_of(self, source: Source) -> list[Identity]:
        """Return the versions of a path that have digests, the latest write first."""
        return sorted(self._by_source.get(source, ()), key=time_of_write, reverse=True)

    def forget_old(self, mirrored: Collection[Identity], configured: Collection[Source]) -> None:
        """Keep only the mirrored versions, and the latest writes of the configured paths."""
        for source, versions in tuple(self._by_source.items()):
            if source in configured and len(versions) <= _MAX_WRITES:
                continue
            latest = self.versions_of(source)[:_MAX_WRITES] if source in configured else []
            for identity in versions.keys() - latest:
                if identity not in mirrored:
                    del versions[identity], self._exact[identity]
            if not versions:
                del self._by_source[source]

    def _digest_of_field(self, text: str) -> FieldDigest:
        digests = {value: self._digest(value) for value in values_in(text)}
        whole = digests.get(text, b"")
        return FieldDigest(
            whole=whole,
            credential=digests.get(credential_in(text), whole),
            contained=tuple(sorted(digests.values())),
            short=tuple(
                sorted(d for value, d in digests.items() if len(value) < MIN_COMPARED_LENGTH)
            ),
        )

    def _digest(self, value: str) -> bytes:
        data = value.encode(errors="surrogatepass")
        return hashlib.blake2b(data, key=self._key, digest_size=16).digest()


def time_of_write(identity: Identity) -> int:
    """Return a sort key for a path's versions. Numbers begin again after a deletion or restore."""
    return parse_nanoseconds(identity.created)
