"""A step of the wall clock shifts every remembered time by the same amount."""

from dataclasses import fields, is_dataclass
from typing import Any

import pytest

from bridge.model.cycle.memory import (
    Backoff,
    Memory,
    PendingConfirmation,
    TaskWatch,
    TimeOnAliasedVersion,
)
from bridge.model.reasons import Reason
from tests.support.builders import NOW, identity, life

WATCH = TaskWatch(
    wanted=frozenset({"a"}),
    good=frozenset({"t"}),
    since=NOW - 5,
    best=1,
    idle=3.0,
    read_at=NOW - 1,
    up_since={"t": NOW - 9},
    crashed_at=NOW - 10,
)
FULL = Memory(
    first_observed={"db": (identity(1), NOW - 1)},
    watches={"s": WATCH},
    verdicts={},
    backoffs={"k": Backoff(tries=1, until=NOW + 2, message="m")},
    rolls={("s", "a"): (NOW - 4, NOW - 3)},
    pending_confirmations={"db": PendingConfirmation(Reason.PATH_MISSING, NOW - 6)},
    vanished={"i": NOW - 7},
    dates={("i", NOW - 50): NOW - 40},
    met={("s", 12.0): NOW - 30},
    start_delays={("s", "t"): 120.0},
    trials={("s", "a"): TimeOnAliasedVersion(earlier=4.0, current=2.0, read_at=NOW - 1)},
    values=frozenset({"db_v1"}),
    lives={"i": life()},
)
NO_TIMES = {
    "start_delays",
    "idle",
    "stuck",
    "earlier",
    "current",
    "starting",
    "granted",
    "period",
    "longest",
    "paths",
}
"""Fields that hold durations, or dates from Vault's clock."""


def _times(value: Any) -> list[float]:
    """Return all times in a value, ignoring mapping keys."""
    if isinstance(value, float):
        return [value]
    if is_dataclass(value):
        names = [f.name for f in fields(value) if f.name not in NO_TIMES]
        return [time for name in names for time in _times(getattr(value, name))]
    if isinstance(value, dict):
        return [time for part in value.values() for time in _times(part)]
    if isinstance(value, tuple):
        return [time for part in value for time in _times(part)]
    return []


@pytest.mark.parametrize("by", [-7200.0, 7200.0])
def test_clock_step_shifts_all_times_and_nothing_else(by: float) -> None:
    moved = FULL.shifted(by)
    assert _times(moved) == [time + by for time in _times(FULL)]
    assert moved.shifted(-by) == FULL


def test_example_fills_every_memory_field() -> None:
    """A new field must be added to ``FULL``, so that its author decides whether it shifts."""
    filled = {f.name for f in fields(Memory) if getattr(FULL, f.name)}
    assert filled == {f.name for f in fields(Memory)} - {"verdicts"}


def test_future_date_counts_from_its_first_observation() -> None:
    assert Memory().event_time("i", NOW + 7200, NOW) == NOW
    assert Memory().event_time("i", NOW - 7200, NOW) == NOW - 7200
    assert FULL.event_time("i", NOW - 50, NOW) == NOW - 40
