"""When is the idle role of a static pair a safe place for services to move to?

A rotation restarts a ``rotation_period``, but does not postpone a ``rotation_schedule``. So the new
password of a scheduled role may expire before the one that it replaces.
"""

from __future__ import annotations

from dataclasses import dataclass

from bridge.decide.context import Context
from bridge.decide.credentials.stage import Generation
from bridge.model.versions.documents import StaticDocument

SAME_TIME = 30.0
"""Seconds within which two scheduled times are the same: schedules count in minutes."""


@dataclass(frozen=True, slots=True)
class Standby:
    """An idle role that Vault rotates no later than the role in use.

    Attributes:
        at: When Vault rotates it, seconds since the epoch.
        futile: Whether a switch before that gains no time, as the role in use is scheduled too.
        imminent: Whether a switch now might leave no time to switch back.
        collides: Whether Vault rotates both roles at once, which no switch can escape.
    """

    role: str
    at: float
    futile: bool
    imminent: bool
    collides: bool


def standby_of(used: Generation, known: Context) -> Standby | None:
    """Return how the other role's schedule restricts a switch; None if it does not."""
    document, leased = known.vault.paths.get(used.mirror.identity.source), used.mirror.leased
    if not (isinstance(document, StaticDocument) and leased and used.hard_end):
        return None
    for name, role in document.roles.items():
        at = role.scheduled
        if name != leased.role and at is not None and at < used.hard_end + SAME_TIME:
            futile = document.roles[leased.role].scheduled is not None
            collides = futile and at > used.hard_end - SAME_TIME
            imminent = not collides and at < known.now + 2 * known.rollout.timeout
            return Standby(name, at, futile, imminent, collides)
    return None
