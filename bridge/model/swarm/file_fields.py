"""How people write the fields of a file: in the configuration, and in the label of a service.

Each function returns what is meant, or raises a ``ValueError`` that tells how to write it and never
quotes what was written.
"""

from __future__ import annotations

import re

from bridge.model.swarm.service import SECRETS, short_target

_MODE = re.compile(r"0o?([0-7]{1,4})")
_MAX_MODE = 0o777


def read_target(text: str) -> str:
    """Return a target in its short form."""
    parts = text.removeprefix("/").split("/")
    if any(part in {"", ".", ".."} for part in parts) or not text.isprintable():
        raise ValueError("a file name is needed, or a path without `..`")
    if short_target(text) == SECRETS:
        raise ValueError(f"{SECRETS} is the folder of the secrets' files, and no file")
    return short_target(text)


def read_owner(text: str) -> str:
    """Return a user's or a group's number."""
    text = text.strip()
    if text.isascii() and text.isdigit():
        return text
    raise ValueError('a number in quotes is needed, as in "1000"')


def read_mode(text: str) -> int:
    """Return permission bits: ``0400`` and ``0o400`` are the same."""
    match = _MODE.fullmatch(text.strip())
    if match is None:
        raise ValueError(
            'an octal mode with its leading zero is needed, as in "0400"; 400 could mean either'
        )
    bits = int(match[1], 8)
    if bits > _MAX_MODE:
        raise ValueError('at most "0777"')
    return bits
