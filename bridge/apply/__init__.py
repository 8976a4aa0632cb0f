"""Carries out a plan on the servers."""

from bridge.apply.actions import LONGEST, MOST_REMOVALS, Applier

__all__ = ["LONGEST", "MOST_REMOVALS", "Applier"]
