"""Finds the keys of a stack that name an alias, which ``render`` leaves alone.

Overriding such a key would restart its services, and give them a version ahead of its rollout.
"""

from __future__ import annotations

from collections.abc import Mapping

from bridge.decide.versions.withheld import HandoutPurpose, withholding_cause
from bridge.model.configuration.desired import Desired
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.labels import INSTANCE
from bridge.model.versions.names import docker_base_name_of_file
from bridge.setup.stack_file import Stack


def secret_names_by_alias(desired: Desired, swarm: SwarmView) -> dict[str, str]:
    """Return the secret's name, or ``<secret>_<file>``, by each configured or existing alias."""
    names = {}
    for secret in desired.secrets:
        for alias in swarm.aliases_of(desired.instance, secret.name):
            names[alias.name] = docker_base_name_of_file(secret.name, alias.file)
        for file, name in secret.aliases:
            names[name] = docker_base_name_of_file(secret.name, file)
    return names


def stack_keys_naming_aliases(
    stack: Stack, keys: Mapping[str, str], desired: Desired, swarm: SwarmView
) -> list[str]:
    """Return the keys that name a usable alias; without the stack's files, those that may.

    Args:
        keys: The secret's name for each key.
    """
    aliases = secret_names_by_alias(desired, swarm)
    usable = {
        name: secret_name
        for name, secret_name in aliases.items()
        if _may_deploy_use_alias(name, desired.instance, swarm)
    }
    if not stack.services:
        likely = {*usable, *usable.values()}
        return [key for key in keys if key in likely]
    used = stack.used_secrets().items()
    return [key for key, secret in used if secret.external and secret.name in usable]


def _may_deploy_use_alias(name: str, instance: str, swarm: SwarmView) -> bool:
    """Return whether a deploy may use the Docker secret of this name, without an override."""
    holder = swarm.secret_by_lower_name.get(name.lower())
    if holder is None:
        return True  # the bridge is about to create it
    if holder.labels.get(INSTANCE) != instance:
        return False  # it was not adopted, so it keeps its hand-made value for ever
    alias = swarm.alias_by_id.get(holder.id)
    version_id = alias.version_id if alias else holder.id
    version = swarm.version_by_id.get(version_id or "")
    return version is None or withholding_cause(version, HandoutPurpose.DEPLOY) is None
