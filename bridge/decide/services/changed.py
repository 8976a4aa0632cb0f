"""Moved to ``bridge.decide.rollout``."""

from bridge.decide.rollout.records import changed_at

__all__ = ["changed_at"]
