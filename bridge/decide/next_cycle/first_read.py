"""Says how long ``sync`` waits for Vault's remaining answers before its first decision.

A decision that is made while paths are unread must be repeated later. That cost is only worthwhile
if there is work to start, so ``sync`` waits if the swarm seems idle. A wrong guess only delays the
decision, and never skips it.
"""

from __future__ import annotations

from bridge.model.configuration.desired import Desired
from bridge.model.cycle.world import World
from bridge.model.vault.view import NOT_READ_YET

LAST_ANSWER_TIMEOUT = 1.0
"""Seconds to wait for Vault's answer to the last request, so that a hanging path delays little."""


def seconds_to_wait_for_unread_paths(desired: Desired, world: World, max_rps: float) -> float:
    """Return the most seconds that `sync` waits for the first read of the remaining Vault paths.

    The result is 0 if all paths have been read. It is also 0 if work may be due that should not
    wait, such as an operator's request or the renewal of a lease.
    """
    swarm, instance = world.swarm, desired.instance
    unread = sum(result == NOT_READ_YET for result in world.vault.paths.values())
    if not unread or swarm.operator_requests or swarm.reads:
        return 0.0  # there is nothing to wait for, or an operator waits
    if any(version.instance == instance and version.leased for version in swarm.versions):
        return 0.0  # a renewal may be due
    if not all(swarm.versions_of(instance, secret.name) for secret in desired.secrets):
        return 0.0  # a secret has yet to be mirrored
    return unread / max_rps + LAST_ANSWER_TIMEOUT
