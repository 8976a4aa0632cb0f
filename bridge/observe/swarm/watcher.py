"""Reads the swarm: in full, or only the objects that changed or are changing."""

from collections.abc import Collection
from contextlib import suppress
from dataclasses import replace
from math import inf

from bridge.errors import NotFound, SwarmRefused
from bridge.model.configuration.desired import Rollout
from bridge.model.swarm.view import SwarmView
from bridge.observe.swarm.cache import ParseCache, SwarmCache
from bridge.observe.swarm.read import observe_whole_swarm, refresh_observation
from bridge.runtime.clock import Clock
from bridge.runtime.processes import this_container
from bridge.servers.swarm import Swarm

FULL_READ_REUSE_FACTOR, MAX_FULL_READ_REUSE_SECONDS = 3.0, 1.0
"""How long a full read serves further writes: as a multiple of its duration, and in seconds."""


class SwarmWatcher:
    """One bridge's observer of the swarm.

    Args:
        instance: Name of the bridge.
        rollout: The rules that configure the kinds of services.

    Attributes:
        cache: Must receive the swarm's events; until it does, every read is a full one.
        is_whole: Whether the latest read was a full one.
        full_read_took: The duration of the latest full read, in seconds.
    """

    def __init__(
        self, swarm: Swarm, instance: str, clock: Clock, *, rollout: Rollout | None = None
    ) -> None:
        self._rollout = rollout or Rollout()
        self._swarm = swarm
        self._instance = instance
        self._clock = clock
        self._container = this_container()
        self._parsed = ParseCache()
        self.cache = SwarmCache(instance)
        self.is_whole = True
        self.full_read_took = 0.0
        self._full_read_ended = -inf

    @property
    def has_fresh_full_read(self) -> bool:
        """Whether a full read has ended so recently that another one would hardly be newer."""
        shared_for = min(FULL_READ_REUSE_FACTOR * self.full_read_took, MAX_FULL_READ_REUSE_SECONDS)
        return self._clock.boot() < self._full_read_ended + shared_for

    def read_changes(self) -> SwarmView:
        """Read the changed and changing objects, or the whole swarm if they are not known.

        Raises:
            SwarmUnreachable: The swarm gives no usable answer.
        """
        partial_read = self.cache.begin_read(self._clock.boot())
        observation = None
        if partial_read:
            with suppress(NotFound, SwarmRefused):  # a service was removed in the meantime
                observation = refresh_observation(self._swarm, *partial_read, self._instance)
        if observation is None:
            return self.read_all()
        self.cache.store(observation)
        self.is_whole = False
        return self.cache.view

    def read_again(self, ids: Collection[str]) -> SwarmView:
        """Read these services and Docker secrets, the state config and the nodes.

        It works like ``read_changes``.

        Raises:
            SwarmUnreachable: The swarm gives no usable answer.
        """
        view = self.cache.view
        self.cache.invalidate(
            services=view.service_by_id.keys() & ids,
            secrets=view.secret_by_id.keys() & ids,
            config=True,
            nodes=True,
        )
        return self.read_changes()

    def recent_or_new_full_read(self) -> SwarmView:
        """Return a fresh full read with the changes that are known since, or make a new one.

        Raises:
            SwarmUnreachable: The swarm gives no usable answer.
        """
        return self.read_changes() if self.has_fresh_full_read else self.read_all()

    def read_all(self) -> SwarmView:
        """Read the whole swarm.

        Raises:
            SwarmUnreachable: The swarm gives no usable answer.
        """
        now = self._clock.boot()
        self.cache.begin_read(now)
        observation = observe_whole_swarm(
            self._swarm, self._instance, self._clock(), parsed=self._parsed
        )
        view = replace(observation.view, container=self._container)
        observation = replace(observation, view=view, rollout=self._rollout)
        self.cache.store(observation, now)
        self.is_whole = True
        self._full_read_ended = self._clock.boot()
        self.full_read_took = self._full_read_ended - now
        return self.cache.view
