"""Keeps the trees' secrets within their quota, without listing all Docker secrets for each new one.

Each write to the swarm's store advances the version index, and creates one Docker secret at most.
So the index of a new Docker secret bounds how many were created since the last count, through
whichever guard or client. They are counted again only if that bound reaches the quota.
"""

import time
from collections.abc import Callable
from dataclasses import dataclass, replace

from bridge.guard.rules import GuardRules

MAX_AGE = 60.0
"""Seconds for which a count is used. Indexes repeat after the swarm is restored from a backup."""


@dataclass(frozen=True, kw_only=True, slots=True)
class _TreeSecretCount:
    """A count of the trees' secrets.

    Attributes:
        index: The highest index among the Docker secrets that were counted.
        last_safe_index: The highest index at which the quota cannot be exceeded yet.
        latest_index: The highest index that was seen.
    """

    rules: GuardRules
    at: float
    index: int
    last_safe_index: int
    latest_index: int


class TreeQuota:
    """The latest count of one guard. Threads may share it: an outdated count is still true.

    Args:
        clock: Monotonic seconds.
    """

    def __init__(self, clock: Callable[[], float] = time.monotonic) -> None:
        self._clock = clock
        self._count: _TreeSecretCount | None = None

    def record_remaining_quota(self, rules: GuardRules, room: int, index: int) -> None:
        """Record that ``room`` further secrets were allowed at a version index, or after it."""
        self._count = _TreeSecretCount(
            rules=rules,
            at=self._clock(),
            index=index,
            last_safe_index=index + room,
            latest_index=index,
        )

    def is_new_secret_likely_to_fit(self, rules: GuardRules) -> bool:
        """Return whether a further secret fits, unless others have written since the latest one."""
        count = self._count
        if count is None or count.rules is not rules or self._clock() > count.at + MAX_AGE:
            return False
        return count.latest_index < count.last_safe_index

    def record_new_secret_and_check_fit(self, rules: GuardRules, index: int) -> bool:
        """Record the index of a new Docker secret; return whether it is certain to fit."""
        count = self._count
        if count is None or count.rules is not rules:
            return False
        if not count.index < index <= count.last_safe_index:
            return False
        self._count = replace(count, latest_index=max(index, count.latest_index))
        return True

    def forget(self) -> None:
        """Drop the count."""
        self._count = None
