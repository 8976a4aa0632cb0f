"""Operators' requests: writes them to the swarm and follows them."""

from bridge.operate.refusal import RequestRefused
from bridge.operate.requests import RESUME_RECORDED_SECONDS, SYNC_WILL_DO_IT, NoSuchSecret, Operator

__all__ = ["BY_SYNC", "RECORDED", "NoSuchSecret", "Operator", "WishRefused"]


# Former names, which are released.
BY_SYNC = SYNC_WILL_DO_IT
RECORDED = RESUME_RECORDED_SECONDS
WishRefused = RequestRefused
