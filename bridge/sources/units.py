"""Groups sources into units that are read together, and tracks unlistable folders. Pure.

Sources of one folder form a unit if at least ``MIN_SOURCES_TO_LIST`` are configured; fewer do not
justify the capability to list the whole folder. A unit has at most ``MAX_SOURCES_PER_UNIT``
sources, so that one answer covers them all.

If a folder cannot be listed, its sources are read one by one for ``RETRY_LISTING_SECONDS`` seconds
or until the next login. If the engine does not support listing, that applies to all of its folders.
"""

from collections import defaultdict
from collections.abc import Iterable
from itertools import pairwise
from math import ceil, inf

from bridge.model.vault.folder import Folder, ReadUnit, UnbatchedReason
from bridge.model.versions.source import Source
from bridge.sources.kinds import kind_of

MIN_SOURCES_TO_LIST = 3
"""Minimum number of configured sources for which a folder is listed."""

MAX_SOURCES_PER_UNIT = 400
"""Maximum sources in one unit. This leaves room for other names in a ``kv.PAGE_SIZE``."""

RETRY_LISTING_SECONDS = 3600.0
"""Seconds until an unlistable folder is retried. Each denied try lands in Vault's audit log."""


def group_into_read_units(sources: Iterable[Source]) -> tuple[ReadUnit, ...]:
    """Group sources into units, as if every folder could be listed."""
    folders: defaultdict[Folder, list[Source]] = defaultdict(list)
    units: list[ReadUnit] = []
    for source in sources:
        folder = kind_of(source).folder(source)
        if folder is None:
            units.append(ReadUnit((source,)))
        else:
            folders[folder].append(source)
    for folder, members in folders.items():
        if len(members) < MIN_SOURCES_TO_LIST:
            units += (ReadUnit((source,)) for source in members)
            continue
        # A large folder is split into units of equal size.
        ordered = sorted(members, key=lambda source: source.vault_path)
        parts = ceil(len(ordered) / MAX_SOURCES_PER_UNIT)
        bounds = [len(ordered) * number // parts for number in range(parts + 1)]
        units += (ReadUnit(tuple(ordered[start:end]), folder) for start, end in pairwise(bounds))
    return tuple(units)


class ReadUnits:
    """The units of one configuration, and which of them cannot be read together.

    Times are seconds on one clock of the caller's choice.

    Attributes:
        sources: All sources, in their original order.
    """

    def __init__(self, sources: Iterable[Source]) -> None:
        self.sources = tuple(sources)
        self._units = group_into_read_units(self.sources)
        self._unlistable: dict[Folder | _Mount, tuple[float, UnbatchedReason]] = {}

    def set_sources(self, sources: Iterable[Source]) -> None:
        """Replace the sources, keeping unchanged units and the record of unlistable folders."""
        self.sources = tuple(sources)
        existing = {(unit.folder, unit.sources): unit for unit in self._units}
        self._units = tuple(
            existing.get((unit.folder, unit.sources), unit)
            for unit in group_into_read_units(self.sources)
        )

    @property
    def next_retry_at(self) -> float:
        """The earliest time at which an unlistable folder is retried; infinity if there is none."""
        return min((retry_at for retry_at, _ in self._unlistable.values()), default=inf)

    def units_at(self, now: float) -> tuple[ReadUnit, ...]:
        """Return the units to read now; an unlistable folder yields one unit for each source."""
        self._unlistable = {
            scope: entry for scope, entry in self._unlistable.items() if now < entry[0]
        }
        units: list[ReadUnit] = []
        for unit in self._units:
            if self._why_folder_cannot_be_listed(unit):
                units += (ReadUnit((source,)) for source in unit)
            else:
                units.append(unit)
        return tuple(units)

    def mark_unlistable(self, unit: ReadUnit, reason: UnbatchedReason, now: float) -> None:
        """Record that a unit's folder cannot be listed."""
        if unit.folder:
            scope = (
                _namespace_and_mount(unit.folder)
                if reason == UnbatchedReason.NOT_OFFERED
                else unit.folder
            )
            self._unlistable[scope] = now + RETRY_LISTING_SECONDS, reason

    def retry_all_folders(self) -> None:
        """Retry all folders, since a new login may have more capabilities."""
        self._unlistable.clear()

    def _why_folder_cannot_be_listed(self, unit: ReadUnit) -> UnbatchedReason | None:
        if unit.folder is None:
            return None
        entry = self._unlistable.get(unit.folder) or self._unlistable.get(
            _namespace_and_mount(unit.folder)
        )
        return entry[1] if entry else None


_Mount = tuple[str, str]
"""Namespace and mount."""


def _namespace_and_mount(folder: Folder) -> _Mount:
    return folder.namespace, folder.mount
