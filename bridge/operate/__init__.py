"""Operators' requests: writes them to the swarm and follows them."""

from bridge.operate.requests import NoSuchSecret, Operator

__all__ = ["NoSuchSecret", "Operator"]
