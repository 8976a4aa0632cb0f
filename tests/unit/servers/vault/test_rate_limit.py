"""Urgent requests pass the others, and all of them together stay below ``max_rps``."""

import heapq
import random

import pytest

from bridge.servers.vault.http import URGENT_HEAD_START_SECONDS, RateLimit


class _Clock:
    now = 100.0

    def __call__(self) -> float:
        return self.now


def _send_times(max_rps: float, is_urgent: list[bool], seconds: float = 20.0) -> list[list[float]]:
    """Return when each of several connections sends, if all send as fast as they may."""
    clock, chance = _Clock(), random.Random(1)
    limit, end = RateLimit(max_rps, clock), clock.now + seconds
    times: list[list[float]] = [[] for _ in is_urgent]
    awake = [(clock.now, number, False) for number in range(len(is_urgent))]
    while awake[0][0] < end:
        clock.now, number, has_its_turn = heapq.heappop(awake)
        if has_its_turn:
            times[number].append(clock.now + limit.reserve_window_slot())
            heapq.heappush(awake, (times[number][-1] + chance.random() / 200, number, False))
        else:
            heapq.heappush(
                awake, (clock.now + limit.reserve_slot(urgent=is_urgent[number]), number, True)
            )
    return times


def test_an_urgent_request_passes_waiting_polls_and_delays_later_ones() -> None:
    limit = RateLimit(50.0, _Clock())
    assert [limit.reserve_slot() for _ in range(4)] == pytest.approx([0.0, 0.02, 0.04, 0.06])
    assert limit.reserve_slot(urgent=True) == 0.0
    assert limit.reserve_slot() == pytest.approx(0.1)


@pytest.mark.parametrize("max_rps", [0.5, 1.0, 7.5, 50.0])
def test_no_second_has_more_than_max_rps(max_rps: float) -> None:
    times = sorted(at for sent in _send_times(max_rps, [True, True, False, False]) for at in sent)
    most = max(1, int(max_rps))
    spans = [last - first for first, last in zip(times, times[most:], strict=False)]
    assert min(spans) >= most / max_rps - 1e-9
    assert len(times) >= 0.9 * 20 * max_rps


def test_a_busy_cycle_gets_most_requests_and_starves_no_poll() -> None:
    urgent, *polls = map(len, _send_times(50.0, [True, False, False, False, False]))
    assert urgent > sum(polls)
    assert min(polls) > 20 / (2 * URGENT_HEAD_START_SECONDS)


def test_nothing_is_urgent_after_a_quota_has_refused_a_command() -> None:
    limit = RateLimit(50.0, _Clock(), retries=True)
    assert limit.slow_down("secret/data/db", retry_after=3.0)
    assert limit.reserve_slot(urgent=True) == 3.0
