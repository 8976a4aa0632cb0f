"""I11 as a promise: a ceiling on the generations that one rotation issues in an hour.

It says nothing of when a try comes. That a try does come is I17, which ``LeasedModel`` checks as
``nobody_is_locked_out``.
"""

from dataclasses import dataclass, field

HOUR = 3600

TRIES = 3
"""Generations in an hour while nothing is at stake, and again for each credential that expires."""


@dataclass(frozen=True, kw_only=True)
class Try:
    """One generation of a rotation, with what was at stake when it was issued.

    Attributes:
        expiring: The ids of the secret's generations that were about to expire.
        locked_out: Whether a service had no valid credential to run on or to return to.
    """

    at: float
    expiring: frozenset[str] = frozenset()
    locked_out: bool = False


@dataclass
class Rotation:
    """A generation that was due or requested, and those that followed because each one failed."""

    timeout: float
    tries: list[Try] = field(default_factory=list)

    def add(self, latest: Try) -> None:
        """Record a generation, and check the hour before it against the ceiling."""
        self.tries.append(latest)
        recent = [each for each in self.tries if each.at > latest.at - HOUR]
        expiring = {version_id for each in recent for version_id in each.expiring}
        timeouts_locked_out = {each.at // self.timeout for each in recent if each.locked_out}
        ceiling = TRIES + TRIES * len(expiring) + len(timeouts_locked_out)
        assert len(recent) <= ceiling, f"more than {ceiling} generations in an hour: {recent}"
