"""The delay before the next cycle."""

from dataclasses import replace

import pytest

from bridge.decide.next_cycle.cadence import (
    EVENT_CYCLE_INTERVAL,
    MAX_ERROR_PAUSE,
    ROLLOUT_POLL_INTERVAL,
    EventRateLimiter,
    pause_after_cycle,
    pause_after_error,
)
from bridge.model.cycle.plan import Plan

NOW = 1000.0
RESTS = Plan(chains=(), holds=(), conditions=())


def _pause(
    plan: Plan = RESTS,
    *,
    vault_due: float = NOW + 60,
    login: float | None = None,
    left: float | None = None,
) -> float:
    return pause_after_cycle(plan, NOW, vault_due=vault_due, lease=30.0, login=login, left=left)


def test_pause_grows_with_consecutive_failures() -> None:
    assert [pause_after_error(n) for n in (1, 2, 3, 99)] == [1.0, 2.0, 4.0, MAX_ERROR_PAUSE]


def test_next_cycle_comes_at_the_earliest_deadline() -> None:
    assert _pause() == 30.0  # the leader's lease
    assert _pause(vault_due=NOW + 20) == 20.0
    assert _pause(login=12.0) == 12.0
    assert _pause(left=3.0) == 3.0
    assert _pause(replace(RESTS, wake_at=NOW + 7)) == 7.0
    assert _pause(replace(RESTS, rolling=True)) == ROLLOUT_POLL_INTERVAL


def test_overdue_deadline_starts_a_cycle_at_once() -> None:
    assert _pause(vault_due=NOW - 5) == 0.0


def test_an_event_is_followed_by_a_cycle_at_once() -> None:
    pace = EventRateLimiter()
    for now in range(1, 10):
        assert pace.pause(float(now), took=0.02) == 0.0


def test_first_few_events_get_a_cycle_at_once_and_later_ones_are_spaced() -> None:
    pace = EventRateLimiter()
    pauses = [pace.pause(NOW, took=0.02) for _ in range(8)]
    assert pauses == pytest.approx(
        [0.0] * 5 + [EVENT_CYCLE_INTERVAL, 2 * EVENT_CYCLE_INTERVAL, 3 * EVENT_CYCLE_INTERVAL]
    )


def test_cycles_for_events_take_half_of_the_time_at_most() -> None:
    """However long one takes, and however many events there are."""
    pace, now, worked = EventRateLimiter(), NOW, 0.0
    for _ in range(100):
        now += pace.pause(now, took=3.0) + 3.0
        worked += 3.0
    assert worked <= (now - NOW) / 2 + 3.0
