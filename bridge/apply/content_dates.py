"""Finds when each file of a new version first had its value, by comparing earlier versions.

Say that version 5 changes only the field `note`, and `password` has been the same since version 2.
The file with the password is then as old as version 2, which is the age that ``max_age`` checks.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from bridge.apply.contents import ContentComparer, FileContents
from bridge.apply.version_reader import ReadVersion, version_reader
from bridge.errors import ContentRefused, VaultError, VaultRefused
from bridge.model.content.newlines import without_newline
from bridge.model.content.payload import render
from bridge.model.cycle.actions import CreateSecret
from bridge.model.stored.content_dates import ContentDates
from bridge.model.stored.docker_secret import StoredFile
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.labels import REMADE
from bridge.servers.vault import Vault


def content_dates_of(
    vault: Vault,
    comparer: ContentComparer,
    action: CreateSecret,
    data: FileContents,
    *,
    read: ReadVersion | None = None,
) -> ContentDates | None:
    """Return when each file of a new version first had its value.

    Return None if all the values are new, so that no file is older than the version. A version that
    is being created for a second time gets dates even then.

    Args:
        read: Reads an earlier version from Vault. Pass one to share its cache with other callers.
    """
    read = read or version_reader(vault)
    earlier, created = action.earlier_content, action.identity.created
    times: dict[str, str] = {}
    for file in data:
        if time := _oldest_content_date_in_swarm(comparer, action, file):
            times[file] = time
    for file, time in (
        *_oldest_content_dates_in_vault(read, action, data),
        *_content_dates_before_resync(action, data),
    ):
        times[file] = min(times.get(file, time), time, key=parse_nanoseconds)
    # A recreated version always gets dates: in the evidence they replace those of its first copy.
    if not times and REMADE not in action.labels:
        return None
    files = {file: min(times.get(file, created), created, key=parse_nanoseconds) for file in data}
    dates = ContentDates.of(files, earlier.ageless)
    return replace(dates, unchanged=_is_not_a_rotation(action, dates))


def has_only_earlier_values(dates: ContentDates | None, action: CreateSecret) -> bool:
    """Return whether a new version only repeats earlier values, and so is not a rotation.

    Every file must have had its value in some earlier version. In addition, ``dates.unchanged``
    must be set, which says that services have already had content that is at least as recent.
    """
    if dates is None or not dates.unchanged:
        return False
    return action.identity.created not in dates.files.values()


def _is_not_a_rotation(action: CreateSecret, dates: ContentDates) -> bool:
    earlier = action.earlier_content
    if not dates.is_older_than(action.identity.created):
        return False
    if earlier.recreated:
        return earlier.recreated.unchanged
    if earlier.newest_good is None:
        return False  # no service has had any content yet
    return parse_nanoseconds(dates.created) <= parse_nanoseconds(earlier.newest_good)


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


def _oldest_content_dates_in_vault(
    read: ReadVersion, action: CreateSecret, data: FileContents
) -> Iterator[tuple[str, str]]:
    """Yield each file of a new version with the time at which Vault first had its value.

    A file is left out if no earlier version in Vault has that value.
    """
    undated = action.content.by_file
    for identity in action.earlier_content.in_vault:
        try:
            fields = read(identity)
        except VaultRefused:
            continue  # deleted since it was listed
        except VaultError:
            return  # an age must never hold up a rotation
        if fields is None:
            return  # the path was deleted and created again
        for file, content in list(undated.items()):
            try:
                value = render(fields, content)
            except ContentRefused:
                continue  # that version had other fields
            if without_newline(value) == without_newline(data[file]):
                del undated[file]
                yield file, identity.created
        if not undated:
            return


def _content_dates_before_resync(
    action: CreateSecret, data: FileContents
) -> Iterator[tuple[str, str]]:
    """Yield each file with its existing content date, if `resync` is creating the version again."""
    recreated = action.earlier_content.recreated
    if recreated:
        for file in data:
            yield file, recreated.files.get(file, recreated.created)
