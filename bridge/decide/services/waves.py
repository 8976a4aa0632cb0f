"""Moved to ``bridge.decide.rollout``."""

from bridge.decide.rollout.waves import waves_for

__all__ = ["waves_for"]
