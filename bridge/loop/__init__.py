"""The controller: observe, decide and apply, again and again."""

from bridge.loop.controller import CREDENTIAL_AGAIN, CREDENTIAL_LOOK, Loop, OtherConfiguration

__all__ = ["CREDENTIAL_AGAIN", "CREDENTIAL_LOOK", "Loop", "OtherConfiguration"]
