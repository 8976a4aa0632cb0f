"""Formats durations, relative times and exact times for the page."""

from datetime import UTC, datetime

from bridge.model.text.times import rounded_duration_text, two_unit_duration


def ago(seconds: float) -> str:
    """Return a past time relative to now: ``3m ago``, ``just now``."""
    return f"{rounded_duration_text(round(seconds))} ago" if seconds >= 1 else "just now"


def relative_time(seconds: float) -> str:
    """Return a time relative to now: ``in 3m 20s``, or ``3m ago`` if ``seconds`` is negative."""
    return f"in {two_unit_duration(seconds)}" if seconds > 0 else ago(-seconds)


def exact_time(at: float) -> str:
    """Return a time for people, in UTC."""
    return datetime.fromtimestamp(int(at), UTC).strftime("%Y-%m-%d %H:%M:%S UTC")
