"""Aliases: Docker secrets with a fixed name and the bytes of one file of one version.

A stack file refers to the alias permanently. The bridge switches an alias to another version by
removing and recreating it, so its id changes with each switch.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass

from bridge.model.stored.docker_secret import SECRET, DockerSecret
from bridge.model.versions.labels import ALIAS_FILE, ALIAS_OF, INSTANCE, LAYOUT, PREFIX

_STACK_LABELS = "com.docker.stack."

_MAX_RECORDED_ALIASES = 200
"""The most alias ids that a version's label keeps. Only repeated rollbacks add many."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Alias:
    """A Docker secret with a fixed name that holds a copy of one version's file.

    Each switch to another version creates a new Docker secret, and so a new ``Alias``.

    Attributes:
        file: The entry of the secret's ``files`` that it holds; empty without ``files``.
        version_id: The id of the version whose bytes it holds. For an adopted alias, this is the
            alias's own id, or None if ``adopt`` could not compare it with Vault.
    """

    id: str
    name: str
    instance: str
    secret: str
    file: str
    version_id: str | None

    @property
    def is_a_version(self) -> bool:
        """Whether the alias is a hand-made Docker secret that was adopted as a version.

        That version then has no Docker secret ``name_vN`` besides the alias.
        """
        return self.version_id == self.id

    @classmethod
    def read(cls, secret: DockerSecret) -> Alias | None:
        """Parse a Docker secret's labels; return None if it is not an alias."""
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

    They declare version 3 of the label format, so that bridges from before aliases refuse them.
    Such a bridge would otherwise revoke a credential that the alias still holds.
    """
    labels = {INSTANCE: instance, SECRET: secret, ALIAS_OF: version_id or "", LAYOUT: "3"}
    if file:
        labels[ALIAS_FILE] = file
    return labels


def read_former_aliases(label: str) -> Mapping[str, str]:
    """Parse the label ``aliased``, which lists the aliases that hold or held a version.

    Return each alias's file by alias id; nothing if the label is damaged.
    """
    try:
        return {str(alias_id): str(file) for alias_id, file in json.loads(label).items()}
    except ValueError, AttributeError:
        return {}


def former_aliases_label(recorded: Mapping[str, str], new: Mapping[str, str]) -> str:
    """Return the value of the label ``aliased``, which lists the aliases that held a version.

    ``recorded`` is the label's present content, and ``new`` is added. Both map alias ids to files.
    Only the latest entries are kept.
    """
    return json.dumps(dict([*recorded.items(), *new.items()][-_MAX_RECORDED_ALIASES:]))


def labels_of_other_tools(labels: Mapping[str, str]) -> dict[str, str]:
    """Return the labels that other tools put on an alias, such as Portainer's access labels.

    A switch copies them to the new alias. A stack's labels are left out, since ``docker stack rm``
    would otherwise remove the alias.
    """
    return {
        label: value
        for label, value in labels.items()
        if not label.startswith((PREFIX, _STACK_LABELS))
    }


def write_foreign_labels(labels: Mapping[str, str]) -> str | None:
    """Serialise the labels that other tools have put on an alias; None if there are none.

    The result is stored in the label ``others.<alias>``.
    """
    others = labels_of_other_tools(labels)
    return json.dumps(others, sort_keys=True, ensure_ascii=False) if others else None


def read_foreign_labels(label: str) -> dict[str, str]:
    """Parse the output of ``write_foreign_labels``; empty if the label is damaged."""
    try:
        return labels_of_other_tools({key: str(value) for key, value in json.loads(label).items()})
    except ValueError, AttributeError:
        return {}
