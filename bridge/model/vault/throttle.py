"""Slows requests down after Vault has answered one with 429."""

from collections import deque
from collections.abc import Iterable
from math import inf

PAUSE = 1.0
"""Seconds without polling after a 429, the default interval of a rate limit quota."""

HALF_LIFE = 30.0
"""Seconds in which the enforced gap between two polls halves."""

LONGEST_GAP = 8.0
_SAMPLE = 8


class Throttle:
    """Halves the rate of Vault polls after a 429, and lets the rate recover over time.

    All ``now`` arguments must come from the same clock.
    """

    def __init__(self) -> None:
        self._sent: deque[float] = deque(maxlen=_SAMPLE)
        self._gap, self._since = 0.0, -inf
        self._last_path = ""

    def min_poll_gap(self, now: float) -> float:
        """Return the fewest seconds between two polls."""
        return float(self._gap * 0.5 ** ((now - self._since) / HALF_LIFE))

    def record_poll(self, now: float) -> None:
        """Record that a poll was sent."""
        self._sent.append(now)

    def record_rate_limit(self, api_paths: Iterable[str], now: float) -> bool:
        """Record the API paths that were answered with 429; return whether polling slows down.

        Requests that were in flight together count once. So do repeated refusals of one path. That
        path may have its own quota, and a problem with one path must not hold up the others (I8).
        """
        slowed = False
        for api_path in api_paths:
            if now - self._since >= (HALF_LIFE if api_path == self._last_path else PAUSE):
                actual = (now - self._sent[0]) / len(self._sent) if self._sent else 0.0
                self._gap = min(2 * max(actual, self.min_poll_gap(now)), LONGEST_GAP)
                self._since, slowed = now, True
            self._last_path = api_path
        return slowed
