"""Says by its name whether a Docker secret is a hand-made one of an entry.

``adopt``, the guard and the rule on hand-made secrets in use all ask here. For an entry ``db`` with
``alias: pw`` and ``adopt_names: [old, "legacy-*"]``:

| name               | the guard allows its adoption | a rollout replaces it in a listed service |
| ------------------ | ----------------------------- | ----------------------------------------- |
| db, db_v7, pw, old | yes                           | yes                                       |
| legacy-7           | yes                           | no                                        |
| pw_v7, old_v7      | no                            | yes                                       |

Each of these may hold a former value of ``db``.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase

from bridge.model.configuration.desired import DesiredSecret
from bridge.model.versions.names import is_hand_made

_WILDCARDS = frozenset("*?[")


@dataclass(frozen=True, kw_only=True, slots=True)
class NameMatch:
    """A Docker secret's name that belongs to an entry; the flags are the columns of the table.

    Attributes:
        file: The entry's file that it stands for; empty for the whole entry.
    """

    file: str
    is_adoptable: bool
    is_replaceable: bool


def match_name(secret: DesiredSecret, docker_name: str) -> NameMatch | None:
    """Return how a name belongs to an entry; None if it does not."""
    for file, name in secret.names.items():
        if is_hand_made(name, docker_name):
            return NameMatch(file=file, is_adoptable=True, is_replaceable=True)

    former = secret.former_names
    listed = [file for name, file in former.items() if fnmatchcase(docker_name, name)]
    versioned = [file for name, file in former.items() if is_hand_made(name, docker_name)]
    if listed or versioned:
        file = (versioned or listed)[0]
        return NameMatch(file=file, is_adoptable=bool(listed), is_replaceable=bool(versioned))
    if is_hand_made(secret.name, docker_name):
        # The entry has ``files``, and this one may hold several of them together.
        return NameMatch(file="", is_adoptable=False, is_replaceable=False)
    return None


def name_patterns(secret: DesiredSecret) -> list[str]:
    """Return an entry's ``adopt_names`` that have wildcards, which no index of names can find."""
    if not (secret.adopt_names or secret.file_adopt_names):
        return []
    return [name for name in secret.former_names if not _WILDCARDS.isdisjoint(name)]


def entries_by_exact_name(secrets: Iterable[DesiredSecret]) -> dict[str, str]:
    """Return the entry that has each name exactly, for ``belongs_to_other_entry``."""
    return {name: secret.name for secret in secrets for name in secret.hand_made_base_names}


def belongs_to_other_entry(
    secret: DesiredSecret, docker_name: str, owners: Mapping[str, str]
) -> bool:
    """Return whether a name is another entry's: with an entry ``db_v2``, it is not of ``db``."""
    return docker_name in owners and docker_name not in secret.hand_made_base_names
