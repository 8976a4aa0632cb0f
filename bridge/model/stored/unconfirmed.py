"""The label that keeps a version from being reported as good while services only exit with 0."""

from __future__ import annotations

import json
from dataclasses import dataclass

from bridge.errors import PARSE_ERRORS


@dataclass(frozen=True, slots=True)
class UnconfirmedServices:
    """The services whose tasks have only exited with 0 on a version, which does not confirm it.

    Attributes:
        services: Their names. Unlike an id, a name outlasts ``docker stack rm`` and a deploy.
        was_confirmed: Whether the exits were found only after the version was reported as good.
    """

    services: frozenset[str] = frozenset()
    was_confirmed: bool = False

    def write(self) -> str:
        """Serialise the services' names for a version's label ``unconfirmed``."""
        return json.dumps({"services": sorted(self.services), "late": self.was_confirmed})

    @classmethod
    def read(cls, text: str) -> UnconfirmedServices:
        """Parse a version's label ``unconfirmed``. A damaged label is read as naming no service."""
        try:
            raw = json.loads(text)
            return cls(frozenset(map(str, raw["services"])), bool(raw.get("late")))
        except PARSE_ERRORS:
            return cls()
