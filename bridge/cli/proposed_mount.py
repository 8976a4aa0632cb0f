"""Chooses the KV mount for the paths that a command proposes."""

from __future__ import annotations

import os

from bridge.cli.output import say
from bridge.cli.shared import Options
from bridge.config.kv_mounts import DEFAULT_MOUNT, kv_mount_for_new_paths, kv_mounts
from bridge.config.load import load_without_vault
from bridge.errors import ConfigError


def proposed_mount(options: Options, remedy: str) -> str:
    """Return the installation's own mount, or else ``secret``. It needs no configuration.

    Args:
        remedy: How to use another mount, for the warning that this may be the wrong one.
    """
    if not options.has_config_file:
        return DEFAULT_MOUNT
    try:
        configuration = load_without_vault(options.config, os.environ)
    except ConfigError:
        say(
            f"Warning: the mount {DEFAULT_MOUNT}/ is proposed, since {options.config} cannot be"
            f" loaded. {remedy}.",
            err=True,
        )
        return DEFAULT_MOUNT
    vault = configuration.settings.vault
    mount = kv_mount_for_new_paths(vault)
    if others := sorted(kv_mounts(configuration.desired, vault) - {mount}):
        say(
            f"Warning: the mount {mount}/ is proposed, though the configuration uses"
            f" {', '.join(others)}. {remedy}.",
            err=True,
        )
    return mount
