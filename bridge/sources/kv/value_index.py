"""Finds among many texts those that share a value with another, without visiting each."""

from collections import defaultdict
from collections.abc import Iterable, Iterator

from bridge.sources.kv.digests import PIECE_BYTES, FieldDigest


class ValueIndex[K]:
    """The digests of some fields, each under a key of the caller's."""

    def __init__(self, fields: Iterable[tuple[K, FieldDigest]] = ()) -> None:
        self._by_piece: dict[bytes, list[tuple[K, FieldDigest]]] = defaultdict(list)
        self._by_anchor: dict[bytes, list[tuple[K, FieldDigest]]] = defaultdict(list)
        self._by_credential: dict[bytes, list[tuple[K, FieldDigest]]] = defaultdict(list)
        self.add(fields)

    def add(self, fields: Iterable[tuple[K, FieldDigest]]) -> None:
        """Add further fields."""
        for entry in fields:
            _, digest = entry
            self._by_anchor[digest.anchor].append(entry)
            self._by_credential[digest.credential].append(entry)
            for piece in _pieces_in(digest):
                self._by_piece[piece].append(entry)

    def containing(self, value: FieldDigest) -> Iterator[tuple[K, FieldDigest]]:
        """Yield the fields that contain a value. One may come twice."""
        candidates = (
            *self._by_credential.get(value.credential, ()),
            *self._by_piece.get(value.anchor, ()),
        )
        return ((key, digest) for key, digest in candidates if digest.contains(value))

    def within(self, text: FieldDigest) -> Iterator[tuple[K, FieldDigest]]:
        """Yield the fields whose value a text contains. One may come twice."""
        candidates = (
            *self._by_credential.get(text.credential, ()),
            *(entry for piece in _pieces_in(text) for entry in self._by_anchor.get(piece, ())),
        )
        return ((key, value) for key, value in candidates if text.contains(value))

    def keeping(
        self, former: FieldDigest, successor: FieldDigest | None
    ) -> Iterator[tuple[K, FieldDigest]]:
        """Yield the fields that have a former value, or a part of it that its successor lacks.

        Whoever has replaced the password in `JAVA_OPTS` is about to revoke that password.
        """
        yield from self.containing(former)
        for key, part in self.within(former):
            if part.is_distinctive and not (successor and successor.contains(part)):
                yield key, part


def _pieces_in(digest: FieldDigest) -> set[bytes]:
    pieces = digest.pieces
    return {pieces[start : start + PIECE_BYTES] for start in range(0, len(pieces), PIECE_BYTES)}
