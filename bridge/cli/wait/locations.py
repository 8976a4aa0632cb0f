"""Finds the instances that have a status in Vault, for ``wait`` and ``list``.

Every function raises ``VaultError``.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator

from bridge.errors import LoginRefused, VaultError, VaultRefused, VaultUnreachable
from bridge.servers.vault import Vault
from bridge.servers.vault.documents import KvDocumentStore, mount_and_engine_type_of

READER_POLICY_HINT = (
    "ask for the policy that `vault-bridge policy --reader` prints for the swarm's operators"
)
NO_STATUS_HINT = (
    "check that the bridge has `vault.status`, and that --status and --instance name it"
)

PERMISSION_ERRORS = (VaultRefused, LoginRefused)
"""The errors for a 403. It looks like a refused login if the token may not look itself up."""


def split_mount_and_path(vault: Vault, path: str) -> tuple[str, str, str]:
    """Return a path's mount, the rest of the path, and the engine if Vault reveals it."""
    mount, engine = mount_and_engine_type_of(vault.session, path)
    if not path.startswith(f"{mount}/"):
        mount = path.partition("/")[0]
    return mount, path.removeprefix(f"{mount}/"), engine


def instance_folders(
    vault: Vault, locations: Iterable[tuple[str, str]], only: Collection[str]
) -> Iterator[tuple[str, str, str]]:
    """Yield a unique label, the mount and the folder of each instance.

    Args:
        locations: Pairs of mount and prefix.
        only: The names of the wanted instances; empty for all.
    """
    used_names: set[str] = set()
    for mount, prefix in locations:
        for name in _instance_names(vault, mount, prefix):
            if only and name not in only:
                continue
            label = f"{mount}/{prefix}/{name}" if name in used_names else name
            used_names.add(name)
            yield label, mount, f"{prefix}/{name}"


def _instance_names(vault: Vault, mount: str, prefix: str) -> list[str]:
    try:
        listed = KvDocumentStore(vault.session, mount).names(f"{prefix}/")
    except VaultRefused as error:
        message = f"the status at {mount}/{prefix} cannot be listed ({error.message})"
        raise VaultError(message, hint=f"check --status, or {READER_POLICY_HINT}") from None
    return [name.removesuffix("/") for name in listed if name.endswith("/")]


def vault_time(vault: Vault) -> float:
    """Return Vault's time, by which heartbeats are dated, in seconds since the epoch."""
    now = vault.health().get("server_time_utc")
    if not isinstance(now, int):
        raise VaultUnreachable("sys/health does not give Vault's time, which dates heartbeats")
    return now + 1  # Vault truncates to whole seconds
