"""The KV mounts that a configuration uses, and the one that is the installation's own."""

from typing import Any

from bridge.keys.base import KeyErrors
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import StatusSettings, VaultSettings
from bridge.sources.kv.source import KvPath, KvPrefix
from bridge.sources.validation import as_mapping

DEFAULT_MOUNT = StatusSettings().mount
"""The mount of a development server. In a company's Vault it often belongs to another team."""


def kv_mount_for_new_paths(vault: VaultSettings) -> str:
    """Return the mount for new paths: that of the status, where `init` writes its ``--mount``."""
    return vault.status.mount if vault.status else DEFAULT_MOUNT


def kv_mounts(desired: Desired, vault: VaultSettings) -> set[str]:
    """Return the mounts of all KV paths that the bridge reads or writes."""
    own_paths = (vault.status, vault.requests, vault.trigger)
    return _mounts_of_sources(desired) | {path.mount for path in own_paths if path}


def _mounts_of_sources(desired: Desired) -> set[str]:
    return {source.mount for source in desired.sources if isinstance(source, KvPath | KvPrefix)}


def default_mount_warnings(
    data: dict[str, Any], desired: Desired, vault: VaultSettings
) -> KeyErrors:
    """Yield a warning for each key that takes ``secret`` by default, if only others are named."""
    named = _mounts_of_sources(desired)
    if vault.trigger:
        named.add(vault.trigger.mount)
    defaulted = []
    for key, folder in (("status", vault.status), ("requests", vault.requests)):
        if folder is None:
            continue
        if "mount" in as_mapping(as_mapping(data.get("vault")).get(key)):
            named.add(folder.mount)
        else:
            defaulted.append(key)
    if not named or DEFAULT_MOUNT in named:
        return
    for key in defaulted:
        message = (
            f"it has no `mount`, so it uses {DEFAULT_MOUNT}/, while the other keys use"
            f" {', '.join(sorted(named))}. Set `mount` to the one that you mean"
        )
        yield ("vault", key), message
