"""Counts requests to each server, and notifications, by how they ended, for the metrics.

Without metrics this costs one addition for each.
"""

from __future__ import annotations

import threading
from collections.abc import Mapping
from enum import StrEnum
from typing import Generic, TypeVar


class Ending(StrEnum):
    """How a request ended."""

    DONE = "done"
    REFUSED = "refused"  # an answer that concerns what was asked for
    UNAVAILABLE = "unavailable"  # the server answered that it cannot just now
    NO_ANSWER = "no_answer"
    GIVEN_UP = "given_up"  # by the bridge: it was to stop, or no longer leads


class Delivery(StrEnum):
    """The result of a notification, or of an attempt to deliver it."""

    DELIVERED = "delivered"
    FAILED = "failed"  # a try, after which there are others
    GIVEN_UP = "given_up"
    DROPPED = "dropped"  # too many waited already


E = TypeVar("E", bound=StrEnum)


class Counters(Generic[E]):
    """Counts how often each ending occurred; safe in any thread.

    Args:
        endings: Every ending that is counted.
    """

    def __init__(self, endings: type[E]) -> None:
        self._lock = threading.Lock()
        self._counts = dict.fromkeys(endings, 0)

    def add(self, ending: E) -> None:
        """Count one ending."""
        with self._lock:
            self._counts[ending] += 1

    def counts(self) -> Mapping[E, int]:
        """Return how often each ending occurred since the process began."""
        with self._lock:
            return dict(self._counts)


VAULT = Counters(Ending)
ENGINE = Counters(Ending)
NOTIFICATIONS = Counters(Delivery)
"""All notifications of this process."""
