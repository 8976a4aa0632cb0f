"""List the versions that a rollback may return to.

Automatic rollbacks, the `rollback` command and the advice to run it all use this list.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable

from bridge.decide.versions.withheld import HandoutPurpose, VersionFacts, is_usable
from bridge.model.stored.secret_version import SecretVersion


def rollback_targets(
    versions: Iterable[SecretVersion],
    current: SecretVersion | None,
    purpose: HandoutPurpose,
    facts_of: Callable[[SecretVersion], VersionFacts],
) -> list[SecretVersion]:
    """Return the usable versions that are older than ``current``, in order of preference.

    Newer versions come first, as in ``versions``. Versions that have failed are moved to the end. A
    failed version keeps its place if the service that is being rolled back has baked on it.

    Args:
        current: The version to roll back from; None if it is not mirrored yet.
        facts_of: A function that returns a version's ``VersionFacts``. These also name the service
            that is being rolled back.
    """
    sound, failed = [], []
    for version in versions:
        facts = facts_of(version)
        if current and version.order >= current.order:
            continue
        if not is_usable(version, purpose, facts):
            continue
        if version.is_baked_or_never_failed(facts.service_id or ""):
            sound.append(version)
        else:
            failed.append(version)
    return sound + failed
