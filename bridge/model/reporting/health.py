"""The verdict on a bridge that runs: whether a restart of it would help."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Health:
    """How a bridge is.

    Attributes:
        healthy: False only where it is stuck, unfit or gone, so that a restart helps.
        message: The reason, in one line without a value.
    """

    healthy: bool
    message: str
