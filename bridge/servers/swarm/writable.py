"""The engine calls that carry out a plan, and a base for the classes that wrap them.

An action's call passes through ``SwarmWithLabelCopies`` and then ``CacheInvalidatingSwarm`` before
it reaches ``Swarm``, which documents each call's errors.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Protocol

from bridge.model.content.payload import Concealed

Json = dict[str, Any]


class WritableSwarm(Protocol):
    """The writes of ``Swarm``, and the reads that prepare them."""

    def secrets(self) -> list[Json]:
        """List all Docker secrets."""

    def services(self) -> list[Json]:
        """List all services."""

    def config(self, name: str) -> Json | None:
        """Return the Docker config with exactly this name; None if there is none."""

    def service(self, service_id: str) -> Json:
        """Inspect one service."""

    def secret(self, secret_id: str) -> Json:
        """Inspect one Docker secret."""

    def holds(self, secret_id: str, name: str, data: Concealed) -> bool:
        """Return whether a Docker secret contains exactly this data."""

    def create_secret(
        self, name: str, data: Concealed, labels: Mapping[str, str], template_driver: str = ""
    ) -> str:
        """Create a Docker secret and return its id."""

    def set_secret_labels(
        self, secret_id: str, index: int, name: str, labels: Mapping[str, str]
    ) -> None:
        """Replace all labels of a Docker secret."""

    def remove_secret(self, secret_id: str) -> None:
        """Remove a Docker secret."""

    def create_config(self, name: str, data: bytes, labels: Mapping[str, str]) -> str:
        """Create a Docker config and return its id."""

    def set_config_labels(self, config: Json, labels: Mapping[str, str]) -> None:
        """Replace all labels of a Docker config."""

    def update_service(self, service_id: str, index: int, spec: Json) -> None:
        """Replace the spec of a service."""


class SwarmWrapper(WritableSwarm):
    """Passes every call on unchanged. A subclass overrides the calls that concern it."""

    def __init__(self, swarm: WritableSwarm) -> None:
        self._swarm = swarm

    def secrets(self) -> list[Json]:
        """List all Docker secrets."""
        return self._swarm.secrets()

    def services(self) -> list[Json]:
        """List all services."""
        return self._swarm.services()

    def config(self, name: str) -> Json | None:
        """Return the Docker config with exactly this name; None if there is none."""
        return self._swarm.config(name)

    def service(self, service_id: str) -> Json:
        """Inspect one service."""
        return self._swarm.service(service_id)

    def secret(self, secret_id: str) -> Json:
        """Inspect one Docker secret."""
        return self._swarm.secret(secret_id)

    def holds(self, secret_id: str, name: str, data: Concealed) -> bool:
        """Return whether a Docker secret contains exactly this data."""
        return self._swarm.holds(secret_id, name, data)

    def create_secret(
        self, name: str, data: Concealed, labels: Mapping[str, str], template_driver: str = ""
    ) -> str:
        """Create a Docker secret and return its id."""
        return self._swarm.create_secret(name, data, labels, template_driver)

    def set_secret_labels(
        self, secret_id: str, index: int, name: str, labels: Mapping[str, str]
    ) -> None:
        """Replace all labels of a Docker secret."""
        self._swarm.set_secret_labels(secret_id, index, name, labels)

    def remove_secret(self, secret_id: str) -> None:
        """Remove a Docker secret."""
        self._swarm.remove_secret(secret_id)

    def create_config(self, name: str, data: bytes, labels: Mapping[str, str]) -> str:
        """Create a Docker config and return its id."""
        return self._swarm.create_config(name, data, labels)

    def set_config_labels(self, config: Json, labels: Mapping[str, str]) -> None:
        """Replace all labels of a Docker config."""
        self._swarm.set_config_labels(config, labels)

    def update_service(self, service_id: str, index: int, spec: Json) -> None:
        """Replace the spec of a service."""
        self._swarm.update_service(service_id, index, spec)
