"""The controller, which repeats the cycle: observe, decide, apply."""

from bridge.loop.controller import (
    CREDENTIAL_LOOKUP_INTERVAL,
    CREDENTIAL_LOOKUP_RETRY,
    LeaderConfigurationDiffers,
    Loop,
)

__all__ = ["CREDENTIAL_AGAIN", "CREDENTIAL_LOOK", "Loop", "OtherConfiguration"]


# Former names, which are released.
CREDENTIAL_AGAIN = CREDENTIAL_LOOKUP_RETRY
CREDENTIAL_LOOK = CREDENTIAL_LOOKUP_INTERVAL
OtherConfiguration = LeaderConfigurationDiffers
