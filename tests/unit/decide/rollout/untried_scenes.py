"""The marks of a service that got a version while it was scaled to 0."""

from typing import Any

from bridge.model.stored.marks import RollRecord
from bridge.model.versions.labels import GOOD, ROLL
from tests.support.builders import (
    reference,
)

PROVED = {GOOD: "2026-11-02T00:00:00Z"}


def record(service: str = "api", before: str = "db_v1", **more: Any) -> dict[str, str]:
    """Return the label of a roll record."""
    raw = reference(before).write()
    roll_record = RollRecord(before=(raw,), index=5, at="2026-11-03T00:00:00Z", **more)
    return {f"{ROLL}id-{service}": roll_record.write()}
