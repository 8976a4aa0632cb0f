"""Says how long ``sync`` waits for Vault's remaining answers before it decides.

A decision with unread paths cannot finish, so it is repeated. That is only worth its cost if there
is work. The guess that there is none delays a decision, and replaces none.
"""

from __future__ import annotations

from bridge.model.configuration.desired import Desired
from bridge.model.cycle.world import World
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import NOT_READ_YET

LAST_ANSWER_TIMEOUT = 1.0
"""Seconds for the answer to the last request. A path that hangs holds up the others no longer."""


def first_read_timeout(desired: Desired, world: World, max_rps: float) -> float:
    """Return the most seconds to wait for the unread paths; 0 to decide at once."""
    unread = sum(answer == NOT_READ_YET for answer in world.vault.paths.values())
    if not unread or not _seems_idle(desired, world.swarm):
        return 0.0
    return unread / max_rps + LAST_ANSWER_TIMEOUT


def _seems_idle(desired: Desired, swarm: SwarmView) -> bool:
    if swarm.wishes or swarm.reads:
        return False  # an operator waits
    for version in swarm.versions:
        if version.instance == desired.instance and version.leased:
            return False  # a renewal may be due
    return all(swarm.versions_of(desired.instance, secret.name) for secret in desired.secrets)
