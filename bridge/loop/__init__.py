"""The controller, which repeats the cycle: observe, decide, apply."""

from bridge.loop.controller import Loop

__all__ = ["Loop"]
