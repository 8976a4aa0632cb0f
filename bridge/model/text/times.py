"""Parses and formats the servers' timestamps (RFC 3339, to the nanosecond) and durations (36h)."""

import re
from datetime import UTC, datetime
from functools import lru_cache

NANO = 1_000_000_000
"""An integer, since labels store the quotient and compare it exactly: ``1e9`` rounds otherwise."""

_RFC_3339 = re.compile(r"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d)")


# Each rotation brings new times, so this cache always fills up: 0.25 MiB for each 1,000 entries.
@lru_cache(maxsize=2048)
def parse_nanoseconds(text: str) -> int:
    """Parse an RFC 3339 time into nanoseconds since the epoch.

    The strings do not sort chronologically, because Vault and the engine drop trailing zeros from
    the fraction.

    Raises:
        ValueError: The text is not an RFC 3339 time.
    """
    match = _RFC_3339.fullmatch(text)
    if match is None:
        raise ValueError(f"not an RFC 3339 time: {text!r}")
    whole, fraction, zone = match.groups()
    seconds = datetime.fromisoformat(whole + ("+00:00" if zone == "Z" else zone)).timestamp()
    return int(seconds) * NANO + int((fraction or "0").ljust(9, "0"))


def parse_seconds(text: str, otherwise: float = 0.0) -> float:
    """Parse a label's RFC 3339 time into seconds since the epoch.

    Args:
        otherwise: The result for an empty or damaged time.
    """
    try:
        return parse_nanoseconds(text) / 1e9
    except ValueError:
        return otherwise


def parse_seconds_or_none(text: str) -> float | None:
    """Parse a label's time into seconds since the epoch; None if it is empty or damaged."""
    return parse_seconds(text) or None


def timestamp(seconds: float) -> str:
    """Format a time as RFC 3339 in UTC, truncated to the second."""
    return datetime.fromtimestamp(int(seconds), UTC).isoformat().replace("+00:00", "Z")


def timestamp_or_none(seconds: float | None) -> str | None:
    """Format a time like ``timestamp``; None if it is unknown."""
    return None if seconds is None else timestamp(seconds)


def exact_timestamp(seconds: float) -> str:
    """Format a time as RFC 3339 in UTC, to the microsecond."""
    exact = datetime.fromtimestamp(seconds, UTC).isoformat(timespec="microseconds")
    return exact.replace("+00:00", "Z")


UNITS = {"ms": 0.001, "s": 1.0, "m": 60.0, "h": 3600.0, "d": 86400.0}


def rounded_duration_text(seconds: float) -> str:
    """Format a duration, rounded down to its largest unit: ``3m``, ``12d``."""
    seconds = max(0.0, seconds)
    unit = next((u for u in ("d", "h", "m") if seconds >= UNITS[u]), "s")
    return f"{seconds // UNITS[unit]:.0f}{unit}"


def two_unit_duration(seconds: float) -> str:
    """Format a duration in its largest unit and the next: ``3m 20s``, ``12d 4h``, ``45s``."""
    left = max(0, round(seconds))
    for unit, smaller in (("d", "h"), ("h", "m"), ("m", "s")):
        if left >= UNITS[unit]:
            rest = left % UNITS[unit] // UNITS[smaller]
            return rounded_duration_text(left) + (f" {rest:.0f}{smaller}" if rest else "")
    return f"{left}s"


def duration_text(seconds: float) -> str:
    """Format a duration in the largest unit that divides it evenly."""
    if seconds < 1:
        return f"{seconds * 1000:g}ms" if seconds else "0s"
    units = (("d", 2), ("h", 1), ("m", 1), ("s", 1))
    fits = (u for u, least in units if not seconds % UNITS[u] and seconds >= least * UNITS[u])
    unit = next(fits, "s")
    return f"{seconds / UNITS[unit]:g}{unit}"
