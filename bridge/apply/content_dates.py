"""Finds how a new version's content relates to that of earlier versions, for its labels.

Say that version 4 changes `password`, and version 5 only the field `note`. The file with the
password is then as old as version 4, which is the age that ``max_age`` checks. Its content is
unchanged since version 4, so ``wait`` can still confirm that rotation.
"""

from __future__ import annotations

from dataclasses import replace

from bridge.apply.contents import ContentComparer, FileContents
from bridge.apply.version_reader import ReadVersion
from bridge.errors import ContentRefused, VaultError
from bridge.model.content.payload import render_files
from bridge.model.cycle.actions import CreateSecret
from bridge.model.stored.content_dates import ContentDates, FieldRecord
from bridge.model.stored.docker_secret import StoredFile
from bridge.model.stored.replaced import ContentOrigin, ReplacedVersion
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.labels import REMADE


def content_dates_of(
    comparer: ContentComparer,
    action: CreateSecret,
    data: FileContents,
    record: FieldRecord,
) -> ContentDates | None:
    """Return when each file of a new version first had its value.

    Return None if all the values are new, so that no file is older than the version. A version that
    is being created for a second time gets dates even then.
    """
    earlier, created = action.earlier_content, action.identity.created
    times: dict[str, str] = {}
    for file in data:
        if time := _oldest_content_date_in_swarm(comparer, action, file):
            times[file] = time
    if recreated := earlier.recreated:  # `resync` keeps the dates
        for file in data:
            time = recreated.files.get(file, recreated.created)
            times[file] = min(times.get(file, time), time, key=parse_nanoseconds)
    files = {file: min(times.get(file, created), created, key=parse_nanoseconds) for file in data}
    dates = ContentDates.of(files, earlier.ageless).with_oldest_field(record, earlier.ageless)
    dates = replace(dates, unchanged=_is_not_a_rotation(action, record))
    # A recreated version always gets dates: in the evidence they replace those of its first copy.
    return dates if times or dates.field or dates.unchanged or REMADE in action.labels else None


def _is_not_a_rotation(action: CreateSecret, record: FieldRecord) -> bool:
    earlier = action.earlier_content
    if earlier.recreated:
        return earlier.recreated.unchanged
    served = [v for v in earlier.versions if v.counts_as_working]
    if not served:
        return False  # no service has had any content yet
    records = [version.fields for version in served if version.fields]
    return not record.is_rotation(action.identity.created, earlier.ageless, records)


def _oldest_content_date_in_swarm(
    comparer: ContentComparer, action: CreateSecret, file: str
) -> str | None:
    """Return the oldest content date among the Docker secrets that equal a new version's ``file``.

    The result is None if no existing Docker secret holds that value.
    """
    candidates: list[tuple[str, StoredFile]] = []
    for version_id, dates in action.earlier_content.dates.items():
        files = action.files[version_id]
        # A version without this file may have its bytes under another name.
        names = [file] if file in files else list(files)
        candidates += [(dates.files.get(name, dates.created), files[name]) for name in names]
    candidates.sort(key=lambda candidate: parse_nanoseconds(candidate[0]))
    return next(
        (time for time, stored in candidates if comparer.has_same_value(stored, file)), None
    )


def version_that_introduced_content(
    read: ReadVersion,
    action: CreateSecret,
    data: FileContents,
    identical_id: str | None,
) -> ContentOrigin | None:
    """Return the Vault version since which a new version's content has been unchanged.

    If version 4 changes the password, and version 5 only a field that the secret does not use, the
    result for 5 is version 4. It is None for a secret's first version, and for a version that
    `resync` creates again.

    Args:
        identical_id: Id of the newest earlier Docker secret with identical bytes.
    """
    if action.preceding is None:
        return None
    preceding, first = action.preceding, action.identity
    # A rotation and a patch between two polls leave the rotation's own version unmirrored.
    for version in action.unmirrored:
        try:
            fields = read(version)
            files = render_files(fields, action.content) if fields else {}
        except (VaultError, ContentRefused):
            break  # this must never hold up a rotation
        if not files or any(files[file].reveal() != data[file].reveal() for file in data):
            break
        first = version
    former = preceding.identity
    is_same_path = (first.source, first.path_created) == (former.source, former.path_created)
    if identical_id == preceding.id and is_same_path and first.version == former.version + 1:
        return _origin_of_repeated_content(preceding, action)
    rotated = identical_id is None
    return ContentOrigin(first.version, first.created, rotated, through=action.identity.version)


def _origin_of_repeated_content(preceding: SecretVersion, action: CreateSecret) -> ContentOrigin:
    """Return which version introduced a value that a new version repeats from ``preceding``.

    Say that version 4 introduced the value, and version 5 repeats it. The result for version 6 is
    then version 4 too. If the rotation to that value is still unfinished, version 6 becomes part of
    that rotation, and the result's ``through`` is 6.
    """
    since = preceding.since or ContentOrigin(preceding.identity.version, preceding.identity.created)
    through = since.through or since.version
    # The order of events decides, since Vault's clock and the bridge's may differ.
    if through == preceding.identity.version and action.is_rotation_open:
        through = action.identity.version
    return replace(since, through=through)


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
