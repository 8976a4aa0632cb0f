"""Carries out a plan on the servers."""

from bridge.apply.actions import MAX_APPLY_SECONDS, MAX_REMOVALS, Applier

__all__ = ["LONGEST", "MOST_REMOVALS", "Applier"]


# Former names, which are released.
LONGEST = MAX_APPLY_SECONDS
MOST_REMOVALS = MAX_REMOVALS
