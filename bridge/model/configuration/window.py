"""Maintenance windows: the times at which rollouts may start."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

_DAYS = ("Monday", "Tuesday", "Wednesday", "Thursday", "Friday", "Saturday", "Sunday")
_SHORT_DAYS = tuple(day[:3] for day in _DAYS)
_MIDNIGHT = 24 * 60
_ALLOW = re.compile(r"(?:(\S+)\s+)?(\d{1,2}):(\d\d)-(\d{1,2}):(\d\d)")
_DAY_RANGE = re.compile(r"([A-Za-z]+)(?:-([A-Za-z]+))?")
_SEPARATOR = re.compile(r"\s*([-\u2013,])\s*")


@dataclass(frozen=True, slots=True)
class Window:
    """A maintenance window: a time range on some days of the week, in a time zone.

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
        match = _ALLOW.fullmatch(_SEPARATOR.sub(_plain_separator, allow.strip()))
        if match is None:
            raise ValueError("days and times are needed, as in `Mon-Fri 22:00-04:00`")
        opens, closes = (_minutes(match[group], match[group + 1]) for group in (2, 4))
        try:
            ZoneInfo(zone)
        except (ZoneInfoNotFoundError, ValueError, OSError):
            raise ValueError(
                f"there is no time zone {zone}; one is named `Europe/Berlin`"
            ) from None
        return cls(_days(match[1] or "Mon-Sun"), opens % _MIDNIGHT, closes % _MIDNIGHT, zone)

    def is_open(self, now: float) -> bool:
        """Return whether the window is open at ``now``, in seconds since the epoch."""
        local = datetime.fromtimestamp(now, ZoneInfo(self.zone))
        minute, today = local.hour * 60 + local.minute, local.weekday()
        yesterday = (today - 1) % 7
        if self.opens < self.closes:
            return today in self.days and self.opens <= minute < self.closes
        late = today in self.days and minute >= self.opens
        return late or (yesterday in self.days and minute < self.closes)

    def next_opening(self, now: float) -> float:
        """Return when the window next opens, in seconds since the epoch."""
        local = datetime.fromtimestamp(now, ZoneInfo(self.zone))
        midnight = local.replace(hour=0, minute=0, second=0, microsecond=0, fold=0)
        for offset in range(9):
            day = midnight + timedelta(days=offset)
            opening = day.replace(hour=self.opens // 60, minute=self.opens % 60).timestamp()
            if day.weekday() in self.days and opening > now:
                return opening
        raise AssertionError("a window needs at least one day of the week")


def opening_of(windows: Iterable[Window], now: float) -> float | None:
    """Return the earliest opening time; None if a window is open or there are no windows."""
    windows = tuple(windows)
    if not windows or any(window.is_open(now) for window in windows):
        return None
    return min(window.next_opening(now) for window in windows)


def _plain_separator(match: re.Match[str]) -> str:
    return "," if match[1] == "," else "-"


def _minutes(hours: str, minutes: str) -> int:
    total = int(hours) * 60 + int(minutes)
    if total > _MIDNIGHT or int(minutes) > 59:  # noqa: PLR2004 - minutes of an hour
        raise ValueError(f"{hours}:{minutes} is not a time of day")
    return total


def _days(text: str) -> frozenset[int]:
    days: set[int] = set()
    for part in text.split(","):
        match = _DAY_RANGE.fullmatch(part)
        if match is None:
            raise ValueError(f"`{part}` is not a day: {', '.join(_SHORT_DAYS)} or Mon-Fri")
        first, last = (_day(name) for name in (match[1], match[2] or match[1]))
        days |= {(first + offset) % 7 for offset in range((last - first) % 7 + 1)}
    return frozenset(days)


def _day(name: str) -> int:
    for number, day in enumerate(_DAYS):
        if name.capitalize() in (day, _SHORT_DAYS[number]):
            return number
    raise ValueError(f"`{name}` is not a day: {', '.join(_SHORT_DAYS)}")
