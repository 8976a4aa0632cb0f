"""Find out how old each version's value is.

Say that `db_v1` was written in January, and that `db_v2` repeats its password in June. The content
of `db_v2` then dates from January, so the write does not satisfy ``max_age``.

Content is as old as the earliest version that is known to have had the same bytes, apart from a
trailing newline. A new version is compared with earlier versions when it is created, and keeps the
result in a label. The label is written later for adopted versions, for versions from a release of
the bridge without that label, and when the configuration changes which files count.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.versions.target import SecretTarget
from bridge.model.configuration.desired import Format
from bridge.model.cycle.actions import Annotate, CreateSecret, EarlierContent
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.stored.content_dates import ContentDates, FieldRecord
from bridge.model.stored.same_content import has_same_value
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_nanoseconds, parse_seconds, timestamp
from bridge.model.versions.documents import KvDocument, Unreadable
from bridge.model.versions.labels import CONTENT
from bridge.model.versions.source import Identity, hand_made_identity

MAX_EARLIER_READS = 10
"""The limit on earlier versions read to date a new version. Vault keeps this many by default."""


def content_dates_by_version(
    versions: Sequence[SecretVersion], world: World, ageless: Collection[str] | None = None
) -> dict[str, ContentDates]:
    """Return the content dates of each version of one secret, by version id.

    Args:
        ageless: The names of the files that nobody rotates, and whose age is therefore ignored. It
            is None for a secret that is not configured any more.
    """
    if not any(_may_be_older_than_its_write(version, world) for version in versions):
        return {version.id: version.content_dates for version in versions}
    times = _content_dates_by_docker_id(versions, world)
    dates: dict[str, ContentDates] = {}
    newest_good: str | None = None
    served: list[SecretVersion] = []
    repeats = _version_ids_with_hand_made_value(versions)
    for version in sorted(
        versions, key=lambda v: (parse_nanoseconds(v.identity.created), v.remade)
    ):
        version_dates = _with_oldest_part(version, times, ageless)
        if _is_undated_repeat_of_pruned_version(version, times) and version_dates.is_older_than(
            version.identity.created
        ):
            # The pruned version with the same bytes counts as good, as in the status in Vault.
            newest_good = newest_good or version_dates.created
        if version.id in repeats:
            unchanged = True
        elif version.fields and version.fields.former and ageless is not None:
            unchanged = _replaces_no_field_that_ages(version, version.fields, ageless, served)
        else:
            unchanged = _only_repeats_old_content(version, version_dates, newest_good)
        dates[version.id] = replace(version_dates, unchanged=unchanged)
        if version.counts_as_working:
            served.append(version)
            newest_good = max(
                newest_good or version_dates.created, version_dates.created, key=parse_nanoseconds
            )
    return dates


def _with_oldest_part(
    version: SecretVersion, times: Mapping[str, str], ageless: Collection[str] | None
) -> ContentDates:
    """Return a version's dates, given those of the Docker secrets by id."""
    files = {file: times[stored.id] for file, stored in version.files.items()}
    if ageless is None and version.content_dates.oldest in files:
        return replace(version.content_dates, files=files)  # the label keeps the last choice
    return ContentDates.of(files, ageless or ()).with_oldest_field(version.fields, ageless or ())


def _version_ids_with_hand_made_value(versions: Sequence[SecretVersion]) -> set[str]:
    """Return the ids of the mirrored versions that have the value of a hand-made Docker secret.

    Such a version is no rotation, since services already had its value. Comparing content dates
    would not always show this: the value may have been in Vault before the Docker secret was made.
    """
    hand_made = [version for version in versions if version.identity.is_hand_made]
    mirrored = (version for version in versions if not version.adopted)
    return {v.id for v in mirrored if any(has_same_value(v, other) for other in hand_made)}


def _may_be_older_than_its_write(version: SecretVersion, world: World) -> bool:
    is_repeat = version.dated or version.same or version.unchanged
    return bool(is_repeat or version.adopted or _in_swarm_since(version, world))


def _in_swarm_since(version: SecretVersion, world: World) -> float | None:
    """Return since when services have had a value that was moved in; None for any other value."""
    if version.adopted:
        return version.created
    if version.secret not in world.swarm.variables or version.identity.version != 1:
        return None  # `adopt --copy` writes only a path's first version
    written = parse_seconds(version.identity.created)
    records = world.swarm.variables[version.secret]
    return min((each.since for each in records if each.since and written <= each.at), default=None)


def _replaces_no_field_that_ages(
    version: SecretVersion,
    record: FieldRecord,
    ageless: Collection[str],
    served: Sequence[SecretVersion],
) -> bool:
    """Return whether a version is no rotation; ``served`` has the earlier ones that have worked."""
    earlier = [other for other in served if other.identity != version.identity]
    records = [other.fields for other in earlier if other.fields]
    was_unchanged = version.content_dates.unchanged
    if was_unchanged:
        records.append(record)  # the version that had these values before may be pruned by now
    elif not earlier:
        return False  # no service is known to have had any content before
    return not record.is_rotation(version.identity.created, ageless, records)


def _only_repeats_old_content(
    version: SecretVersion, dates: ContentDates, newest_good: str | None
) -> bool:
    """Return whether a version without a record of its fields is no rotation.

    That is so if its content was first written before the version itself, and no later than the
    content of an earlier good version.

    Args:
        dates: The version's content dates.
        newest_good: The latest content date among the earlier good versions.
    """
    stored = version.dated
    if stored and stored.unchanged and not stored.is_older_than(dates.created):
        return True  # the good version that showed it may be pruned by now
    if not dates.is_older_than(version.identity.created):
        return False
    if version.remade and stored and stored.created == dates.created:
        return False  # `resync` kept the dates, and the first copy is not an earlier version
    if newest_good is None:
        return False  # no service is known to have had any content before
    return parse_nanoseconds(dates.created) <= parse_nanoseconds(newest_good)


def _content_dates_by_docker_id(versions: Sequence[SecretVersion], world: World) -> dict[str, str]:
    """Return when the bytes of each Docker secret were first written, by its id."""
    times: dict[str, str] = {}
    for version in versions:
        for file, stored in version.files.items():
            time = version.content_dates.files.get(file, version.identity.created)
            if (since := _in_swarm_since(version, world)) is not None:
                # Services often had the value long before somebody wrote it to Vault.
                in_swarm = hand_made_identity(version.identity.source, since).created
                time = min(time, in_swarm, key=parse_nanoseconds)
            times[stored.id] = time
    equals: dict[str, list[str]] = {}
    for one, other in _docker_id_pairs_with_same_value(versions):
        equals.setdefault(one, []).append(other)
        equals.setdefault(other, []).append(one)
    for version in versions:
        if _is_undated_repeat_of_pruned_version(version, times) and (
            before := _previous_version_created_time(version, world)
        ):
            times |= {stored.id: before for stored in version.files.values()}
    # All Docker secrets with equal bytes get the earliest time among them.
    earliest: dict[str, str] = {}
    for first in sorted(times, key=lambda secret_id: parse_nanoseconds(times[secret_id])):
        pending = [first]
        while pending:
            secret_id = pending.pop()
            if secret_id not in earliest:
                earliest[secret_id] = times[first]
                pending += equals.get(secret_id, ())
    return earliest


def _docker_id_pairs_with_same_value(
    versions: Sequence[SecretVersion],
) -> Iterator[tuple[str, str]]:
    """Yield the id pairs of Docker secrets whose labels say that they have the same value."""
    by_id = {version.id: version for version in versions}
    file_of = {stored.id: file for v in versions for file, stored in v.files.items()}
    for version in versions:
        files, others = version.files, set(version.unchanged | version.alike)
        if version.same in by_id:
            others.update(stored.id for stored in by_id[version.same].files.values())
        for other in others:
            if other in file_of and file_of[other] in files:
                yield files[file_of[other]].id, other


def _is_undated_repeat_of_pruned_version(version: SecretVersion, existing: Collection[str]) -> bool:
    """Return whether a version has the bytes of a pruned version, and no label with content dates.

    Its content is then older than the version itself, but no label says by how much.

    Args:
        existing: Ids of the Docker secrets of the versions that are not pruned.
    """
    if version.dated or version.adopted:
        return False
    return bool(version.same) and version.same not in existing


def _previous_version_created_time(version: SecretVersion, world: World) -> str | None:
    """Return when Vault created the version just before ``version``; None if that is unknown.

    If ``version`` repeats the content of any earlier version, that content is at least this old.
    """
    identity = version.identity
    document = world.vault.paths.get(identity.source)
    if not isinstance(document, KvDocument) or document.path_created != identity.path_created:
        return None
    previous = document.versions.get(identity.version - 1)
    if previous is None:
        return None
    return min(previous.created, identity.created, key=parse_nanoseconds)


def content_date_label_writes(targets: Iterable[SecretTarget], world: World) -> Iterator[Annotate]:
    """Yield a label write for each version whose stored content dates are missing or outdated.

    The evidence for auditors takes the dates from these labels.
    """
    for target in targets:
        older = (v for v in target.all_versions if _may_be_older_than_its_write(v, world))
        if target.unread or not any(older):
            continue
        dates = content_dates_by_version(
            target.all_versions, world, target.secret.never_rotated_files
        )
        for version in target.all_versions:
            version_dates = dates[version.id]
            if _needs_content_date_label(version_dates, version):
                why = (
                    f"its content last changed at {timestamp(parse_seconds(version_dates.created))}"
                )
                put = {CONTENT: version_dates.write()}
                yield Annotate.for_version(version, reason=Reason.CONTENT_DATED, why=why, put=put)


def _needs_content_date_label(dates: ContentDates, version: SecretVersion) -> bool:
    if version.dated:
        return dates != version.dated
    if dates.unchanged or dates.field:
        return True
    return any(time != version.identity.created for time in dates.files.values())


def with_earlier_content(target: SecretTarget, context: Context) -> SecretTarget:
    """Return ``target`` with the earlier versions and their content dates in its create action.

    The action compares the new value with those versions, to find out when the value was first
    written.
    """
    create = target.create
    if not isinstance(create, CreateSecret):
        return target
    ageless = target.secret.never_rotated_files
    dates = content_dates_by_version(target.all_versions, context.world, ageless)
    copies = [version for version in target.versions if version.identity == create.identity]
    earlier = EarlierContent(
        dates=dates,
        in_vault=_earlier_versions_to_read_from_vault(target, create.identity, context),
        recreated=_content_dates_kept_when_mirrored_again(copies, target, dates),
        ageless=ageless,
        versions=tuple(target.all_versions),
    )
    return replace(target, create=replace(create, earlier_content=earlier))


def _earlier_versions_to_read_from_vault(
    target: SecretTarget, current: Identity, context: Context
) -> tuple[Identity, ...]:
    """Return the earlier versions that must be read from Vault to date a new value, oldest first.

    The new value is compared with earlier ones, to find out when it was first written. These
    versions have no Docker secret to compare it with: they were pruned, never mirrored, or mirrored
    in another format.
    """
    secret = target.secret
    if secret.max_age is None or secret.content.lease:
        return ()  # former values are read only where a policy needs the age
    document = context.vault.result_for(secret.source)
    if isinstance(document, Unreadable):
        return ()
    comparable = {v.identity for v in target.versions if v.shape == secret.content.shape}
    readable = secret.source.versions(document, context.now)
    earlier = [
        identity for identity in readable if identity < current and identity not in comparable
    ]
    return tuple(reversed(earlier[:MAX_EARLIER_READS]))


def _content_dates_kept_when_mirrored_again(
    copies: Sequence[SecretVersion], target: SecretTarget, dates: Mapping[str, ContentDates]
) -> ContentDates | None:
    """Return the content dates to carry over when a Vault version is mirrored a second time.

    The command `resync` does that to apply a changed format. The same value in another format is
    not a rotation, so it keeps its age. The result is None if the Vault version was not mirrored
    before, or if the secret now takes another field of it.

    Args:
        copies: The existing Docker secrets that mirror that Vault version, newest first.
    """
    if not copies:
        return None
    former, content = copies[0], target.secret.content
    was_raw = former.shape.startswith(f"{Format.RAW}:")
    same_field = f"{former.shape}:".startswith(f"{Format.RAW}:{content.field}:")
    if was_raw and content.format == Format.RAW and not same_field:
        return None  # another field is another value
    return dates[former.id]


def oldest_running_content_date(
    versions: Sequence[SecretVersion], world: World, ageless: Collection[str] | None = None
) -> float | None:
    """Return the oldest content date among the versions that running or starting tasks have.

    The result is None until some task with one of the versions is actually running.
    """
    if not _has_running_task(versions, world):
        return None
    dates = content_dates_by_version(versions, world, ageless)
    used = version_with_oldest_content(versions, dates, world)
    return parse_seconds(dates[used.id].created) if used else None


def version_with_oldest_content(
    versions: Iterable[SecretVersion], dates: Mapping[str, ContentDates], world: World
) -> SecretVersion | None:
    """Return the version with the oldest content among those that running or starting tasks have.

    This need not be the version with the lowest number: `vault kv rollback` writes old content as a
    new version.
    """
    live = (version for version in versions if version.id in world.swarm.secret_ids_of_live_tasks)
    return min(live, key=lambda v: (parse_nanoseconds(dates[v.id].created), v.order), default=None)


def oldest_running_version(versions: Sequence[SecretVersion], world: World) -> Identity | None:
    """Return the oldest version that a running or starting task has.

    The result is None until some task with a version is actually running. The engine lists new
    tasks before it starts them, and a service that is getting its first version still runs without
    the secret at that time.
    """
    if not _has_running_task(versions, world):
        return None
    live = world.swarm.secret_ids_of_live_tasks
    return min((version.identity for version in versions if version.id in live), default=None)


def _has_running_task(versions: Iterable[SecretVersion], world: World) -> bool:
    return any(version.id in world.swarm.secret_ids_of_running_tasks for version in versions)
