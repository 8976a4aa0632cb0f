"""The label that names a secret's hand-made Docker secrets, where only its entry knows them."""

from __future__ import annotations

from collections.abc import Iterable

from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.labels import HAND_MADE


def write_names(docker_names: Iterable[str]) -> str:
    """Return the label's value. Docker allows no comma in a name."""
    return ",".join(sorted(docker_names))


def listed_names(version: SecretVersion) -> list[str]:
    """Return the names in a version's label."""
    text = version.read_from.labels.get(HAND_MADE) if version.read_from else None
    return text.split(",") if text else []
