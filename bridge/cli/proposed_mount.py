"""Chooses the KV mount for the paths that a command proposes."""

from __future__ import annotations

import os

from bridge.cli.output import say
from bridge.cli.shared import Options
from bridge.config.kv_mounts import DEFAULT_MOUNT, kv_mounts, own_mount
from bridge.config.without_vault import load_without_vault
from bridge.errors import ConfigError


def proposed_mount(options: Options, remedy: str) -> str:
    """Return the installation's own mount, or else ``secret``. It needs no configuration.

    Args:
        remedy: How to use another mount, for the warning that ``secret`` may be the wrong one.
    """
    if not options.expects_a_file:
        return DEFAULT_MOUNT
    taken = f"Warning: the mount {DEFAULT_MOUNT}/ is proposed"
    try:
        configuration = load_without_vault(options.config, os.environ)
    except ConfigError:
        say(f"{taken}, since {options.config} cannot be loaded. {remedy}.", err=True)
        return DEFAULT_MOUNT
    vault = configuration.settings.vault
    mount = own_mount(vault)
    others = sorted(kv_mounts(configuration.desired, vault) - {mount})
    if mount == DEFAULT_MOUNT and others:
        say(f"{taken}, though the configuration uses {', '.join(others)}. {remedy}.", err=True)
    return mount
