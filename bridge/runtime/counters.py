"""Counts server requests and notifications by outcome, for the metrics.

With metrics disabled, each costs one addition.
"""

import threading
from collections.abc import Mapping
from enum import StrEnum


class RequestOutcome(StrEnum):
    """The outcome of a request to a server; unrelated to a credential's ``RequestOutcome``."""

    DONE = "done"
    REFUSED = "refused"  # the server rejected this particular request
    UNAVAILABLE = "unavailable"  # the server reported a temporary failure
    NO_ANSWER = "no_answer"
    GIVEN_UP = "given_up"  # the bridge cancelled it, after a stop or a lost lease


class NotificationOutcome(StrEnum):
    """The result of a notification, or of an attempt to deliver it."""

    DELIVERED = "delivered"
    FAILED = "failed"  # one attempt, which will be retried
    GIVEN_UP = "given_up"
    DROPPED = "dropped"  # the queue was full


class Counters[E: StrEnum]:
    """Thread-safe counters, one for each outcome.

    Args:
        outcomes: The enum of outcomes.
    """

    def __init__(self, outcomes: type[E]) -> None:
        self._lock = threading.Lock()
        self._counts = dict.fromkeys(outcomes, 0)

    def add(self, outcome: E) -> None:
        """Count one outcome."""
        with self._lock:
            self._counts[outcome] += 1

    def counts(self) -> Mapping[E, int]:
        """Return the count of each outcome since the process started."""
        with self._lock:
            return dict(self._counts)


VAULT = Counters(RequestOutcome)
ENGINE = Counters(RequestOutcome)
NOTIFICATIONS = Counters(NotificationOutcome)
"""All notifications of this process."""
