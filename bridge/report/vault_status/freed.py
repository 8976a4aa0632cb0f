"""Lists the former values that may be revoked after a complete rotation, for ``wait`` to name."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from dataclasses import replace

from bridge.model.stored.content_dates import FieldRecord
from bridge.model.stored.replaced import ReplacedVersion
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds
from bridge.model.versions.source import HAND_MADE_VERSION
from bridge.model.versions.version_name import display_name_of_version
from bridge.report.vault_status.completion import ids_with_same_value
from bridge.report.vault_status.documents import FreedValue


def values_made_revocable_by(
    complete: SecretVersion,
    versions: Sequence[SecretVersion],
    swarm: SwarmView,
    outside_vault: Collection[str] = (),
) -> tuple[FreedValue, ...]:
    """Return the former values that may be revoked after a rotation; empty if they are not known.

    The caller must have checked that none of the former values is still needed.

    Args:
        complete: The version that has replaced them, and that all services now run.
        outside_vault: The ids of the versions whose number does not stand for them in Vault.
    """
    names_in_use = {alias.name for alias in swarm.aliases_of(complete.instance, complete.secret)}
    names_in_use.add(complete.docker_name)
    same = ids_with_same_value(complete, versions)
    records = [version.fields for version in versions if version.id in same and version.fields]
    freed = []
    for entry in dict.fromkeys(_replaced_versions(complete, versions)):
        is_name_reused = entry.docker_name in names_in_use
        value = _as_revocable_value(entry, complete, outside_vault, is_name_reused=is_name_reused)
        fields = _revocable_fields(entry, records)
        if fields is None or fields:
            freed.append(replace(value, fields=tuple(sorted(fields or ()))))
    return tuple(dict.fromkeys(freed))


def _revocable_fields(entry: ReplacedVersion, records: Sequence[FieldRecord]) -> set[str] | None:
    """Return a former version's fields whose values may be revoked; None if no record tells.

    Args:
        records: Those of the versions with the present values, newest first.
    """
    successors = [record for record in records if record.former and record.former.id == entry.id]
    uncompared = {name for record in successors for name in record.uncompared}
    for record in records:
        if record.has_compared(entry.id):
            moved = record.moved.get(entry.id, ())
            return uncompared.union(record.gone.get(entry.id, ())).difference(moved)
    return uncompared or None


def _replaced_versions(
    complete: SecretVersion, versions: Sequence[SecretVersion]
) -> list[ReplacedVersion]:
    """Return the versions that services had when the rotation to ``complete`` began."""
    same = ids_with_same_value(complete, versions)
    good = [version for version in versions if version.counts_as_working and version.id not in same]
    # A copy from `resync` has no label of its own.
    labelled = next((v for v in versions if v.identity == complete.identity and v.replaces), None)
    if labelled is None:
        return [v.as_replaced_version(complete.identity) for v in _last_replaced(complete, good)]
    # The label cannot know what was adopted or rolled out after it was written.
    further = (v for v in good if parse_seconds(v.good) > labelled.managed_since)
    recorded = [entry for entry in labelled.replaces if entry.id not in same]
    return [*recorded, *(version.as_replaced_version(complete.identity) for version in further)]


def _last_replaced(complete: SecretVersion, good: Sequence[SecretVersion]) -> list[SecretVersion]:
    """Return the newest of ``good``, and any older ones declared unused at the same time."""
    if not good or (good[0].identity.is_hand_made and complete.since):
        return []  # a version in between is gone, and a list without it would mislead
    last, *older = good
    return [last, *(version for version in older if last.unused and version.unused == last.unused)]


def _as_revocable_value(
    entry: ReplacedVersion,
    complete: SecretVersion,
    outside_vault: Collection[str],
    *,
    is_name_reused: bool,
) -> FreedValue:
    if entry.number and entry.id in outside_vault:
        # After a restore, Vault may have counted past a number that it has given to another value.
        entry = replace(entry, number=None)
    if entry.number is None:
        text = f"{entry.docker_name} (its number no longer applies in Vault)"
    else:
        name = display_name_of_version(
            complete.secret,
            entry.number,
            entry.docker_name,
            has_files=bool(complete.file),
            is_generation=complete.identity.source.leased,
        )
        text = str(name)
    if is_name_reused:
        text = f"the former {text}"  # the Docker secret of that name has the new value now
    elif entry.number == HAND_MADE_VERSION:
        text = f"the hand-made {text}"  # its name may end in the number of Vault's new version
    return FreedValue(text, entry.docker_name, entry.number or None)
