"""Slows polling after a 429, which leaves Vault's quota to leases and to other clients. Pure."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterable
from math import inf

PAUSE = 1.0
"""Seconds without polling after a 429, the default interval of a rate limit quota."""

HALF_LIFE = 30.0
"""Seconds in which the gap between two polls shrinks to half again."""

LONGEST_GAP = 8.0
_SAMPLE = 8


class Throttle:
    """Halves the rate of polls at a 429, and lets it recover. Times are of any one clock."""

    def __init__(self) -> None:
        self._sent: deque[float] = deque(maxlen=_SAMPLE)
        self._gap, self._since = 0.0, -inf
        self._place = ""

    def gap(self, now: float) -> float:
        """Return the fewest seconds between two polls."""
        return float(self._gap * 0.5 ** ((now - self._since) / HALF_LIFE))

    def sent(self, now: float) -> None:
        """Note a poll."""
        self._sent.append(now)

    def refused(self, places: Iterable[str], now: float) -> bool:
        """Note the API paths that were answered with 429; return whether that slows polling.

        Requests that were under way together count once. So does the same path again and again,
        which may have a quota of its own, and must not bring the others to a halt (I8).
        """
        slowed = False
        for place in places:
            if now - self._since >= (HALF_LIFE if place == self._place else PAUSE):
                actual = (now - self._sent[0]) / len(self._sent) if self._sent else 0.0
                self._gap = min(2 * max(actual, self.gap(now)), LONGEST_GAP)
                self._since, slowed = now, True
            self._place = place
        return slowed
