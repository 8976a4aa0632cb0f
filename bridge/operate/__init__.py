"""Operators' requests: writes them to the swarm and follows them."""

from bridge.operate.requests import BY_SYNC, RECORDED, NoSuchSecret, Operator, WishRefused

__all__ = ["BY_SYNC", "RECORDED", "NoSuchSecret", "Operator", "WishRefused"]
