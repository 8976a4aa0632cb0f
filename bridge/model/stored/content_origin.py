"""The label that links a version to the rotation that introduced its content.

A write to another field of the path creates a version with the same bytes. ``wait`` must still
confirm the earlier rotation, whose Docker secret may have been pruned by then.
"""

from __future__ import annotations

import json
from dataclasses import asdict, dataclass

from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.labels import none_if_damaged


@dataclass(frozen=True, slots=True)
class ContentOrigin:
    """The first of several consecutive versions that have the same value.

    Attributes:
        created: Vault's ``created_time`` of that version.
        rotated: Whether that version is known to have replaced a different value.
        through: The number of the last version with this value that was mirrored before the
            rotation to the value was confirmed. Later versions do not belong to that rotation. None
            if an older bridge wrote the label.
    """

    version: int
    created: str
    rotated: bool = False
    through: int | None = None

    def write(self) -> str:
        """Serialise this record for a version's label ``since``."""
        return json.dumps(asdict(self))

    @classmethod
    @none_if_damaged
    def read(cls, text: str) -> ContentOrigin:
        """Parse a version's label ``since``; return None if it is empty or damaged."""
        label = json.loads(text)
        parse_nanoseconds(label["created"])
        rotated = label.get("rotated") is True
        through = None if label.get("through") is None else int(label["through"])
        return cls(int(label["version"]), label["created"], rotated, through)
