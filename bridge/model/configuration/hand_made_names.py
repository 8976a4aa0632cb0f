"""Decides from its name whether a hand-made Docker secret belongs to a configured secret.

``adopt``, the guard, rollouts, and the checks for stale deploys and for hand-made secrets in use
all use this module. An entry is one secret in the configuration. For an entry ``db`` with
``alias: pw`` and ``adopt_names: [old, "legacy-*"]``:

| name               | the guard allows its adoption | a rollout replaces it in a listed service |
| ------------------ | ----------------------------- | ----------------------------------------- |
| db, db_v7, pw, old | yes                           | yes                                       |
| legacy-7           | yes                           | no                                        |
| pw_v7, old_v7      | no                            | yes                                       |

A Docker secret with any of these names may hold a former value of ``db``.

Only the names that the bridge would make, or that the user has listed, count. An entry ``smtp``
with ``files`` makes names such as ``smtp_user``, so a Docker secret ``smtp`` is somebody else's.
"""

from collections.abc import Container, Iterable, Mapping
from dataclasses import dataclass
from fnmatch import fnmatchcase

from bridge.model.configuration.desired import DesiredSecret
from bridge.model.versions.names import is_named_like_hand_made_version

_WILDCARDS = frozenset("*?[")


@dataclass(frozen=True, kw_only=True, slots=True)
class NameMatch:
    """How the name of a hand-made Docker secret matches a configured secret.

    Attributes:
        file: The secret's file that the Docker secret stands for; empty for the whole secret.
        is_adoptable: Whether the guard allows the Docker secret to be adopted.
        is_replaceable: Whether a rollout replaces the Docker secret in a listed service.
    """

    file: str
    is_adoptable: bool
    is_replaceable: bool


def match_hand_made_name(secret: DesiredSecret, docker_name: str) -> NameMatch | None:
    """Return how a Docker secret's name matches a configured secret; None if it does not."""
    return match_file_names(secret.names, secret.former_names, docker_name)


def match_file_names(
    names: Mapping[str, str],
    former: Mapping[str, str],
    docker_name: str,
    owners: Container[str] = (),
) -> NameMatch | None:
    """Return how a Docker secret's name matches the files of a secret; None if it does not.

    Args:
        names, former: The secret's ``names`` and ``former_names``.
        owners: The names of all entries, from ``secret_names_by_hand_made_name``. An entry
            ``db_v2`` keeps that name from being a hand-made version of ``db``.
    """
    if docker_name in owners and docker_name not in (*names.values(), *former):
        return None
    for file, name in names.items():
        if is_named_like_hand_made_version(name, docker_name):
            return NameMatch(file=file, is_adoptable=True, is_replaceable=True)

    listed = [file for name, file in former.items() if fnmatchcase(docker_name, name)]
    versioned = [
        file for name, file in former.items() if is_named_like_hand_made_version(name, docker_name)
    ]
    if listed or versioned:
        file = (versioned or listed)[0]
        return NameMatch(file=file, is_adoptable=bool(listed), is_replaceable=bool(versioned))
    return None


def why_not_adoptable(secret: DesiredSecret) -> str:
    """Return why a secret cannot adopt hand-made Docker secrets as versions; empty if it can."""
    if secret.leased or secret.content.lease:
        return f"{secret.name} is a leased credential, so it cannot adopt a secret without a lease"
    if secret.content.files or secret.content.every_field:
        return f"{secret.name} has several files, and such a secret cannot be adopted"
    return ""


def wildcard_adopt_names(secret: DesiredSecret) -> list[str]:
    """Return a secret's ``adopt_names`` that have wildcards, and so cannot be looked up by name."""
    if not (secret.adopt_names or secret.file_adopt_names):
        return []
    return [name for name in secret.former_names if not _WILDCARDS.isdisjoint(name)]


def secret_names_by_hand_made_name(secrets: Iterable[DesiredSecret]) -> dict[str, str]:
    """Map each name that a hand-made Docker secret may have to the configured secret's name.

    For example, ``old`` maps to ``db`` if ``db`` has ``adopt_names: [old]``. The result is the
    ``owners`` argument of ``belongs_to_other_entry``.
    """
    return {name: secret.name for secret in secrets for name in secret.hand_made_base_names}


def belongs_to_other_entry(
    secret: DesiredSecret, docker_name: str, owners: Mapping[str, str]
) -> bool:
    """Return whether a Docker secret's name belongs to a configured secret other than ``secret``.

    For example, if ``db_v2`` is itself configured, that name is not a hand-made version of ``db``.
    """
    return docker_name in owners and docker_name not in secret.hand_made_base_names
