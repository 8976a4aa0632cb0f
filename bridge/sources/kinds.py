"""Lists all kinds of sources."""

from typing import Any

from bridge.model.versions.source import Source
from bridge.sources.database.kind import Database
from bridge.sources.kind import AnyKind, Kind
from bridge.sources.kv.kind import Kv, KvTree
from bridge.sources.leased.kind import GenericLeasingKind
from bridge.sources.pki.kind import Pki
from bridge.sources.static.kind import Static

KINDS: tuple[AnyKind, ...] = (Kv(), Database(), Static(), GenericLeasingKind(), Pki())
TREES: tuple[AnyKind, ...] = (KvTree(),)
"""The kinds of trees, in which each path is a source of one of the kinds above."""


def kind_of(source: Source) -> Kind[Any, Any]:
    """Return the kind of a source.

    Raises:
        KeyError: No kind has this source type.
    """
    for kind in (*KINDS, *TREES):
        if isinstance(source, kind.source_type):
            return kind
    raise KeyError(type(source).__name__)
