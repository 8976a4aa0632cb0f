"""The labels that let ``wait`` confirm a rotation after its earlier Docker secrets are gone.

``replaces`` lists the versions whose values a rotation takes out of use. ``wait`` names them once
the rotation is complete. By then no spec shows which versions services had, and a Docker secret may
be gone: it was pruned, or an alias has taken its name.

``since`` links a version to the rotation that introduced its content. A write to another field of
the path creates a version with the same bytes, and ``wait`` must still confirm the earlier
rotation.
"""

import json
from collections.abc import Iterable
from dataclasses import asdict, astuple, dataclass, field

from bridge.errors import PARSE_ERRORS
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.labels import none_if_damaged


@dataclass(frozen=True, slots=True)
class ReplacedVersion:
    """A version that a rotation takes out of use, as listed in the label ``replaces``.

    Attributes:
        number: Its version number; None if Vault may have reused the number for another value, as
            after a path was deleted.
    """

    id: str
    docker_name: str
    number: int | None


def write_replaced_versions(versions: Iterable[ReplacedVersion]) -> str:
    """Serialise the versions that a rotation takes out of use, for the label ``replaces``."""
    return json.dumps([astuple(version) for version in versions], separators=(",", ":"))


def read_replaced_versions(text: str) -> tuple[ReplacedVersion, ...]:
    """Parse a version's label ``replaces``; return no versions if it is empty or damaged."""
    try:
        return tuple(
            ReplacedVersion(str(secret_id), str(name), None if number is None else int(number))
            for secret_id, name, number in json.loads(text)
        )
    except PARSE_ERRORS:
        return ()


@dataclass(frozen=True, slots=True)
class ContentOrigin:
    """The first of several consecutive versions that have the same value.

    Attributes:
        created: Vault's ``created_time`` of that version.
        rotated: Whether that version is known to have replaced a different value.
        through: The number of the last version with this value that was mirrored before the
            rotation to the value was confirmed. Later versions do not belong to that rotation. None
            if an older bridge wrote the label.
        gap: The numbers of the version that was mirrored before, and of the last unmirrored write
            that still had its bytes; None if there is no such write.
    """

    version: int
    created: str
    rotated: bool = False
    through: int | None = None
    gap: tuple[int, int] | None = field(default=None, kw_only=True)

    def write(self) -> str:
        """Serialise this record for a version's label ``since``."""
        label = asdict(self)
        return json.dumps({key: label[key] for key in label if key != "gap" or self.gap})

    @classmethod
    @none_if_damaged
    def read(cls, text: str) -> ContentOrigin:
        """Parse a version's label ``since``; return None if it is empty or damaged."""
        label = json.loads(text)
        parse_nanoseconds(label["created"])
        rotated = label.get("rotated") is True
        through = None if label.get("through") is None else int(label["through"])
        gap = (int(label["gap"][0]), int(label["gap"][1])) if "gap" in label else None
        return cls(int(label["version"]), label["created"], rotated, through, gap=gap)
