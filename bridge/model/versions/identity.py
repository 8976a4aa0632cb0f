"""Identities: what tells one version of a secret from every other (I12).

Vault counts the versions of a path that was deleted and written again from 1 again. So the name
``db_password_v1`` alone does not tell which content a Docker secret holds; the identity does.
"""

from __future__ import annotations

from dataclasses import dataclass
from datetime import UTC, datetime
from functools import total_ordering

from bridge.model.text.times import instant
from bridge.model.versions.source import Source


@total_ordering
@dataclass(frozen=True, slots=True)
class Identity:
    """One version of one life of a KV v2 path, or one generation of a role's credential.

    A path has a new life each time that its metadata was deleted. "Newer" orders by the life first,
    then by the number.

    Attributes:
        path_created: Vault's ``created_time`` of the key, as Vault wrote it; ``ONE_LIFE`` for a
            generation, since a role does not start again.
        version: The KV v2 version number, or that of the generation; ``BY_HAND`` for an adopted
            Docker secret that equals no version of Vault.
        created: Vault's ``created_time`` of the version, or of a generation ``issue_time`` of its
            lease or ``last_vault_rotation`` of its static role, as Vault wrote it.
    """

    source: Source
    path_created: str
    version: int
    created: str

    def __lt__(self, other: Identity) -> bool:
        return self.order < other.order

    @property
    def by_hand(self) -> bool:
        """Whether somebody made it by hand, and Vault does not have it: it is kept nowhere else."""
        return self.version == BY_HAND

    @property
    def order(self) -> tuple[int, int, int]:
        """The sort key; a restored snapshot may give one number twice, hence ``created``."""
        return instant(self.path_created), self.version, instant(self.created)


ONE_LIFE = "1970-01-01T00:00:00Z"
"""The ``path_created`` of every generation: a role has one life."""

BY_HAND = 0
"""The number of what was made by hand. Vault and the bridge count from 1."""


def made_by_hand(source: Source, created: float) -> Identity:
    """Return the identity of an adopted Docker secret that Vault has no version of.

    It is older than every version of its source, and among those made by hand the later is newer.

    Args:
        created: When the engine made it, seconds since the epoch.
    """
    exact = datetime.fromtimestamp(created, UTC).isoformat(timespec="microseconds")
    return Identity(source, ONE_LIFE, BY_HAND, exact.replace("+00:00", "Z"))
