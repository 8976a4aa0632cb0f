"""Finds when each file of a new version first had its value, by comparing earlier versions.

Say that version 5 changes only the field `note`, and `password` has been the same since version 2.
The file with the password is then as old as version 2, which is the age that ``max_age`` checks.
"""

from __future__ import annotations

from dataclasses import replace

from bridge.apply.contents import ContentComparer, FileContents
from bridge.model.cycle.actions import CreateSecret
from bridge.model.stored.content_dates import ContentDates, FieldRecord
from bridge.model.stored.docker_secret import StoredFile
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


def has_only_earlier_values(dates: ContentDates | None, action: CreateSecret) -> bool:
    """Return whether a new version only repeats earlier values, and so is not a rotation.

    Every file must have had its value in some earlier version. In addition, ``dates.unchanged``
    must be set, which says that services have already had content that is at least as recent.
    """
    if dates is None or not dates.unchanged:
        return False
    return action.identity.created not in dates.files.values()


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
