"""The label that ties a version to the rotation which brought its content.

A write to another field of the path makes a new version with the same bytes. ``wait`` must still
confirm the rotation before it, whose Docker secret may be pruned by then.
"""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass

from bridge.model.text.times import instant


@dataclass(frozen=True, slots=True)
class Since:
    """The first of the consecutive versions that have one content.

    Attributes:
        created: Vault's ``created_time`` of that version.
        rotated: Whether it is known to have replaced another value with a new one.
    """

    version: int
    created: str
    rotated: bool = False

    def write(self) -> str:
        """Return the label's value."""
        return json.dumps(asdict(self))

    @classmethod
    def read(cls, text: str) -> Since | None:
        """Return the label's content; None if it is empty or damaged."""
        if not text:
            return None
        try:
            label = json.loads(text)
            instant(label["created"])
            return cls(int(label["version"]), label["created"], label.get("rotated") is True)
        except (ValueError, KeyError, TypeError, AttributeError):
            return None
