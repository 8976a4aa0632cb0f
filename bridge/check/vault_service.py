"""Warns of rotations that would restart Vault itself."""

from __future__ import annotations

from collections.abc import Iterator

from bridge.model.configuration.desired import Desired
from bridge.model.reporting.findings import Finding, Level
from bridge.model.swarm.view import SwarmView


def check_for_rotations_that_restart_vault(desired: Desired, view: SwarmView) -> Iterator[Finding]:
    """Report each secret of a service that looks like a Vault or OpenBao server."""
    for secret in desired.secrets:
        for mapping in secret.services:
            service = view.service_by_name.get(mapping.service)
            if service and service.seems_vault:
                message = (
                    f"it looks like a Vault or OpenBao server, and each rotation of {secret.name}"
                    " restarts it, which seals it: give it a secret that the bridge does not"
                    " manage, see docs/how-to/vault-in-the-swarm.md"
                )
                gist = "it looks like a Vault or OpenBao server, which a rotation would seal"
                yield Finding(Level.WARNING, service.name, message, gist=gist)
