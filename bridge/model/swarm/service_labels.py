"""What a service asks for by its labels: ``vault-bridge.<name>``, with the fields of its file.

The value is written as Compose's long syntax has them, ``target=app.key,uid=1000,mode=0400``, or is
empty. Whoever may deploy a service writes its labels: ``discovery`` says who may ask for what.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import lru_cache
from typing import Any

from bridge.model.configuration.desired import FileFields
from bridge.model.swarm.file_fields import read_mode, read_owner, read_target
from bridge.model.versions.labels import PREFIX, WOKEN

_READ: Mapping[str, Callable[[str], Any]] = {
    "target": read_target,
    "uid": read_owner,
    "gid": read_owner,
    "mode": read_mode,
    "file": str,
}


def asks_of(labels: Mapping[str, str]) -> dict[str, str]:
    """Return what a service's labels ask for: the value of each by the secret's name.

    The label ``vault-bridge.`` alone is its own name, which no secret can have: elsewhere the empty
    name stands for all secrets.
    """
    return {
        label.removeprefix(PREFIX) or label: value
        for label, value in labels.items()
        if label.startswith(PREFIX) and label != WOKEN
    }


@lru_cache(maxsize=4096)
def read_ask(value: str) -> FileFields | str:
    """Return the fields that a label's value gives, or what is wrong with it."""
    found: dict[str, Any] = {}
    for part in value.split(",") if value.strip() else ():
        key, equals, text = (each.strip() for each in part.partition("="))
        read = _READ.get(key)
        if read is None or not equals:
            return f"fields are needed as in target=app.key,uid=1000,mode=0400: {_KNOWN}"
        if key in found:
            return f"`{key}` is given twice"
        try:
            found[key] = read(text)
        except ValueError as error:
            return f"`{key}`: {error}"
    return FileFields(**found)


_KNOWN = f"{', '.join(_READ)}, or an empty value"
