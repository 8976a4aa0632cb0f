"""Tracks which status documents in Vault differ from the wanted ones, without going through all."""

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass
from math import inf


@dataclass(frozen=True, slots=True)
class CachedDocument:
    """A document as stored in Vault, and the time until which this copy is trusted."""

    version: int = 0
    document: object = None
    until: float = -inf


class DocumentCache:
    """The writer's copies of the documents in Vault, by path below the instance.

    Args:
        clock: Monotonic seconds.
    """

    def __init__(self, clock: Callable[[], float]) -> None:
        self._clock = clock
        self._wanted: Mapping[str, object] = {}
        self._copies: dict[str, CachedDocument] = {}
        self._outdated: dict[str, None] = {}
        self._unwanted: set[str] = set()
        self._first_expiry = inf

    def set_wanted_documents(self, documents: Mapping[str, object]) -> None:
        """Set the documents that Vault should have; None is one that cannot be vouched for."""
        previous, self._wanted = self._wanted, documents
        new = [
            key
            for key, document in documents.items()
            if document is None or document is not previous.get(key)
        ]
        self._update_outdated_and_unwanted_keys((*new, *(previous.keys() - documents.keys())))
        # Somebody may wait for a change. Nobody waits for the reads of a new leader.
        changed = [
            key
            for key in new
            if key in self._outdated and previous.get(key) not in (None, documents[key])
        ]
        self._outdated = dict.fromkeys(changed) | self._outdated

    def outdated(self) -> Collection[str]:
        """Return the wanted documents that Vault may not have, the latest changes first."""
        if self._clock() >= self._first_expiry:
            self._first_expiry = inf
            self._update_outdated_and_unwanted_keys(self._wanted)
        return self._outdated.keys()

    def unwanted_keys(self) -> Collection[str]:
        """Return the documents that Vault may have, and should not."""
        return self._unwanted

    def __contains__(self, key: str) -> bool:
        """Return whether Vault may have a document, since it was listed, read or written."""
        return key in self._copies

    def get(self, key: str) -> CachedDocument:
        """Return a copy; one that is not trusted if there is none."""
        return self._copies.get(key, CachedDocument())

    def put(self, key: str, copy: CachedDocument) -> None:
        """Store a copy, as the most recent one."""
        self._copies.pop(key, None)
        self._copies[key] = copy
        self._update_outdated_and_unwanted_keys([key])

    def note_document_exists(self, key: str) -> None:
        """Record that Vault has a document."""
        if key not in self._copies:
            self.put(key, CachedDocument())

    def drop(self, key: str) -> None:
        """Record that a document was deleted."""
        del self._copies[key]
        self._update_outdated_and_unwanted_keys([key])

    def force_reread_of_oldest_document(self) -> None:
        """Force a new read of the document that was read or written least recently."""
        key = next((key for key in self._copies if self._wanted.get(key)), None)
        if key:
            self._copies[key] = CachedDocument()
            self._update_outdated_and_unwanted_keys([key])

    def clear(self) -> None:
        """Drop all copies."""
        self._copies, self._unwanted = {}, set()
        self._update_outdated_and_unwanted_keys(self._wanted)

    def _update_outdated_and_unwanted_keys(self, keys: Iterable[str]) -> None:
        now = self._clock()
        for key in keys:
            copy, wanted = self._copies.get(key), self._wanted.get(key)
            if copy and key not in self._wanted:
                self._unwanted.add(key)
            else:
                self._unwanted.discard(key)
            if copy and wanted and copy.until > now and copy.document == wanted:
                self._outdated.pop(key, None)
                self._first_expiry = min(self._first_expiry, copy.until)
            elif key in self._wanted:
                self._outdated.setdefault(key)
            else:
                self._outdated.pop(key, None)
