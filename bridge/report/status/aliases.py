"""Adds the aliases of each secret to the JSON of `status`."""

from typing import Any

from bridge.decide.status.details import alias_summaries
from bridge.model.swarm.view import SwarmView


def with_aliases(status: dict[str, Any], swarm: SwarmView, instance: str) -> dict[str, Any]:
    """Add each secret's aliases to the output of ``status --json``, under the key ``aliases``."""
    secrets = []
    for secret in status["secrets"]:
        aliases = [
            {
                "name": alias.name,
                "file": alias.file,
                "version": alias.version.number if alias.version else None,
                "services": list(alias.services),
            }
            for alias in alias_summaries(secret["name"], swarm, instance)
        ]
        secrets.append(secret | {"aliases": aliases})
    return status | {"secrets": secrets}
