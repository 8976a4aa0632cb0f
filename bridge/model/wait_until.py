"""How far a rotation must have come before a command with `--wait` returns.

These values have a module of their own, so that `--help` need not import more.
"""

from enum import StrEnum


class WaitUntil(StrEnum):
    """The stage of a rotation that a command waits for before it returns."""

    ROLLED = "rolled"  # all rollouts have finished
    ENDED = "ended"  # former credentials have also expired or been revoked
