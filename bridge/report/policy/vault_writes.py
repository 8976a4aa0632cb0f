"""What somebody has to write to Vault once, as a command and for a comparison with Vault."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from bridge import encode
from bridge.keys.durations import duration


@dataclass(frozen=True, slots=True)
class VaultWrite:
    """One write, as ``vault write`` accepts it. All values are text, which Vault parses.

    Attributes:
        path: The API path.
    """

    path: str
    fields: tuple[tuple[str, str], ...]

    @classmethod
    def of(cls, path: str, **fields: str) -> VaultWrite:
        """Return a write of these fields, in their order."""
        return cls(path, tuple(fields.items()))

    @property
    def command(self) -> str:
        """Return it as a command."""
        return encode.shell("vault", "write", self.path, *(f"{k}={v}" for k, v in self.fields))

    def differing(self, found: Mapping[str, Any]) -> tuple[str, ...]:
        """Return the fields that have another value in Vault."""
        return tuple(key for key, value in self.fields if not _is(value, found.get(key)))


def _is(wanted: str, found: object) -> bool:
    """Return whether Vault has the written value; it may store a list, number or boolean."""
    if isinstance(found, bool):
        return wanted == str(found).lower()
    if isinstance(found, list):
        return sorted(wanted.split(",")) == sorted(map(str, found))
    if isinstance(found, int):
        return duration(wanted) == found
    return wanted == found
