"""Parses durations such as ``1h30m``. Avoids pydantic, which command options do not need."""

import re

from bridge.model.text.times import UNITS

_DURATION = re.compile(r"\s*(?:\d+(?:\.\d+)?\s*(?:ms|s|m|h|d)\s*)+")
_PART = re.compile(r"(\d+(?:\.\d+)?)\s*(ms|s|m|h|d)")


def duration(value: object) -> float:
    """Parse a duration such as ``1h30m`` into seconds.

    Raises:
        ValueError: The value is not a duration with a unit.
    """
    if not isinstance(value, str) or _DURATION.fullmatch(value) is None:
        raise ValueError("a duration with its unit is needed, as in 500ms, 30s, 1h30m, 24h or 90d")
    return sum(float(number) * UNITS[unit] for number, unit in _PART.findall(value))
