"""Says how long ``sync`` waits for Vault's remaining answers before its first decision.

A decision that is made while paths are unread must be repeated later. That cost is only worthwhile
if there is work to start, so ``sync`` waits if the swarm seems idle. A wrong guess only delays the
decision, and never skips it.
"""

from __future__ import annotations

from bridge.model.configuration.desired import Desired
from bridge.model.cycle.world import World
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import NOT_READ_YET

LAST_ANSWER_TIMEOUT = 1.0
"""Seconds to wait for Vault's answer to the last request, so that a hanging path delays little."""


def seconds_to_wait_for_unread_paths(desired: Desired, world: World, max_rps: float) -> float:
    """Return the most seconds that `sync` waits for the first read of the remaining Vault paths.

    The result is 0 if all paths have been read. It is also 0 if work may be due that should not
    wait, such as an operator's request or the renewal of a lease.
    """
    unread = sum(answer == NOT_READ_YET for answer in world.vault.paths.values())
    if not unread or not _swarm_seems_idle(desired, world.swarm):
        return 0.0
    return unread / max_rps + LAST_ANSWER_TIMEOUT


def _swarm_seems_idle(desired: Desired, swarm: SwarmView) -> bool:
    if swarm.wishes or swarm.reads:
        return False  # an operator waits
    for version in swarm.versions:
        if version.instance == desired.instance and version.leased:
            return False  # a renewal may be due
    return all(swarm.versions_of(desired.instance, secret.name) for secret in desired.secrets)
