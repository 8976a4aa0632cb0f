"""Docker secrets as the engine lists them, and the labels that join several into one version.

A version with ``files`` has one Docker secret for each file. The first carries all the version's
labels and names the others, its *parts*. It is created last, which commits the version. A part that
no version names is an *orphan*: a crash left it behind, and no service ever gets it.
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import ClassVar, NamedTuple
from weakref import WeakValueDictionary

from bridge.errors import PARSE_ERRORS
from bridge.model.versions.labels import FILE, FILES_OF, INSTANCE, LAYOUT, PARTS, PREFIX, SOURCE
from bridge.model.versions.names import docker_base_name_of_file


@dataclass(frozen=True, slots=True, weakref_slot=True)
class DockerSecret:
    """A named value that the swarm stores and mounts as a file into tasks.

    The value is immutable and only tasks can read it, so a new value needs a new Docker secret.
    Only the labels can change.

    Attributes:
        created: When the engine created it, seconds since the epoch.
        labels: Excluded from the ``repr``, since they may contain a lease id: see ``Leased``.
        template_driver: The driver, such as ``golang``, with which the engine expands the value for
            each task; empty if tasks get the value verbatim.
        removed: Whether the engine no longer has it, and this is a ``LabelCopy`` of its labels.
    """

    id: str
    name: str
    created: float
    labels: Mapping[str, str] = field(default_factory=dict, repr=False)
    template_driver: str = ""
    removed: ClassVar[bool] = False


def intern_secret(secret: DockerSecret) -> DockerSecret:
    """Return an equal ``DockerSecret`` from an earlier read if there is one, to save memory.

    Otherwise cache ``secret`` and return it. Most Docker secrets never change, so successive reads
    of thousands of them share one set of labels, and reuse what was parsed from those labels.
    """
    cached = _CACHE.get(secret.id)
    if cached == secret:
        return cached
    _CACHE[secret.id] = secret
    return secret


_CACHE: WeakValueDictionary[str, DockerSecret] = WeakValueDictionary()
"""The latest object for each id, for as long as something else refers to it."""


SECRET = f"{PREFIX}secret"
_SHARED_LABELS = (INSTANCE, SECRET, f"{PREFIX}version")
_LAYOUT = {LAYOUT: "2"}
"""Layout 2, because a bridge that knows only layout 1 would treat one file as the version."""


class StoredFile(NamedTuple):
    """The Docker secret of one file of a version."""

    id: str
    name: str


def docker_names_of_extra_files(secret: str, files: list[str], docker_name: str) -> dict[str, str]:
    """Return the Docker secret names for all of a version's files but the first, by file.

    A version with several files has a Docker secret for each. ``docker_name`` is that of the first
    file, and the others get the same suffix, such as ``_v2``.
    """
    first, *others = files
    version = docker_name.removeprefix(docker_base_name_of_file(secret, first))
    return {file: docker_base_name_of_file(secret, file) + version for file in others}


def labels_for_extra_file(labels: Mapping[str, str], file: str) -> dict[str, str]:
    """Return the labels for the Docker secret of a version's second or later file.

    They are derived from the version's ``labels``. They omit the label ``source``, which would mark
    the Docker secret as a version of its own.
    """
    return {**{key: labels[key] for key in _SHARED_LABELS}, FILE: file, **_LAYOUT}


def first_file_labels(
    labels: Mapping[str, str], file: str, parts: Mapping[str, StoredFile]
) -> dict[str, str]:
    """Return the labels for the Docker secret of a version's first file.

    They are derived from the version's ``labels``. If the secret has ``files``, the label
    ``source`` is renamed to ``files_of``. An early bridge, which does not check the format of
    labels, would otherwise mistake this file for a whole version.
    """
    if not file:
        return dict(labels)
    kept = {FILES_OF if key == SOURCE else key: value for key, value in labels.items()}
    return kept | {FILE: file, PARTS: json.dumps(parts), **_LAYOUT}


def is_extra_file_of_version(labels: Mapping[str, str]) -> bool:
    """Return whether a Docker secret holds one of a version's files other than the first.

    This is true even if no version lists the Docker secret.
    """
    return FILE in labels and SECRET in labels and PARTS not in labels


def read_extra_files(labels: Mapping[str, str]) -> dict[str, StoredFile]:
    """Parse from a version's labels the Docker secrets of all its files but the first.

    The result is keyed by file, and is empty if the label is damaged.
    """
    try:
        entries = json.loads(labels.get(PARTS, "{}")).items()
        return {file: StoredFile(*map(str, part)) for file, part in entries}
    except PARSE_ERRORS:
        return {}
