from datetime import UTC, datetime
from zoneinfo import ZoneInfo

import pytest

from bridge.model.configuration.window import Window, next_window_opening

BERLIN = ZoneInfo("Europe/Berlin")


def at(text: str) -> float:
    """Return the timestamp of a Berlin local time; 2026-11-23 is a Monday."""
    return datetime.fromisoformat(text).replace(tzinfo=BERLIN).timestamp()


NIGHTS = Window.read("Mon-Fri 22:00-04:00", "Europe/Berlin")


@pytest.mark.parametrize(
    ("moment", "is_open"),
    [
        ("2026-11-23T21:59", False),
        ("2026-11-23T22:00", True),
        ("2026-11-24T03:59", True),
        ("2026-11-24T04:00", False),
        ("2026-11-28T03:59", True),  # the night that began on Friday
        ("2026-11-28T22:30", False),
        ("2026-11-23T03:00", False),  # the night that began on Sunday
    ],
)
def test_a_window_over_midnight_belongs_to_the_day_on_which_it_opens(
    moment: str, is_open: bool
) -> None:
    assert NIGHTS.is_open(at(moment)) is is_open


def test_the_next_opening_is_found_across_the_weekend() -> None:
    assert NIGHTS.next_opening(at("2026-11-28T12:00")) == at("2026-11-30T22:00")
    assert NIGHTS.next_opening(at("2026-11-23T12:00")) == at("2026-11-23T22:00")
    assert NIGHTS.next_opening(at("2026-11-23T22:00")) == at("2026-11-24T22:00")


def test_opening_follows_daylight_saving_time() -> None:
    """Berlin has 02:30 twice on 2026-10-25, and not at all on 2026-03-29."""
    window = Window.read("Sun 04:00-05:00", "Europe/Berlin")
    assert window.next_opening(at("2026-10-24T12:00")) == at("2026-10-25T04:00")
    assert window.next_opening(at("2026-03-28T12:00")) == at("2026-03-29T04:00")


@pytest.mark.parametrize(
    ("allow", "zone", "day", "changes"),
    [
        ("Sun 02:00-03:00", "Europe/Berlin", "2026-03-29", "01:00 02:00"),
        ("Sun 02:15-02:45", "Europe/Berlin", "2026-03-29", "01:00 01:30"),
        ("Sun 02:30-04:00", "Europe/Berlin", "2026-03-29", "01:00 02:00"),
        ("Sun 01:30-02:30", "Europe/Berlin", "2026-03-29", "00:30 01:00"),
        ("Sun 02:00-03:00", "Europe/Berlin", "2026-10-25", "00:00 02:00"),
        ("Sun 02:15-02:45", "Europe/Berlin", "2026-10-25", "00:15 00:45 01:15 01:45"),
        ("Sat 23:00-02:30", "Europe/Berlin", "2026-10-25", "21:00 00:30 01:00 01:30"),
        ("Sun 00:00-01:00", "America/Havana", "2026-03-08", "05:00 06:00"),
        ("Sun 02:00-02:30", "Australia/Lord_Howe", "2026-10-04", "15:30 16:00"),
    ],
)
def test_a_window_opens_when_announced_although_the_clock_changes(allow, zone, day, changes):
    """``changes`` are the times, in UTC, at which it opens and closes."""
    window, midnight = Window.read(allow, zone), int(at(day))
    minutes = range(midnight - 43200, midnight + 43200, 60)
    changed = [now for now in minutes if window.is_open(now) != window.is_open(now - 1)]
    assert " ".join(f"{datetime.fromtimestamp(now, UTC):%H:%M}" for now in changed) == changes
    for now in minutes:
        later = [opening for opening in changed[::2] if opening > now]
        if later and not window.is_open(now):
            assert next_window_opening([window], now) == later[0]


def test_days_accept_lists_and_ranges_and_default_to_every_day() -> None:
    assert Window.read("Sat,Sun 00:00-24:00").days == {5, 6}
    assert Window.read("Fri-Mon 01:00-02:00").days == {4, 5, 6, 0}
    assert Window.read("01:00-02:00").days == set(range(7))
    assert Window.read("Sat 00:00-24:00").is_open(at("2026-11-28T12:00"))


@pytest.mark.parametrize(
    ("allow", "zone", "words"),
    [
        ("nights", "UTC", "as in `Mon-Fri 22:00-04:00`"),
        ("Mon 25:00-26:00", "UTC", "not a time of day"),
        ("Mon 10:70-11:00", "UTC", "not a time of day"),
        ("Mo 10:00-11:00", "UTC", "not a day"),
        ("Abc 10:00-11:00", "UTC", "not a day"),
        ("Mon/Tue 10:00-11:00", "UTC", "`Mon/Tue` is not a day"),
        ("Mon 10:00-11:00", "Mars/Olympus", "no time zone"),
        ("Mon 10:00-11:00", "../etc", "no time zone"),
    ],
)
def test_invalid_window_is_refused_with_its_cause(allow: str, zone: str, words: str) -> None:
    with pytest.raises(ValueError, match=words):
        Window.read(allow, zone)


def test_earliest_window_opens_first_and_no_window_means_always_open() -> None:
    mornings = Window.read("08:00-09:00", "Europe/Berlin")
    moment = at("2026-11-23T12:00")
    assert next_window_opening([NIGHTS, mornings], moment) == at("2026-11-23T22:00")
    assert next_window_opening([NIGHTS, mornings], at("2026-11-23T08:30")) is None
    assert next_window_opening([], moment) is None
