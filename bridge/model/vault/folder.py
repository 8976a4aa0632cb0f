"""Batched reads: on some engines, one request lists the full metadata of a folder's sources."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from enum import StrEnum

from bridge.model.versions.documents import Document
from bridge.model.versions.source import Source


@dataclass(frozen=True, slots=True, order=True)
class Folder:
    """A folder of paths in one of Vault's secrets engines.

    Attributes:
        namespace: Empty for the root namespace.
        mount: The engine's mount, without leading or trailing slashes.
        path: The path below the mount, without leading or trailing slashes; empty for the whole
            mount.
    """

    namespace: str
    mount: str
    path: str

    def __str__(self) -> str:
        path = f"{self.mount}/{self.path}/" if self.path else f"{self.mount}/"
        return f"{path} (namespace {self.namespace})" if self.namespace else path


class UnbatchedReason(StrEnum):
    """Why the paths of a Vault folder are read one by one, and not with a single list request."""

    NOT_OFFERED = "Vault does not list them whole, as only OpenBao does"
    NOT_GRANTED = "the bridge's token may not list them whole"
    COSTLIER = "to list them whole costs more, for all that is listed besides"
    NO_ANSWER = "the list of them is not to be had, while each of them is"


@dataclass(frozen=True, slots=True)
class CachedResponse:
    """Vault's last response to a folder's list request, kept to avoid parsing it again.

    Attributes:
        digest: A digest of the response, without the part that always differs.
        documents: The documents that were requested and parsed, by name.
        last: The last name in the list.
        count: Number of names in the list.
    """

    digest: bytes
    documents: Mapping[str, Document]
    last: str
    count: int


@dataclass(frozen=True, slots=True, eq=False)
class ReadUnit:
    """The Vault paths that are polled together: those of one folder, or a single path.

    Attributes:
        folder: Their folder, if they are read by listing it; None for a single path. The paths of a
            folder are sorted by name.
        pages: The responses of the last poll, by request. The reader replaces them.
    """

    sources: tuple[Source, ...]
    folder: Folder | None = None
    pages: dict[str, CachedResponse] = field(default_factory=dict, repr=False)

    def __iter__(self) -> Iterator[Source]:
        return iter(self.sources)

    def __len__(self) -> int:
        return len(self.sources)
