"""Moved to ``bridge.decide.rollout``."""

from bridge.decide.rollout.scheduler import schedule

__all__ = ["schedule"]
