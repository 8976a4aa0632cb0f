"""Static roles that Vault rotates on a schedule."""

from bridge.model.text.times import timestamp
from bridge.model.versions.documents import StaticDocument, StaticRole
from tests.support.builders import (
    NOW,
    service_of,
    world_of,
)
from tests.unit.decide.credentials.static_scenes import (
    DAY,
    PAIR,
    YEAR,
    password,
)

HOUR = 3600.0


def role(left=None, age=DAY, period=YEAR):
    """Return a role that is scheduled in ``left`` seconds, or else one with a period."""
    rotated = timestamp(NOW - age)
    return StaticRole(rotated, period) if left is None else StaticRole(rotated, 0.0, NOW + left)


def on_a(a, b):
    vault = {PAIR: StaticDocument({"a": a, "b": b})}
    return world_of(vault, [password(1, "a", DAY)], [service_of("api", "db_v1")])
