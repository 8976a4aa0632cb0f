"""The values of `--wait`. They stand alone, since `--help` imports them."""

from enum import StrEnum


class WaitUntil(StrEnum):
    """The stage of a rotation that a command waits for before it returns."""

    ROLLED = "rolled"  # all rollouts have finished
    ENDED = "ended"  # former credentials have also expired or been revoked
