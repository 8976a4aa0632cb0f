"""Tells the cache about the bridge's own writes, whose events may come late or never."""

from __future__ import annotations

from collections.abc import Mapping

from bridge.model.content.payload import Concealed
from bridge.observe.swarm.cache import SwarmCache
from bridge.servers.swarm.connection import Json
from bridge.servers.swarm.writable import SwarmWrapper, WritableSwarm


class CacheInvalidatingSwarm(SwarmWrapper):
    """A swarm that invalidates each object which it writes, even if the write fails."""

    def __init__(self, swarm: WritableSwarm, cache: SwarmCache) -> None:
        super().__init__(swarm)
        self._cache = cache

    def create_secret(
        self, name: str, data: Concealed, labels: Mapping[str, str], template_driver: str = ""
    ) -> str:
        """Create a Docker secret and return its id."""
        try:
            secret_id = self._swarm.create_secret(name, data, labels, template_driver)
        except BaseException:
            # an unknown Docker secret has the name, or may have it now
            self._cache.invalidate_all()
            raise
        self._cache.invalidate(secrets=[secret_id])
        return secret_id

    def set_secret_labels(
        self, secret_id: str, index: int, name: str, labels: Mapping[str, str]
    ) -> None:
        """Replace the labels of a Docker secret."""
        self._cache.invalidate(secrets=[secret_id])
        self._swarm.set_secret_labels(secret_id, index, name, labels)

    def remove_secret(self, secret_id: str) -> None:
        """Remove a Docker secret."""
        self._cache.invalidate(secrets=[secret_id])
        self._swarm.remove_secret(secret_id)

    def create_config(self, name: str, data: bytes, labels: Mapping[str, str]) -> str:
        """Create the state config and return its id."""
        self._cache.invalidate(config=True)
        return self._swarm.create_config(name, data, labels)

    def set_config_labels(self, config: Json, labels: Mapping[str, str]) -> None:
        """Replace the labels of the state config."""
        self._cache.invalidate(config=True)
        self._swarm.set_config_labels(config, labels)

    def update_service(self, service_id: str, index: int, spec: Json) -> None:
        """Replace the spec of a service."""
        self._cache.invalidate(services=[service_id])
        self._swarm.update_service(service_id, index, spec)
