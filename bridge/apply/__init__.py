"""Carries out a plan on the servers."""

from bridge.apply.actions import Applier

__all__ = ["Applier"]
