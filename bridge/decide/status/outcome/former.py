"""Finds the values that the complete version has freed.

Say that all tasks have moved from `db_v1` to `db_v2`. The value of `db_v1` is still "in use" while
anything needs it, such as an alias or a task on a node that is down. After that it is "unused".
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, replace
from typing import Literal

from bridge.decide.context import Context
from bridge.decide.versions.aliases import may_task_have_adopted_value
from bridge.decide.versions.use import freed_fields
from bridge.model.stored.content_dates import FieldRecord
from bridge.model.stored.replaced import ReplacedVersion
from bridge.model.stored.same_content import version_ids_with_same_value
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.stored.shared_values import NOTHING_SHARED, stored_shared_values
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds
from bridge.model.versions.outcome import FreedValue, OtherPlace
from bridge.model.versions.source import HAND_MADE_VERSION
from bridge.model.versions.version_name import display_name_of_version

FormerState = Literal[
    "in use",  # it may still be needed
    "unused",
    "unchanged",  # the present version has the same value
    "none",  # no former version is known, or none is known to have worked
]


@dataclass(frozen=True, kw_only=True, slots=True)
class Retirement:
    """How far the complete version has retired the values before it. By default all are in use.

    Attributes:
        of_write: The state of the value that the complete version itself has replaced.
        of_rotation: The state of the value from before the last change of content. If v2 changed
            the value and v3 repeats v2, that is the value of v1.
        needed: The versions with another value that must still stay valid.
        number: The newest version with another value that has worked; None if there is none, or if
            its number does not stand for it in Vault.
        freed: The values that the rotation frees once they are unused; empty if they are not known.
            A value has no fields if no record has their names.
        places: The fields of other secrets that keep one of those values in use.
        unread: The versions that the bridge could not read, to compare those values with others.
        lost: The versions in use of other secrets that Vault no longer has.
    """

    of_write: FormerState = "in use"
    of_rotation: FormerState = "in use"
    needed: Sequence[SecretVersion] = ()
    number: int | None = None
    freed: tuple[FreedValue, ...] = ()
    places: tuple[OtherPlace, ...] = ()
    unread: tuple[str, ...] = ()
    lost: tuple[str, ...] = ()


def retirement_before(
    complete: SecretVersion,
    versions: Sequence[SecretVersion],
    outside_vault: Collection[str],
    context: Context,
    *,
    has_hand_made: bool,
) -> Retirement:
    """Return what became of the values before Vault's current version, which all services have.

    Args:
        versions: The secret's versions, newest first.
        outside_vault: The ids of the versions whose number does not stand for them in Vault.
        has_hand_made: Whether a hand-made Docker secret may hold a former value.
    """
    swarm = context.swarm
    same = _ids_with_same_value(complete, versions)
    others = [version for version in versions if version.id not in same]
    has_users = _has_users(complete, versions, swarm)
    needed = list(_needed_versions(complete, others, context, has_users=has_users))
    if may_task_have_adopted_value(versions, swarm):
        return Retirement(needed=needed)

    replaced = _replaced_versions(complete, versions, same) or others
    shared = (stored_shared_values(complete) or NOTHING_SHARED).about(each.id for each in replaced)
    state: FormerState = "in use" if needed or has_hand_made or shared.is_open else "unused"
    earlier = [version for version in versions if version.identity != complete.identity]
    of_write = _state_for_write(complete, earlier, same, state, has_users=has_users)
    return Retirement(
        of_write="in use" if has_hand_made else of_write,
        of_rotation=state if _has_content_rotated(complete, earlier, same) else "unchanged",
        needed=needed,
        number=_replaced_number(complete, others, outside_vault),
        freed=tuple(dict.fromkeys(_freed_values(complete, versions, same, outside_vault, swarm))),
        places=shared.lasting_places(complete.identity.source.full_path),
        unread=tuple(filter(None, shared.uncompared.values())),
        lost=shared.lost,
    )


def _ids_with_same_value(complete: SecretVersion, versions: Sequence[SecretVersion]) -> set[str]:
    # `resync` mirrors a Vault version again, into another Docker secret.
    copies = [version for version in versions if version.identity == complete.identity]
    return set[str]().union(*(version_ids_with_same_value(copy, versions) for copy in copies))


def _has_users(
    complete: SecretVersion, versions: Sequence[SecretVersion], swarm: SwarmView
) -> bool:
    """Return whether a secret is leased, a service or task has it, or an alias is behind."""
    is_used = any(
        v.id in swarm.services_by_secret or v.id in swarm.tasks_by_secret for v in versions
    )
    former_ids = (version.id for version in versions if version.id != complete.id)
    is_aliased = not swarm.version_ids_held_by_aliases.isdisjoint(former_ids)
    return bool(complete.leased or is_used or is_aliased)


def _needed_versions(
    complete: SecretVersion, others: Sequence[SecretVersion], context: Context, *, has_users: bool
) -> Iterator[SecretVersion]:
    freed = freed_fields(complete, others, context.swarm, context.now)
    source = complete.identity.source
    for version in others:
        if version.leased:
            stays_valid = version.leased.unrevocable or not source.revokes
            is_over = bool(version.leased.gone_at or (version.leased.retiring and stays_valid))
        else:
            # A secret without users gets no label `unused`. Between `docker stack rm` and the next
            # deploy, that would take away the only version that is known to work.
            gets_label = has_users and version.identity.source == source
            lacks_label = gets_label and not (version.unused or version.is_lost_in_restore)
            is_over = version.id in freed and not (freed[version.id].pending or lacks_label)
        if not is_over:
            yield version


def _state_for_write(
    complete: SecretVersion,
    earlier: Sequence[SecretVersion],
    same: Collection[str],
    state: FormerState,
    *,
    has_users: bool,
) -> FormerState:
    if not has_users and not any(version.counts_as_working for version in earlier):
        return "none"  # a version that never ran may hold the new password beside a wrong host
    if _repeats_previous_value(complete, earlier, same):
        return "unchanged"
    # A generation is pruned as soon as its credential has ended, so only the number shows it.
    has_earlier_generation = complete.identity.source.leased and complete.identity.version > 1
    return state if earlier or has_earlier_generation else "none"


def _has_content_rotated(
    complete: SecretVersion, earlier: Sequence[SecretVersion], same: Collection[str]
) -> bool:
    """Return whether the first version with the present bytes has replaced a value."""
    if not (complete.since and complete.since.rotated):
        return False
    record = complete.fields if complete.since.version == complete.identity.version else None
    # Other bytes may have the same values, as after an added field.
    return (
        not record or bool(record.replaced) or not _repeats_previous_value(complete, earlier, same)
    )


def _repeats_previous_value(
    complete: SecretVersion, earlier: Sequence[SecretVersion], same: Collection[str]
) -> bool:
    """Return whether the version ``complete`` has the same value as the one that it replaced."""
    # After `vault kv rollback` the preceding version is the bad one, which was never proved.
    replaced = next((version for version in earlier if version.counts_as_working), None)
    if (replaced and replaced.id in same) or (replaced is None and complete.same):
        return True
    if replaced and not replaced.identity.is_hand_made:
        return False
    if complete.since and complete.since.rotated:
        return False
    # The predecessor may have differed only in a trailing newline, and may be gone by now: a
    # switch removes an adopted alias, while older hand-made Docker secrets stay.
    return bool(complete.alike) and complete.content_dates.unchanged


def _replaced_number(
    complete: SecretVersion, others: Sequence[SecretVersion], outside_vault: Collection[str]
) -> int | None:
    good = [version for version in others if version.counts_as_working]
    if not good and complete.replaces:
        return complete.replaces[0].number or None  # it was pruned before the versions in between
    if not good or good[0].id in outside_vault:
        return None
    return good[0].as_replaced_version(complete.identity).number


def _freed_values(
    complete: SecretVersion,
    versions: Sequence[SecretVersion],
    same: Collection[str],
    outside_vault: Collection[str],
    swarm: SwarmView,
) -> Iterator[FreedValue]:
    records = [version.fields for version in versions if version.id in same and version.fields]
    for entry in _replaced_versions(complete, versions, same):
        fields = _unused_fields(entry, records)
        if fields is None or fields:
            # After a restore, Vault may have counted past a number that it gave to another value.
            is_reused = entry.number and entry.id in outside_vault
            number = None if is_reused else entry.number
            name = _name_of(replace(entry, number=number), complete, swarm)
            yield FreedValue(name, entry.docker_name, number or None, tuple(sorted(fields or ())))


def _unused_fields(entry: ReplacedVersion, records: Sequence[FieldRecord]) -> set[str] | None:
    """Return a former version's fields whose values are gone; None if no record tells.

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
    complete: SecretVersion, versions: Sequence[SecretVersion], same: Collection[str]
) -> list[ReplacedVersion]:
    """Return the versions that services had when the rotation to ``complete`` began."""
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


def _name_of(entry: ReplacedVersion, complete: SecretVersion, swarm: SwarmView) -> str:
    name: object = f"{entry.docker_name} (its number no longer applies in Vault)"
    if entry.number is not None:
        name = display_name_of_version(
            complete.secret,
            entry.number,
            entry.docker_name,
            has_files=bool(complete.file),
            is_generation=complete.identity.source.leased,
        )
    aliases = (alias.name for alias in swarm.aliases_of(complete.instance, complete.secret))
    if entry.docker_name in (complete.docker_name, *aliases):
        return f"the former {name}"  # the Docker secret of that name has the new value now
    if entry.number == HAND_MADE_VERSION:
        return f"the hand-made {name}"  # its name may end in the number of Vault's new version
    return str(name)
