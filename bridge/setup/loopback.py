"""Addresses that work on the machine, and not in a task of the stack."""

from __future__ import annotations

from bridge.model.configuration.settings import is_loopback

LOOPBACK_ADVICE = (
    "in a container this is the container itself. Use an address of the machine; `vault server"
    " -dev` listens there only with `-dev-listen-address=ADDRESS:8200`. If Vault is a service of"
    " the swarm, use its name, and `init --network`"
)


def reaches_only_own_container(host: str) -> bool:
    """Return whether a task that connects to a host reaches only itself."""
    return is_loopback(host) or host in ("0.0.0.0", "::")  # noqa: S104 - nothing is bound
