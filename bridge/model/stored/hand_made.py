"""The label ``hand_made``, which lists hand-made Docker secrets that may hold a former value.

The label lists only the names that cannot be recognised without the secret's entry in the
configuration, such as those from ``adopt_names``. They are then still known if the entry is gone.
"""

from __future__ import annotations

from collections.abc import Iterable

from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.labels import HAND_MADE


def write_hand_made_names(docker_names: Iterable[str]) -> str:
    """Join the names of hand-made Docker secrets with commas, for the label ``hand_made``.

    Docker allows no comma in a name.
    """
    return ",".join(sorted(docker_names))


def hand_made_names_in(version: SecretVersion) -> list[str]:
    """Return the names of the hand-made Docker secrets in a version's label ``hand_made``."""
    text = version.read_from.labels.get(HAND_MADE) if version.read_from else None
    return text.split(",") if text else []
