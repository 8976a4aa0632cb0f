"""Hand-made Docker secrets that are taken over, each with the version of Vault that it equals.

A Docker secret never changes, and neither does a version: that they were once found equal holds for
ever. So one process may compare, and another may act on it much later.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any

from bridge.model.versions.source import BY_HAND, Identity


@dataclass(frozen=True, slots=True)
class Adopted:
    """A hand-made Docker secret, and what it equals.

    Attributes:
        secret_id: Id of the Docker secret.
        version, created: Number of the version, and Vault's ``created_time`` of it; ``BY_HAND`` and
            empty where Vault has no version with this content, or another one was adopted as that.
        same: Id of another one with the same bytes, which was adopted as a version of Vault; empty
            where there is none.
    """

    secret_id: str
    version: int = BY_HAND
    created: str = ""
    same: str = ""

    def is_of(self, identity: Identity) -> bool:
        """Return whether it equals this version."""
        return (self.version, self.created) == (identity.version, identity.created)

    def write(self) -> list[str | int]:
        """Return it as JSON has it."""
        same = [self.same] if self.same else []
        return [self.secret_id, self.version, self.created, *same]

    @classmethod
    def read(cls, raw: Sequence[Any]) -> Adopted:
        """Return what ``write`` wrote.

        Raises:
            ValueError, TypeError: It is damaged.
        """
        secret_id, version, created, *same = raw
        return cls(str(secret_id), int(version), str(created), *map(str, same))
