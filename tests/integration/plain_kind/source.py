"""A path of a KV v1 engine, which keeps no versions: the value carries its own number."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, ClassVar

from bridge.model.reasons import Reason
from bridge.model.versions.documents import Document, KvDocument
from bridge.model.versions.source import Identity, Source


@dataclass(frozen=True, slots=True)
class PlainPath(Source):
    """A KV v1 path."""

    key: ClassVar[str] = "plain"

    namespace: str
    mount: str
    plain: str

    __str__ = Source.__str__

    @property
    def vault_path(self) -> str:
        """The path."""
        return self.plain

    @property
    def label(self) -> Mapping[str, object]:
        """The path."""
        return {"plain": self.plain}

    @classmethod
    def from_label(cls, namespace: str, mount: str, label: Mapping[str, Any]) -> PlainPath | None:
        """Read back ``label``."""
        return cls(namespace, mount, str(label["plain"])) if "plain" in label else None

    def current(
        self, document: Document, now: float
    ) -> tuple[int | None, Identity | tuple[Reason, str] | None]:
        """Return the version that the value names."""
        del now
        if not isinstance(document, KvDocument):
            return None, None
        version = document.versions[document.current]
        return document.current, Identity(
            self, document.path_created, document.current, version.created
        )
