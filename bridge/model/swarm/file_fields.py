"""Parses a secret file's target, owner and mode, from the configuration and from service labels.

A service requests a secret with the label ``vault-bridge.<name>``. Its value is empty, or has the
fields of Compose's long syntax: ``target=app.key,uid=1000,mode=0400``. Anyone who can deploy a
service can write its labels, so ``discovery`` limits which service may request which secret.

The parsers of single fields raise a ``ValueError`` that shows the expected form and never quotes
the input.
"""

import re
from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any

from bridge.model.configuration.desired import FileFields
from bridge.model.swarm.service import SECRETS_DIRECTORY, short_target
from bridge.model.versions.labels import PREFIX, WOKEN

_MODE = re.compile(r"0o?([0-7]{1,4})")
_MAX_MODE = 0o777


def read_target(text: str) -> str:
    """Validate a target, the file name in the container, and return its short form."""
    parts = text.removeprefix("/").split("/")
    if any(part in {"", ".", ".."} for part in parts) or not text.isprintable():
        raise ValueError("a file name is needed, or a path without `..`")
    if short_target(text) == SECRETS_DIRECTORY:
        raise ValueError(f"{SECRETS_DIRECTORY} is the folder of the secrets' files, and no file")
    return short_target(text)


def read_owner(text: str) -> str:
    """Validate a numeric user or group id."""
    text = text.strip()
    if text.isascii() and text.isdigit():
        return text
    raise ValueError('a number in quotes is needed, as in "1000"')


def read_mode(text: str) -> int:
    """Parse octal permission bits, written as ``0400`` or ``0o400``."""
    match = _MODE.fullmatch(text.strip())
    if match is None:
        raise ValueError(
            'an octal mode with its leading zero is needed, as in "0400"; 400 could mean either'
        )
    bits = int(match[1], 8)
    if bits > _MAX_MODE:
        raise ValueError('at most "0777"')
    return bits


_READERS: Mapping[str, Callable[[str], Any]] = {
    "target": read_target,
    "uid": read_owner,
    "gid": read_owner,
    "mode": read_mode,
    "file": str,
}


def secret_request_labels(labels: Mapping[str, str]) -> dict[str, str]:
    """Return the values of a service's labels ``vault-bridge.<name>``, by secret name.

    A service requests a secret with such a label. A label named just ``vault-bridge.`` is returned
    under that full name, which no secret can have. Removing the prefix would leave the empty name,
    which elsewhere means all secrets.
    """
    return {
        label.removeprefix(PREFIX) or label: value
        for label, value in labels.items()
        if label.startswith(PREFIX) and label != WOKEN
    }


@lru_cache(maxsize=4096)
def read_request_label(value: str) -> FileFields | str:
    """Parse the value of a service's label ``vault-bridge.<name>``, or return an error message."""
    fields: dict[str, Any] = {}
    for part in value.split(",") if value.strip() else ():
        key, equals, text = (piece.strip() for piece in part.partition("="))
        read = _READERS.get(key)
        if read is None or not equals:
            return f"fields are needed as in target=app.key,uid=1000,mode=0400: {_KNOWN_FIELDS}"
        if key in fields:
            return f"`{key}` is given twice"
        try:
            fields[key] = read(text)
        except ValueError as error:
            return f"`{key}`: {error}"
    return FileFields(**fields)


_KNOWN_FIELDS = f"{', '.join(_READERS)}, or an empty value"
