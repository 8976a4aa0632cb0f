"""The error of a request that is ruled out."""

from bridge.errors import BridgeError, Exit


class RequestRefused(BridgeError):
    """An operator's request cannot be carried out."""

    exit_code = Exit.HELD
