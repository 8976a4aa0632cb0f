"""Stores a version's content in Docker secrets, and compares it with stored content."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress

from bridge.errors import NotFound, SwarmRefused
from bridge.model.content.newlines import newline_variants
from bridge.model.content.payload import Concealed
from bridge.model.cycle.actions import CreateSecret, MintGeneration
from bridge.model.stored.docker_secret import (
    DockerSecret,
    StoredFile,
    first_file_labels,
    part_labels,
    part_names,
)
from bridge.model.versions.labels import SAME_BUT_FOR_NEWLINE, SAME_BYTES, UNCHANGED
from bridge.servers.swarm.writable import WritableSwarm

FileContents = Mapping[str, Concealed]
"""The value of each file of a version."""


def create_version_secrets(
    swarm: WritableSwarm,
    action: CreateSecret | MintGeneration,
    data: FileContents,
    labels: Mapping[str, str],
) -> DockerSecret:
    """Create the Docker secrets of a version, and return the last one, which commits it (I10).

    The engine's answer has no date, so the result has none either.

    Raises the errors of ``Swarm.create_secret``. A later cycle removes any parts left behind.
    """
    files, driver = list(data), action.content.template_driver
    parts = {}
    for file, name in part_names(action.secret, files, action.docker_name).items():
        secret_id = swarm.create_secret(name, data[file], part_labels(labels, file), driver)
        parts[file] = StoredFile(secret_id, name)
    labels = first_file_labels(labels, files[0], parts)
    secret_id = swarm.create_secret(action.docker_name, data[files[0]], labels, driver)
    return DockerSecret(secret_id, action.docker_name, 0.0, labels)


def has_content(swarm: WritableSwarm, files: Mapping[str, StoredFile], data: FileContents) -> bool:
    """Return whether a version has exactly these files. Raises the errors of ``Swarm.holds``."""
    return files.keys() == data.keys() and all(swarm.holds(*files[f], data[f]) for f in data)


def stored_files(action: CreateSecret, version: tuple[str, str]) -> Mapping[str, StoredFile]:
    """Return the Docker secrets of ``action.former``, or of one of ``action.earlier``, by file."""
    return action.files.get(version[0]) or {"": StoredFile(*version)}


class ContentComparer:
    """Compares a new version's files with Docker secrets, querying the engine once per pair."""

    def __init__(self, swarm: WritableSwarm, data: FileContents) -> None:
        self._swarm = swarm
        self._data = data
        self._comparisons: dict[tuple[str, str], bool] = {}
        self._newline_comparisons: dict[tuple[str, str], bool] = {}

    def has_same_bytes(self, stored: StoredFile, file: str) -> bool:
        """Return whether a Docker secret has the bytes of a file of the new version."""
        key = stored.id, file
        if key not in self._comparisons:
            self._comparisons[key] = self._matches_any(stored, [self._data[file]])
        return self._comparisons[key]

    holds = has_same_bytes  # released name

    def has_same_value(self, stored: StoredFile, file: str) -> bool:
        """Return whether a Docker secret has those bytes, but for a trailing newline."""
        if self.has_same_bytes(stored, file):
            return True
        key = stored.id, file
        if key not in self._newline_comparisons:
            variants = newline_variants(self._data[file])
            self._newline_comparisons[key] = self._matches_any(stored, variants)
        return self._newline_comparisons[key]

    def _matches_any(self, stored: StoredFile, values: Iterable[Concealed]) -> bool:
        with suppress(SwarmRefused, NotFound):  # it may be gone by now
            return any(self._swarm.holds(*stored, value) for value in values)
        return False


def same_content_labels(
    swarm: WritableSwarm,
    action: CreateSecret,
    data: FileContents,
    comparer: ContentComparer | None = None,
) -> dict[str, str]:
    """Return the labels that name earlier versions and files with the same bytes or value.

    Those exist when only another field of the path was changed.
    """
    comparer = comparer or ContentComparer(swarm, data)
    is_equal = comparer.has_same_bytes

    def has_same_files(files: Mapping[str, StoredFile]) -> bool:
        return files.keys() == data.keys() and all(is_equal(files[file], file) for file in data)

    identical_id = next(
        (v[0] for v in action.earlier if has_same_files(stored_files(action, v))), ""
    )
    keepable = (pair for version in action.keepable for pair in action.files[version].items())
    kept = dict.fromkeys((*keepable, *action.kept))
    unchanged = ",".join(stored.id for file, stored in kept if is_equal(stored, file))
    alike = ",".join(_ids_equal_except_newline(action, data, comparer))
    labels = {SAME_BYTES: identical_id, UNCHANGED: unchanged, SAME_BUT_FOR_NEWLINE: alike}
    return {label: ids for label, ids in labels.items() if ids}


def _ids_equal_except_newline(
    action: CreateSecret, data: FileContents, comparer: ContentComparer
) -> Iterator[str]:
    """Yield the ids for ``SecretVersion.alike``."""
    for version in action.earlier:
        stored = stored_files(action, version)
        files = [
            file for file in data if file in stored and comparer.has_same_value(stored[file], file)
        ]
        if not all(comparer.has_same_bytes(stored[file], file) for file in files):
            yield from (stored[file].id for file in files)


# Former names, which are released.
store = create_version_secrets
holds = has_content
Comparer = ContentComparer
likeness = same_content_labels
