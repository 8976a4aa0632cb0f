"""Logs the writes that the guard allows, and sums up the plain renewals of the leader's lease.

A line for each renewal would push every other write out of a rotated log within a week.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from dataclasses import asdict, dataclass

from bridge.guard.writes import AllowedWrite
from bridge.model.reporting.events import Event
from bridge.model.text.times import timestamp
from bridge.runtime.logs import logger

SUMMARY_PERIOD = 3600.0
"""Most seconds for which renewals are counted before they get a line."""


@dataclass(kw_only=True, slots=True)
class _UnloggedLeaseRenewals:
    """A series of equal renewals that has no line yet."""

    write: AllowedWrite
    path: str
    since: str
    due: float
    count: int = 0


class WriteLog:
    """The log of allowed writes; safe in any thread.

    Args:
        clock: Monotonic seconds.
    """

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._lock = threading.RLock()
        self._renewals: _UnloggedLeaseRenewals | None = None

    def record(self, write: AllowedWrite, path: str) -> None:
        """Log a write at once, or count it if it is a plain renewal."""
        with self._lock:
            counted = self._renewals.write if self._renewals else write
            if write != counted and (write.is_renewal or write.object == counted.object):
                self.flush()  # the series of equal renewals has ended
            if not write.is_renewal:
                _log_allowed_write(write, path=path)
                return
            if self._renewals is None:
                since = timestamp(time.time())
                due = self._clock() + SUMMARY_PERIOD
                self._renewals = _UnloggedLeaseRenewals(
                    write=write, path=path, since=since, due=due
                )
            self._renewals.count += 1

    def flush_if_due(self) -> None:
        """Log the counted renewals once the first of them is ``SUMMARY_PERIOD`` old."""
        renewals = self._renewals  # without the lock, which a stalled log may hold
        if renewals and self._clock() >= renewals.due:
            self.flush()

    def flush(self) -> None:
        """Log the counted renewals, if there are any."""
        with self._lock:
            if renewals := self._renewals:
                self._renewals = None
                message = f"renewals of the leader's lease since {renewals.since}"
                _log_allowed_write(
                    renewals.write, path=renewals.path, count=renewals.count, message=message
                )


def _log_allowed_write(write: AllowedWrite, **more: object) -> None:
    fields = {key: str(value) for key, value in asdict(write).items() if value}
    fields.pop("is_renewal", None)
    logger().info(Event.GUARD_ALLOWED, **(fields | more))
