"""Clocks. Durations use the boot clock, which is unaffected when somebody sets the wall clock.

The wall clock gives the time for display, and for comparison with servers' dates. It may be set
forwards or back by hours. The boot clock cannot be set.

A lease's expiry is counted from the moment the request was sent.

Dates in labels may come from another machine's clock. The bridge compares such a date with its own
clock once, when it first sees it, and counts elapsed time from there. If the clock is wrong at
start-up, those durations are wrong by the same amount.
"""

import time
from collections.abc import Callable

MIN_CLOCK_STEP = 0.5
"""The smallest jump of the wall clock, in seconds, that counts as a step."""

_READINGS = 3

# macOS has no boot clock, but its monotonic clock goes on while the machine sleeps.
_BOOT_CLOCK: int = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)


def boot_clock() -> float:
    """Return monotonic seconds that include time when the process or machine is suspended."""
    return time.clock_gettime(_BOOT_CLOCK)


class Clock:
    """Seconds since the epoch that advance with the boot clock.

    A step of the wall clock has no effect until ``resynchronize`` is called. The caller of
    ``resynchronize`` shifts all times that it remembers by the same amount, so that they stay
    comparable.

    Args:
        wall: Returns seconds since the epoch, by the wall clock.
        boot: Returns seconds on a clock that cannot be set.

    Attributes:
        boot_offset: The offset of this clock from the boot clock, in seconds.
    """

    def __init__(
        self, wall: Callable[[], float] = time.time, boot: Callable[[], float] = boot_clock
    ) -> None:
        self._wall = wall
        self.boot = boot
        self.boot_offset = self._measure_offset()

    def __call__(self) -> float:
        """Return the current time, in seconds since the epoch."""
        return self.boot() + self.boot_offset

    def resynchronize(self) -> float:
        """Resynchronise with the wall clock; return the size of its step, or 0 if it had none."""
        ahead = self._measure_offset()
        step = ahead - self.boot_offset
        if abs(step) < MIN_CLOCK_STEP:
            return 0.0
        self.boot_offset = ahead
        return step

    def _measure_offset(self) -> float:
        """Return the offset of the wall clock from the boot clock.

        A process that is suspended between two readings would see a false step, so the closest pair
        of readings is used.
        """
        readings = [(self.boot(), self._wall(), self.boot()) for _ in range(_READINGS)]
        before, wall, _ = min(readings, key=lambda reading: reading[2] - reading[0])
        return wall - before
