"""Publishes the cycles of a running bridge. Nothing here decides, or delays a cycle.

Each sink is a projection of a cycle's observations, decisions and actions. It takes a report and
returns at once. Slow work runs in the sink's own thread, behind a bounded queue.
"""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from typing import Protocol

from bridge.config import Configuration
from bridge.model.cycle.plan import CycleReport
from bridge.model.reporting.events import Event
from bridge.runtime.logs import Log, describe_traceback


class Sink(Protocol):
    """A destination for cycle reports, through which others observe the bridge."""

    @property
    def name(self) -> str:
        """The sink's name in the log."""

    def configure(self, configuration: Configuration) -> None:
        """Apply a configuration: start, change or stop publishing.

        Called before the first cycle and after each reload. A sink that is not configured imports
        and starts nothing.
        """

    def publish(self, report: CycleReport) -> None:
        """Accept the report of a cycle without blocking. All calls come from one thread."""

    def close(self) -> None:
        """Stop within a second or two."""


class SinkDispatcher:
    """Passes each cycle to all sinks. An error in one affects neither the others nor the cycle.

    Args:
        log: A structlog logger.
    """

    def __init__(self, sinks: Iterable[Sink], log: Log) -> None:
        self._sinks = tuple(sinks)
        self._log = log
        self._failing: set[str] = set()

    def configure(self, configuration: Configuration) -> None:
        """Apply a configuration to all sinks."""
        for sink in self._sinks:
            with self._logging_failure(sink):
                sink.configure(configuration)

    def publish(self, report: CycleReport) -> None:
        """Pass the report of a cycle to all sinks."""
        for sink in self._sinks:
            with self._logging_failure(sink):
                sink.publish(report)
                self._failing.discard(sink.name)

    def close(self) -> None:
        """Stop all sinks, in reverse order."""
        for sink in reversed(self._sinks):
            with self._logging_failure(sink):
                sink.close()

    @contextmanager
    def _logging_failure(self, sink: Sink) -> Iterator[None]:
        """Log a sink's failure once, until the sink works again."""
        try:
            yield
        except Exception as error:  # noqa: BLE001 - a failing sink must not stop rotations
            if sink.name not in self._failing:
                self._log.error(
                    Event.OUTLET_FAILED, outlet=sink.name, error=describe_traceback(error)
                )
            self._failing.add(sink.name)
