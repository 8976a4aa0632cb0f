"""Moved to ``bridge.decide.rollout``."""

from bridge.decide.rollout.bindings import Binding

__all__ = ["Binding"]
