"""Decides when a request that Vault keeps denying is worth a new login.

A token keeps the list of policies that it was created with. So a right that a further policy on the
role grants reaches only a new token.
"""

from __future__ import annotations

from math import inf

MIN_DENIAL_SECONDS = 5.0
"""Seconds for which a request must have been denied; a standby may lag behind a policy."""

MIN_SECONDS_BETWEEN_LOGINS = 15.0
MAX_SECONDS_BETWEEN_LOGINS = 60.0
"""Seconds between two such logins. The gap grows with the age of the denial."""

_MAX_REQUESTS = 10_000


class DeniedRequests:
    """The requests that Vault answers with 403. Times are of any one clock."""

    def __init__(self) -> None:
        self._since: dict[str, float] = {}
        self._last_login = -inf

    def record(self, request: str, now: float) -> bool:
        """Record a 403; return whether a new login is due, which then counts as made."""
        if len(self._since) > _MAX_REQUESTS:
            self._since.clear()
        age = now - self._since.setdefault(request, now)
        gap = min(max(age / 2, MIN_SECONDS_BETWEEN_LOGINS), MAX_SECONDS_BETWEEN_LOGINS)
        if age < MIN_DENIAL_SECONDS or now < self._last_login + gap:
            return False
        self._last_login = now
        return True

    def forget(self, request: str) -> None:
        """Record that a request is not denied."""
        self._since.pop(request, None)
