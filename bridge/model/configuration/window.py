"""Maintenance windows: the times at which rollouts may start."""

import re
from bisect import bisect_left
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

_DAYS = ("Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday")
_MINUTES_PER_DAY = 24 * 60
_WEEK = 7 * 24 * 3600
_YEAR = 54 * _WEEK
_WINDOW_PATTERN = re.compile(r"(?:(\S+)\s+)?(\d{1,2}):(\d\d)-(\d{1,2}):(\d\d)")


@dataclass(frozen=True, slots=True)
class Window:
    """A maintenance window: a time range on some days of the week, in a time zone.

    The times are local. If the clock skips the whole window, as when summer time begins, the window
    opens at that jump and lasts as long as usual.

    Attributes:
        days: Days on which it opens; 0 is Monday.
        opens, closes: Minutes after midnight. If ``closes`` is earlier than ``opens``, the window
            closes on the next day. If they are equal, it lasts a whole day.
        zone: The name of the time zone, such as ``Europe/Berlin``.
    """

    days: frozenset[int]
    opens: int
    closes: int
    zone: str = "UTC"

    @classmethod
    def read(cls, allow: str, zone: str = "UTC") -> Window:
        """Parse a window such as ``Mon-Fri 22:00-04:00``. Without days it opens every day.

        Raises:
            ValueError: The text is invalid, or the time zone is unknown.
        """
        with_hyphens = allow.strip().replace("\u2013", "-")
        match = _WINDOW_PATTERN.fullmatch(re.sub(r"\s*([-,])\s*", r"\1", with_hyphens))
        if match is None:
            raise ValueError("days and times are needed, as in `Mon-Fri 22:00-04:00`")
        opens, closes = (
            _minutes_after_midnight(match[group], match[group + 1]) for group in (2, 4)
        )
        try:
            ZoneInfo(zone)
        except ZoneInfoNotFoundError, ValueError, OSError:
            raise ValueError(
                f"there is no time zone {zone}; one is named `Europe/Berlin`"
            ) from None
        return cls(
            _parse_weekdays(match[1] or "Mon-Sun"),
            opens % _MINUTES_PER_DAY,
            closes % _MINUTES_PER_DAY,
            zone,
        )

    def is_open(self, now: float) -> bool:
        """Return whether the window is open at ``now``, in seconds since the epoch."""
        zone = ZoneInfo(self.zone)
        local = _local_time(now, zone)
        for start, end in self._local_open_periods(local, days_ahead=0):
            if start <= local < end:
                return True
            jump = _clock_jump_time(start, zone)
            if jump is not None and end <= _local_time(jump, zone):
                ends_at = jump + (end - start).total_seconds()
                if jump <= now < ends_at:
                    return True
        return False

    def next_opening(self, now: float) -> float:
        """Return when the window next opens, in seconds since the epoch."""
        zone = ZoneInfo(self.zone)
        for start, end in self._local_open_periods(_local_time(now, zone), days_ahead=8):
            for opening in _possible_opening_times(start, end, zone):
                if opening > now and self.is_open(opening):
                    return opening
        raise AssertionError("a window needs at least one day of the week")

    def open_periods(self, now: float, seconds: int) -> Iterator[tuple[float, float]]:
        """Yield the window's opening and closing times, from yesterday until ``seconds`` ahead.

        The times are seconds since the epoch, and the range is counted in whole days.
        """
        zone = ZoneInfo(self.zone)
        for start, end in self._local_open_periods(
            _local_time(now, zone), timedelta(seconds=seconds).days
        ):
            yield start.replace(tzinfo=zone).timestamp(), end.replace(tzinfo=zone).timestamp()

    def _local_open_periods(
        self, local: datetime, days_ahead: int
    ) -> Iterator[tuple[datetime, datetime]]:
        """Yield the window's local opening and closing times, from the day before ``local`` on."""
        midnight = local.replace(hour=0, minute=0, second=0, microsecond=0)
        length = timedelta(
            minutes=(self.closes - self.opens) % _MINUTES_PER_DAY or _MINUTES_PER_DAY
        )
        for offset in range(-1, days_ahead + 1):
            if (local.weekday() + offset) % 7 in self.days:
                start = midnight + timedelta(days=offset, minutes=self.opens)
                yield start, start + length


def _local_time(moment: float, zone: ZoneInfo) -> datetime:
    return datetime.fromtimestamp(moment, zone).replace(tzinfo=None)


def _possible_timestamps(local: datetime, zone: ZoneInfo) -> tuple[float, float]:
    """Return the two timestamps that a local time may mean around a change of the clock.

    The first uses the UTC offset before the change. Both are equal unless the clock skips or
    repeats that local time.
    """
    before = local.replace(tzinfo=zone, fold=0)
    return before.timestamp(), before.replace(fold=1).timestamp()


def _clock_jump_time(local: datetime, zone: ZoneInfo) -> float | None:
    """Return when the clock jumps over a local time, forward or back; None if it does not."""
    first, last = sorted(_possible_timestamps(local, zone))
    if first == last:
        return None
    former_offset = datetime.fromtimestamp(first, zone).utcoffset()

    def has_jumped(second: int) -> bool:
        return datetime.fromtimestamp(second, zone).utcoffset() != former_offset

    return first + bisect_left(range(int(first), int(last)), True, key=has_jumped)


def _possible_opening_times(start: datetime, end: datetime, zone: ZoneInfo) -> list[float]:
    """Return the timestamps at which a window from ``start`` to ``end`` may open, earliest first.

    ``start`` and ``end`` are local times. Around a change to or from summer time, the clock can
    enter that span more than once.
    """
    first, second = _possible_timestamps(start, zone)
    if first > second:
        moments = [_clock_jump_time(start, zone)]  # the clock skips the start
    else:
        moments = [first, second, _clock_jump_time(end, zone)]  # it may be put back into the span
    return sorted(moment for moment in moments if moment is not None)


def next_window_opening(windows: Iterable[Window], now: float) -> float | None:
    """Return the earliest opening time; None if a window is open or there are no windows."""
    windows = tuple(windows)
    if not windows or any(window.is_open(now) for window in windows):
        return None
    return min(window.next_opening(now) for window in windows)


def longest_seconds_without_window(windows: Iterable[Window], now: float) -> float:
    """Return the longest time, in seconds, during which no window is open; 0 if there is none.

    It looks a year ahead, since one gap between windows is longer when summer time ends.
    """
    spans = sorted(span for window in windows for span in window.open_periods(now, _YEAR))
    longest = 0.0
    closed_at = now
    for opens, closes in spans:
        longest = max(longest, opens - closed_at)
        closed_at = max(closed_at, closes)
        if closed_at > now + _YEAR - _WEEK:
            break  # the spans of a window in another time zone may have run out
    return longest


def _minutes_after_midnight(hours: str, minutes: str) -> int:
    total = int(hours) * 60 + int(minutes)
    if total > _MINUTES_PER_DAY or int(minutes) > 59:  # noqa: PLR2004 - minutes of an hour
        raise ValueError(f"{hours}:{minutes} is not a time of day")
    return total


def _parse_weekdays(text: str) -> frozenset[int]:
    days: set[int] = set()
    for part in text.split(","):
        names = part.split("-", 1)
        first = _parse_weekday(names[0])
        last = _parse_weekday(names[-1])
        days |= {(first + offset) % 7 for offset in range((last - first) % 7 + 1)}
    return frozenset(days)


def _parse_weekday(name: str) -> int:
    for number, day in enumerate(_DAYS):
        if name.capitalize() in (day, day[:3]):
            return number
    raise ValueError(f"`{name}` is not a day: Mon, Tue, Wed, Thu, Fri, Sat, Sun or Mon-Fri")
