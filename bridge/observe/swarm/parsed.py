"""Spares a full read the parsing of services and Docker secrets that nobody has written since."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, TypeVar, cast

_T = TypeVar("_T")
_Json = Mapping[str, Any]


class ParseCache:
    """The parsed objects of the latest full read, each with the fields that show a change."""

    def __init__(self) -> None:
        self._previous: dict[str, tuple[object, object]] = {}
        self._current: dict[str, tuple[object, object]] = {}

    def begin_read(self) -> None:
        """Forget the objects that the latest read did not list."""
        self._previous, self._current = self._current, {}

    def cached(self, parse: Callable[[_Json], _T]) -> Callable[[_Json], _T]:
        """Return ``parse`` with this cache before it."""

        def parse_if_written(raw: _Json) -> _T:
            # The index alone can miss a change: a restored swarm uses indexes again, and the engine
            # counts a service's tasks without a write.
            desired_tasks = (raw.get("ServiceStatus") or {}).get("DesiredTasks")
            stamp = raw["Version"]["Index"], raw.get("UpdatedAt"), desired_tasks
            entry = self._previous.pop(raw["ID"], None)
            if entry is None or entry[0] != stamp:
                entry = stamp, parse(raw)
            self._current[raw["ID"]] = entry
            return cast("_T", entry[1])

        return parse_if_written
