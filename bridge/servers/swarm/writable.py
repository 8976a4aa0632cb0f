"""The swarm as the actions of a plan use it.

An action's call passes through ``SwarmWithLabelCopies`` and then ``CacheInvalidatingSwarm`` before
it reaches ``Swarm``, which documents each call.
"""

from typing import Any

from bridge.servers.swarm.calls import Swarm


class SwarmWrapper:
    """Passes every call on unchanged. A subclass defines the calls that concern it."""

    def __init__(self, swarm: WritableSwarm) -> None:
        self._swarm = swarm

    def __getattr__(self, name: str) -> Any:
        return getattr(self._swarm, name)


WritableSwarm = Swarm | SwarmWrapper
