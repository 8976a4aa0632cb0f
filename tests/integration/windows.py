"""Rollout windows, relative to the present time."""

from datetime import UTC, datetime


def closed_window() -> str:
    """Return a window that does not open for hours."""
    hour = (datetime.now(UTC).hour + 6) % 24
    return f"{hour:02}:00-{hour:02}:30"
