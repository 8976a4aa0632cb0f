"""The label that records the latest deploy which gave a service a retired version."""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass

from bridge.errors import PARSE_ERRORS


@dataclass(frozen=True, kw_only=True, slots=True)
class StaleDeploy:
    """A deploy that gave a service a retired version of a secret, or removed the secret from it.

    This record is stored in a label of the secret's newest version, since the retired version may
    be pruned at once.

    Attributes:
        named: Name of the retired Docker secret; empty if the deploy took the file away.
        started: When the deploy began, by the engine's clock. It identifies the update.
        at: When the bridge noticed it, RFC 3339.
        rolled_back: Whether Swarm rolled this update back.
        repeats: Whether it directly followed a deploy that Swarm rolled back.
        aliased: Whether the secret had an alias at that time.
    """

    named: str
    started: float
    at: str
    rolled_back: bool = False
    repeats: bool = False
    aliased: bool = False

    def write(self) -> str:
        """Serialise the stale deploy for a version's label ``deploy.<service id>``."""
        return json.dumps({key: value for key, value in asdict(self).items() if value is not False})

    @classmethod
    def read(cls, text: str) -> StaleDeploy | None:
        """Parse a version's label ``deploy.<service id>``; return None if it is damaged."""
        try:
            raw = json.loads(text)
            return cls(
                named=str(raw["named"]),
                started=float(raw["started"]),
                at=str(raw["at"]),
                rolled_back=bool(raw.get("rolled_back")),
                repeats=bool(raw.get("repeats")),
                aliased=bool(raw.get("aliased")),
            )
        except PARSE_ERRORS:
            return None
