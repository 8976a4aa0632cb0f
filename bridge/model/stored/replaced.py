"""The label that lists the versions whose values a rotation takes out of use.

``wait`` names them once the rotation is complete. By then no spec shows which versions services
had, and a Docker secret may be gone: it was pruned, or an alias has taken its name.
"""

from __future__ import annotations

import json
from collections.abc import Iterable
from dataclasses import astuple, dataclass

from bridge.errors import PARSE_ERRORS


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
