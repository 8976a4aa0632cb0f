"""Stores a version's content in Docker secrets, and compares it with stored content."""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress

from bridge.errors import NotFound, SwarmRefused
from bridge.model.content.newlines import newline_variants
from bridge.model.content.payload import Concealed
from bridge.model.cycle.actions import CreateSecret, MintGeneration
from bridge.model.stored.docker_secret import (
    DockerSecret,
    StoredFile,
    docker_names_of_extra_files,
    first_file_labels,
    labels_for_extra_file,
)
from bridge.model.stored.secret_version import SecretVersion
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
    """Create a Docker secret for each file of a version; return the one that is created last.

    Only that last Docker secret has the labels that make it a version. A crash therefore never
    leaves a version with some of its files missing (I10). The result's creation time is 0, because
    Docker's answer does not include it.

    Raises the errors of ``Swarm.create_secret``. A later cycle removes any Docker secrets left
    behind.
    """
    files, driver = list(data), action.content.template_driver
    parts = {}
    for file, name in docker_names_of_extra_files(action.secret, files, action.docker_name).items():
        secret_id = swarm.create_secret(
            name, data[file], labels_for_extra_file(labels, file), driver
        )
        parts[file] = StoredFile(secret_id, name)
    labels = first_file_labels(labels, files[0], parts)
    secret_id = swarm.create_secret(action.docker_name, data[files[0]], labels, driver)
    return DockerSecret(secret_id, action.docker_name, 0.0, labels)


def has_content(swarm: WritableSwarm, files: Mapping[str, StoredFile], data: FileContents) -> bool:
    """Return whether the Docker secrets in ``files`` hold exactly the files and bytes of ``data``.

    Raises the errors of ``Swarm.holds``.
    """
    return files.keys() == data.keys() and all(swarm.holds(*files[f], data[f]) for f in data)


def is_content_of(swarm: WritableSwarm, version: SecretVersion | None, data: FileContents) -> bool:
    """Return whether a version is known to hold exactly ``data``."""
    with suppress(SwarmRefused, NotFound):  # it may be gone by now
        return version is not None and bool(data) and has_content(swarm, version.files, data)
    return False


def stored_files(action: CreateSecret, version: tuple[str, str]) -> Mapping[str, StoredFile]:
    """Return the Docker secrets of an earlier version, by file name.

    ``version`` is that version's id and Docker name. ``action`` lists the files of each earlier
    version with which its new content is to be compared.
    """
    return action.files.get(version[0]) or {"": StoredFile(*version)}


class ContentComparer:
    """Compares a new version's files with existing Docker secrets, and caches the answers."""

    def __init__(self, swarm: WritableSwarm, data: FileContents) -> None:
        self._swarm = swarm
        self._data = data
        self._comparisons: dict[tuple[str, str], bool] = {}
        self._newline_comparisons: dict[tuple[str, str], bool] = {}

    def has_same_bytes(self, stored: StoredFile, file: str) -> bool:
        """Return whether a Docker secret has the bytes of a file of the new version."""
        key = stored.id, file
        if key not in self._comparisons:
            self._comparisons[key] = self._secret_equals_any_value(stored, [self._data[file]])
        return self._comparisons[key]

    def has_same_value(self, stored: StoredFile, file: str) -> bool:
        """Return whether a Docker secret equals a new file, ignoring a trailing newline."""
        if self.has_same_bytes(stored, file):
            return True
        key = stored.id, file
        if key not in self._newline_comparisons:
            variants = newline_variants(self._data[file])
            self._newline_comparisons[key] = self._secret_equals_any_value(stored, variants)
        return self._newline_comparisons[key]

    def _secret_equals_any_value(self, stored: StoredFile, values: Iterable[Concealed]) -> bool:
        with suppress(SwarmRefused, NotFound):  # it may be gone by now
            return any(self._swarm.holds(*stored, value) for value in values)
        return False


def labels_naming_equal_secrets(
    swarm: WritableSwarm,
    action: CreateSecret,
    data: FileContents,
    comparer: ContentComparer | None = None,
) -> dict[str, str]:
    """Return labels for a new version that name the earlier Docker secrets with the same content.

    The content repeats when, for example, a write changed only another field of the path.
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
    unchanged = ",".join(old.id for file, old in kept if file in data and is_equal(old, file))
    alike = ",".join(_secret_ids_equal_except_newline(action, data, comparer))
    labels = {SAME_BYTES: identical_id, UNCHANGED: unchanged, SAME_BUT_FOR_NEWLINE: alike}
    return {label: text for label, text in labels.items() if text}


def _secret_ids_equal_except_newline(
    action: CreateSecret, data: FileContents, comparer: ContentComparer
) -> Iterator[str]:
    """Yield the ids of earlier Docker secrets that equal a new file, ignoring a trailing newline.

    An earlier version is skipped if all its matching files are exactly equal, newline included. The
    ids are stored in the new version's label ``alike``.
    """
    for version in action.earlier:
        stored = stored_files(action, version)
        files = [
            file for file in data if file in stored and comparer.has_same_value(stored[file], file)
        ]
        if not all(comparer.has_same_bytes(stored[file], file) for file in files):
            yield from (stored[file].id for file in files)
