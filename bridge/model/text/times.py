"""Timestamps as the servers write them (RFC 3339, to the nanosecond), and spans as in 36h."""

from __future__ import annotations

import re
from datetime import UTC, datetime
from functools import lru_cache

_INSTANT = re.compile(r"(\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d)(?:\.(\d{1,9}))?(Z|[+-]\d\d:\d\d)")


@lru_cache(maxsize=65_536)
def instant(text: str) -> int:
    """Return an RFC 3339 time in nanoseconds since the epoch.

    The texts themselves do not sort as the times do, as Vault and the engine drop trailing zeros of
    the fraction.

    Raises:
        ValueError: The text is not such a time.
    """
    match = _INSTANT.fullmatch(text)
    if match is None:
        raise ValueError(f"not an RFC 3339 time: {text!r}")
    whole, fraction, zone = match.groups()
    seconds = datetime.fromisoformat(whole + ("+00:00" if zone == "Z" else zone)).timestamp()
    return int(seconds) * 1_000_000_000 + int((fraction or "0").ljust(9, "0"))


def moment(text: str, otherwise: float = 0.0) -> float:
    """Return the time in a label, in seconds since the epoch.

    Args:
        otherwise: What is returned for a damaged one.
    """
    try:
        return instant(text) / 1e9
    except ValueError:
        return otherwise


def known_moment(text: str) -> float | None:
    """Return the time in a label, in seconds since the epoch; None for none, and a damaged one."""
    return moment(text) or None


def timestamp(seconds: float) -> str:
    """Return a time as RFC 3339 in UTC, with the fraction of the second cut off."""
    return datetime.fromtimestamp(int(seconds), UTC).isoformat().replace("+00:00", "Z")


UNITS = {"ms": 0.001, "s": 1.0, "m": 60.0, "h": 3600.0, "d": 86400.0}


def largest_unit(seconds: float) -> str:
    """Write a length of time by its largest unit alone, cut off: ``3m``, ``12d``."""
    seconds = max(0.0, seconds)
    unit = next((u for u in ("d", "h", "m") if seconds >= UNITS[u]), "s")
    return f"{seconds // UNITS[unit]:.0f}{unit}"


def duration_text(seconds: float) -> str:
    """Write a duration as people do: in the largest unit that divides it."""
    if seconds < 1:
        return f"{seconds * 1000:g}ms" if seconds else "0s"
    units = (("d", 2), ("h", 1), ("m", 1), ("s", 1))
    fits = (u for u, least in units if not seconds % UNITS[u] and seconds >= least * UNITS[u])
    unit = next(fits, "s")
    return f"{seconds / UNITS[unit]:g}{unit}"
