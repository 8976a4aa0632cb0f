"""Requests for a new credential in Vault: new versions of the path ``lease.rotate_on``."""

from __future__ import annotations

import json
from dataclasses import dataclass

from bridge.model.versions.labels import REQUESTED


@dataclass(frozen=True, slots=True)
class Request:
    """A version of ``lease.rotate_on`` that asked for a credential.

    Attributes:
        path: The path, as people read it.
        version: Number of the version.
        created: Vault's ``created_time`` of it.
        by: Who wrote it, as ``KvVersion.created_by``; empty where Vault does not tell.
    """

    path: str
    version: int
    created: str
    by: tuple[tuple[str, str], ...] = ()

    @property
    def label(self) -> dict[str, str]:
        """The label of the Docker secret that is made for it."""
        raw = {"path": self.path, "version": self.version, "created": self.created}
        by = {"by": dict(self.by)} if self.by else {}
        return {REQUESTED: json.dumps({**raw, **by}, ensure_ascii=False)}

    @classmethod
    def read(cls, text: str) -> Request | None:
        """Return the request in a label's value; None where there is none, or it is damaged."""
        try:
            raw = json.loads(text)
            by = tuple((str(key), str(value)) for key, value in raw.get("by", {}).items())
            return cls(str(raw["path"]), int(raw["version"]), str(raw["created"]), by)
        except (ValueError, KeyError, TypeError, AttributeError):
            return None
