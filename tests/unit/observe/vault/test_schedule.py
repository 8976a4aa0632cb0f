"""The schedule on which Vault's paths are polled."""

from itertools import pairwise

import pytest

from bridge.model.vault.folder import ReadUnit
from bridge.model.versions.source import Source
from bridge.observe.vault.schedule import (
    LONGEST_PAUSE,
    LONGEST_PERIOD,
    SHORTEST_PERIOD,
    VaultSchedule,
    poll_period_per_path,
    request_count_including_listings,
    seconds_between_tree_listings,
)
from bridge.sources.kv.source import KvPath

NOW = 1000.0
PERIOD = 10.0


def _units(count: int) -> list[ReadUnit]:
    return [ReadUnit((KvPath("", "kv", f"p{n}"),)) for n in range(count)]


def _schedule(count: int, offset: float = 0.0) -> tuple[VaultSchedule, list[ReadUnit]]:
    units = _units(count)
    return VaultSchedule(units, PERIOD, offset), units


def _take_all(schedule: VaultSchedule, now: float) -> list[ReadUnit]:
    """Take every due unit, and answer it at once."""
    taken: list[ReadUnit] = []
    while unit := schedule.take_due_unit(now):
        taken.append(unit)
        schedule.record_answer(unit, now)
    return taken


def _run(schedule: VaultSchedule, start: float, seconds: float) -> list[tuple[float, ReadUnit]]:
    """Read each unit at the moment it is due; return the requests with their times."""
    requests: list[tuple[float, ReadUnit]] = []
    while (now := max(start, schedule.next_due_at())) < start + seconds:
        unit = schedule.take_due_unit(now)
        assert unit is not None
        requests.append((now, unit))
        schedule.record_answer(unit, now)
    return requests


def test_all_is_due_at_first_in_the_order_of_the_configuration() -> None:
    schedule, units = _schedule(5)
    assert _take_all(schedule, NOW) == units
    assert schedule.take_due_unit(NOW) is None


@pytest.mark.parametrize("offset", [0.0, 0.37, 0.99])
@pytest.mark.parametrize("count", [1, 7, 100])
def test_requests_come_evenly_and_each_path_once_in_a_period(count: int, offset: float) -> None:
    schedule, units = _schedule(count, offset)
    _take_all(schedule, NOW)
    requests = _run(schedule, NOW, 5 * PERIOD)
    gaps = [later - sooner for (sooner, _), (later, _) in pairwise(requests)]
    settled = gaps[count:]
    assert settled == pytest.approx([PERIOD / count] * len(settled))
    for unit in units:
        times = [at for at, each in requests if each == unit]
        assert len(times) in (4, 5, 6)
        assert times[0] - NOW <= 1.5 * PERIOD
        assert [b - a for a, b in pairwise(times)] == pytest.approx([PERIOD] * (len(times) - 1))


def test_the_period_counts_from_the_request_whatever_its_answer_takes() -> None:
    schedule, (unit,) = _schedule(1)
    assert schedule.take_due_unit(NOW) == unit
    assert schedule.next_due_at() == float("inf")
    schedule.record_answer(unit, NOW)
    assert NOW + PERIOD / 2 < schedule.next_due_at() <= NOW + 1.5 * PERIOD


def test_wanted_unit_is_read_on_time_and_before_overdue_ones() -> None:
    schedule, units = _schedule(100)
    _take_all(schedule, NOW)
    schedule.read_by(units[70], NOW + 1)
    assert (schedule.next_due_at(), schedule.take_due_unit(NOW + 1)) == (NOW + 1, units[70])
    schedule.record_answer(units[70], NOW + 1)
    schedule.read_by(units[70], NOW + 2)
    assert _take_all(schedule, NOW + 100)[0] == units[70]
    schedule.make_all_due(NOW + 200)
    schedule.prioritize([units[50].sources[0]])
    assert _take_all(schedule, NOW + 200)[0] == units[50]
    schedule.prioritize([])
    schedule.make_all_due(NOW + 300)
    assert _take_all(schedule, NOW + 300) == units


def test_a_wanted_unit_comes_before_preferred_ones_that_are_overdue() -> None:
    schedule, units = _schedule(10)
    _take_all(schedule, NOW)
    schedule.prioritize(unit.sources[0] for unit in units)
    schedule.make_all_due(NOW + 1)
    schedule.record_answer(schedule.take_due_unit(NOW + 1), NOW + 1)
    schedule.read_by(units[0], NOW + 2)
    assert schedule.take_due_unit(NOW + 2) == units[0]


def test_wanting_a_unit_later_does_not_postpone_it() -> None:
    schedule, (unit,) = _schedule(1)
    _take_all(schedule, NOW)
    due = schedule.next_due_at()
    schedule.read_by(unit, due + 100)
    assert schedule.next_due_at() == due


def test_outage_polls_one_path_with_backoff() -> None:
    schedule, _ = _schedule(5)
    pauses: list[float] = []
    now = NOW
    for _ in range(4):
        unit = schedule.take_due_unit(now)
        assert unit is not None
        schedule.record_outage(unit, now, 0.0)
        assert schedule.take_due_unit(now) is None
        pauses.append(schedule.next_due_at() - now)
        now = schedule.next_due_at()
    assert pauses == [20.0, 40.0, LONGEST_PAUSE, LONGEST_PAUSE]
    unit = schedule.take_due_unit(now)
    assert unit is not None
    assert schedule.take_due_unit(now + 1000) is None  # one at a time
    schedule.record_answer(unit, now)
    assert len(_take_all(schedule, now)) == 4  # all others are due at once
    assert not schedule.is_vault_unavailable


def test_requests_in_flight_at_an_outage_count_as_one_failure() -> None:
    schedule, _ = _schedule(5)
    in_flight = [schedule.take_due_unit(NOW) for _ in range(4)]
    for unit in in_flight:
        assert unit is not None
        schedule.record_outage(unit, NOW, 0.0)
    assert schedule.next_due_at() == NOW + 2 * PERIOD


def test_answer_to_a_request_in_flight_clears_the_outage() -> None:
    """One of several requests failed: the outage was brief, and nothing is postponed."""
    schedule, units = _schedule(3)
    assert [schedule.take_due_unit(NOW), schedule.take_due_unit(NOW)] == units[:2]
    schedule.record_outage(units[0], NOW, 0.0)
    schedule.record_answer(units[1], NOW)
    assert schedule.next_due_at() == NOW
    assert schedule.take_due_unit(NOW) is not None


def test_backoff_does_not_shorten_a_long_period() -> None:
    (unit,) = units = _units(1)
    schedule = VaultSchedule(units, 3600.0, 0.0)
    assert schedule.take_due_unit(NOW) == unit
    schedule.record_outage(unit, NOW, 0.0)
    assert schedule.next_due_at() == NOW + 3600.0


def test_retry_after_is_respected() -> None:
    schedule, units = _schedule(3)
    assert schedule.take_due_unit(NOW) == units[0]
    schedule.record_answer(units[0], NOW)
    schedule.pause_until(NOW + 300.0)
    assert schedule.take_due_unit(NOW + 299.0) is None
    assert schedule.take_due_unit(NOW + 300.0) is not None
    schedule.record_outage(units[1], NOW + 300.0, 500.0)
    assert schedule.next_due_at() == NOW + 800.0
    schedule.make_all_due(NOW + 400.0)
    assert schedule.next_due_at() == NOW + 800.0


def test_operator_request_skips_the_outage_backoff() -> None:
    schedule, units = _schedule(3)
    schedule.take_due_unit(NOW)
    schedule.record_outage(units[0], NOW, 0.0)
    schedule.make_all_due(NOW + 1)
    assert schedule.take_due_unit(NOW + 1) is not None


def _due(schedule: VaultSchedule) -> dict[Source, float]:
    """Return when each source is due, and take all of them."""
    due_at: dict[Source, float] = {}
    while (due := schedule.next_due_at()) < float("inf"):
        unit = schedule.take_due_unit(due)
        assert unit is not None
        due_at |= dict.fromkeys(unit, due)
    return due_at


def test_other_units_keep_the_times_of_their_paths() -> None:
    (schedule, units), (other, _) = _schedule(4), _schedule(4)
    for each in (schedule, other):
        _take_all(each, NOW)
    paths = [source for unit in units for source in unit]
    due = _due(other)
    schedule.set_units([ReadUnit((paths[0], paths[1])), units[2], units[3]], PERIOD)
    after = _due(schedule)
    assert after[paths[0]] == after[paths[1]] == min(due[paths[0]], due[paths[1]])
    assert after[paths[3]] == due[paths[3]]


def test_priorities_survive_a_change_of_units() -> None:
    schedule, units = _schedule(50)
    _take_all(schedule, NOW)
    schedule.read_by(units[40], NOW)
    schedule.prioritize(units[30])
    together = ReadUnit((*units[39], *units[40]))
    schedule.set_units([*units[:39], together, *units[41:]], PERIOD)
    schedule.make_all_due(NOW + 100)
    first, second = _take_all(schedule, NOW + 100)[:2]
    assert {first, second} == {together, units[30]}


@pytest.mark.parametrize(
    ("interval", "units", "rps", "period"),
    [
        (None, 10, 50.0, SHORTEST_PERIOD),
        (None, 250, 50.0, 10.0),
        (None, 10_000, 500.0, LONGEST_PERIOD),
        (None, 10_000, 50.0, 10_000 / 37.5),
        (10.0, 1, 50.0, 10.0),
        (10.0, 1000, 50.0, 1000 / 37.5),
    ],
)
def test_period_is_the_configured_one_or_limited_by_max_rps(
    interval: float | None, units: int, rps: float, period: float
) -> None:
    assert poll_period_per_path(interval, units, rps) == pytest.approx(period)


@pytest.mark.parametrize(
    ("units", "requests", "interval"),
    [(30, 0, 0.1), (30, 10, 0.1), (30, 10, 60.0), (30, 20_000, None), (1, 300, None)],
)
def test_large_tree_does_not_slow_the_polling_of_other_paths(
    units: int, requests: int, interval: float | None
) -> None:
    """The tree is listed as often as `max_rps` leaves room for (I8)."""
    period = poll_period_per_path(interval, request_count_including_listings(units, requests), 40.0)
    assert period <= max(1.5 * units / 20, interval or SHORTEST_PERIOD)
    pause = max(period, seconds_between_tree_listings(requests, units, period, 40.0))
    assert units / period + requests / pause <= 30.001


def test_rarely_polled_unit_is_due_at_once_when_wanted() -> None:
    schedule, (first, second) = _schedule(2)
    _take_all(schedule, NOW)
    schedule.read_by(first, NOW)
    assert schedule.take_due_unit(NOW) is first
    schedule.record_answer(first, NOW, pause=100.0)
    later = [unit for at, unit in _run(schedule, NOW, 99.0)]
    assert set(later) == {second}
    schedule.read_by(first, NOW + 99)
    assert schedule.take_due_unit(NOW + 99) is first


def test_unit_in_flight_is_not_restarted_by_a_change_of_units() -> None:
    """Otherwise each service label would start another listing of a large tree."""
    schedule, units = _schedule(2)
    assert schedule.take_due_unit(NOW) is units[0]
    schedule.set_units([*units, *_units(3)[2:]], PERIOD)
    taken = _take_all(schedule, NOW)
    assert len(taken) == 2
    assert units[0] not in taken
    schedule.record_answer(units[0], NOW)
    assert any(unit is units[0] for _, unit in _run(schedule, NOW, 2 * PERIOD))
