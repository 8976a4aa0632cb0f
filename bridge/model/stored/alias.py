"""Aliases: Docker secrets with a fixed name and the bytes of one file of one version.

A stack file names the alias for good. The bridge switches it to another version by removing it and
creating it again, so each of its lives has another id.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass

from bridge.model.stored.docker_secret import SECRET, DockerSecret
from bridge.model.versions.labels import ALIAS_FILE, ALIAS_OF, INSTANCE, LAYOUT


@dataclass(frozen=True, kw_only=True, slots=True)
class Alias:
    """One life of an alias.

    Attributes:
        file: Which of the secret's ``files`` it holds; empty without ``files``.
        version_id: The version whose bytes it has. An adopted Docker secret is its own version, or
            has none if ``adopt`` could not compare it with Vault.
    """

    id: str
    name: str
    instance: str
    secret: str
    file: str
    version_id: str | None

    @property
    def is_a_version(self) -> bool:
        """Whether it was adopted, so that no other Docker secret has its version."""
        return self.version_id == self.id

    @classmethod
    def read(cls, secret: DockerSecret) -> Alias | None:
        """Return the alias that a Docker secret is; None if it is none."""
        labels = secret.labels
        if ALIAS_OF not in labels or INSTANCE not in labels or SECRET not in labels:
            return None
        return cls(
            id=secret.id,
            name=secret.name,
            instance=labels[INSTANCE],
            secret=labels[SECRET],
            file=labels.get(ALIAS_FILE, ""),
            version_id=labels[ALIAS_OF] or None,
        )


def alias_labels(instance: str, secret: str, file: str, version_id: str | None) -> dict[str, str]:
    """Return the labels of an alias.

    They have layout 3: an older bridge would revoke the credential that the alias still hands out.
    """
    labels = {INSTANCE: instance, SECRET: secret, ALIAS_OF: version_id or "", LAYOUT: "3"}
    if file:
        labels[ALIAS_FILE] = file
    return labels


def read_former_aliases(label: str) -> Mapping[str, str]:
    """Return the file of each removed alias of a version, by its id; none if that is damaged."""
    try:
        return {str(alias_id): str(file) for alias_id, file in json.loads(label).items()}
    except (ValueError, AttributeError):
        return {}
