"""Remembers keyed digests of the KV values that this process has read, so that it reads none again.

The key is random. Neither it nor a digest leaves the process (I6).
"""

import hashlib
import json
import secrets
from collections.abc import Collection, Mapping
from dataclasses import dataclass
from functools import cache

from bridge.model.content.fields import comparable_values, has_value
from bridge.model.content.values import (
    MIN_COMPARED_LENGTH,
    credential_in,
    is_named_like_credential,
    is_user_or_host,
    pieces_of,
    spellings_of,
)
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.source import Identity, Source

PIECE_BYTES = 8

_MAX_WRITES = 11
"""A path's latest versions whose digests are kept: one, and the ten that Vault has by default."""


@dataclass(frozen=True, kw_only=True, slots=True)
class FieldDigest:
    """The digests of one field, or of one leaf of nested JSON.

    Attributes:
        whole: That of its text; empty for an empty field.
        credential: That of its password if it is a URL; otherwise the same as ``whole``.
        pieces: Those of its pieces, one after another, in each spelling.
        sought: Those of the pieces of the part that others would contain.
        anchor: That of the longest piece of that part.
        is_name: Whether it seems to be a user or a host.
        is_distinctive: Whether it is no name, and too long to lie in another path by chance.
        is_credential: Whether it is no name or short setting, so that somebody may revoke it.
    """

    whole: bytes
    credential: bytes
    pieces: bytes
    sought: bytes
    anchor: bytes
    is_name: bool
    is_distinctive: bool
    is_credential: bool

    def contains(self, value: FieldDigest) -> bool:
        """Return whether it has a value. A short setting or a name lies in no longer text."""
        if not value.whole:
            return False
        is_sought = (value.is_distinctive or value.is_credential) and not self.is_name
        return self.credential == value.credential or (is_sought and value.sought in self.pieces)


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
            digests = {name: self.digest_of(name, text) for name, text in values.items()}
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

    def digest_of(self, name: str, text: str) -> FieldDigest:
        """Return the digests of a field, or of any other named text. They are not kept."""
        credential, is_name = credential_in(text), is_user_or_host(name, text)
        is_long = len(credential) >= MIN_COMPARED_LENGTH
        sought = credential if is_long else text
        digest = cache(self._digest)
        pieces = {each: list(pieces_of(each)) for each in {sought, *spellings_of(text)}}
        joined = {each: b"".join(map(digest, pieces[each])) for each in sorted(pieces)}
        return FieldDigest(
            whole=digest(text) if text else b"",
            credential=digest(credential) if text else b"",
            pieces=bytes(PIECE_BYTES).join(joined.values()),
            sought=joined[sought],
            anchor=digest(max(pieces[sought], key=len, default="")),
            is_name=is_name,
            is_distinctive=len(sought) >= MIN_COMPARED_LENGTH and not is_name,
            is_credential=bool(text)
            and not is_name
            and (is_long or is_named_like_credential(name)),
        )

    def _digest(self, value: str) -> bytes:
        data = value.encode(errors="surrogatepass")
        return hashlib.blake2b(data, key=self._key, digest_size=PIECE_BYTES).digest()


def time_of_write(identity: Identity) -> int:
    """Return a sort key for a path's versions. Numbers begin again after a deletion or restore."""
    return parse_nanoseconds(identity.created)
