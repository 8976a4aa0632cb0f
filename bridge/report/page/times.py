"""Formats durations, relative times and exact times for the page."""

from __future__ import annotations

from datetime import UTC, datetime

from bridge.model.text.times import rounded_duration_text

_UNITS = (("d", 86400), ("h", 3600), ("m", 60), ("s", 1))


def two_unit_duration(seconds: float) -> str:
    """Return a duration in its two largest units: ``3m 20s``, ``12d 4h``, ``45s``."""
    left = max(0, round(seconds))
    parts: list[str] = []
    for unit, size in _UNITS:
        count, left = divmod(left, size)
        if count or (unit == "s" and not parts):
            parts.append(f"{count}{unit}")
        elif parts:
            break
    return " ".join(parts[:2])


def short_duration(seconds: float) -> str:
    """Return a duration in its largest unit: ``3m``, ``12d``."""
    return rounded_duration_text(round(seconds))


def ago(seconds: float) -> str:
    """Return a past time relative to now: ``3m ago``, ``just now``."""
    return f"{short_duration(seconds)} ago" if seconds >= 1 else "just now"


def relative_time(seconds: float) -> str:
    """Return a time relative to now: ``in 3m 20s``, or ``3m ago`` if ``seconds`` is negative."""
    return f"in {two_unit_duration(seconds)}" if seconds > 0 else ago(-seconds)


def exact_time(at: float) -> str:
    """Return a time for people, in UTC."""
    return datetime.fromtimestamp(int(at), UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
