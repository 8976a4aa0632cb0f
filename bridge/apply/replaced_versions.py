"""Finds the versions whose values a new version takes out of use."""

from __future__ import annotations

from bridge.apply.contents import ContentComparer, FileContents
from bridge.model.cycle.actions import CreateSecret
from bridge.model.stored.replaced import ContentOrigin, ReplacedVersion


def versions_replaced_by(
    action: CreateSecret, since: ContentOrigin | None, data: FileContents, comparer: ContentComparer
) -> list[ReplacedVersion]:
    """Return the earlier versions whose values a new version replaces, for its label ``replaces``.

    The newest comes first. A version with the same value as the new one is left out.
    """
    replaced = {}
    for version in action.outgoing:
        # The label `same` names only one equal version, and hand-made ones may be duplicates.
        files = version.files
        stays = all(file in files and comparer.has_same_value(files[file], file) for file in data)
        if not stays:
            replaced[version.id] = version.as_replaced_version(action.identity)

    preceding = action.preceding
    if preceding and preceding.since and since and since.created == preceding.since.created:
        # A write to another field continues the rotation, whose own Docker secret may be pruned.
        replaced = {entry.id: entry for entry in preceding.replaces} | replaced
    return list(replaced.values())
