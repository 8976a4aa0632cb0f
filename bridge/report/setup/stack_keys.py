"""Finds the secret that each key of a stack stands for.

Docker merges an override file by key. Under any other key than the stack's own it has no effect,
and the deploy sends services back to the version in the stack's file. Under a key that the stack
uses for something else, it gives services the wrong secret.
"""

from __future__ import annotations

import re
from collections.abc import Iterator

from bridge.errors import BridgeError, Exit
from bridge.model.configuration.desired import Desired
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.names import name_of_file
from bridge.report.setup.stack_file import Stack

_VERSION = re.compile(r"_v\d+(_[a-z2-7]{4})?\Z")


class AmbiguousKey(BridgeError):
    """It is not certain which secret a key of a stack stands for."""

    exit_code = Exit.USAGE


def keys_in_files(stack: Stack, desired: Desired, swarm: SwarmView) -> dict[str, str]:
    """Return the secret's name for each key that a service uses; empty if it is not the bridge's.

    The Docker secret that the key names decides; ``stack_keys`` counts where that is unknown.

    Raises:
        ConfigError: A secret is not declared, or a variable in its name has no value.
        AmbiguousKey: A service has two Docker secrets that would become one.
    """
    owners, configured = _owners(desired, swarm), _configured(desired, stack.name)
    keys: dict[str, str] = {}
    for key, secret in stack.used().items():
        name = secret.known_name() if secret.external else secret.name or f"{stack.name}_{key}"
        owner = owners.get(name) or owners.get(_VERSION.sub("", name))
        keys[key] = owner or configured.get(key, "")
    for service, references in stack.services.items():
        first: dict[str, str] = {}
        for key in (each.key for each in references if keys[each.key]):
            other = first.setdefault(keys[key], key)
            if stack.secrets[other].name != stack.secrets[key].name:
                raise AmbiguousKey(
                    f"{service} has {other} and {key}, which are both versions of {keys[key]}",
                    hint="give each its own entry in the configuration",
                )
    return keys


def _owners(desired: Desired, swarm: SwarmView) -> dict[str, str]:
    """Return the secret's name by each name that a stack may have for its Docker secret."""
    mirrors = (m for each in desired.secrets for m in swarm.mirrors_of(desired.instance, each.name))
    made = {at.name: name_of_file(m.secret, file) for m in mirrors for file, at in m.files.items()}
    adopted = {name: each.name for each in desired.secrets for name in each.adopt_names}
    return made | _own_names(desired) | adopted


def _own_names(desired: Desired) -> dict[str, str]:
    return {name: name for secret in desired.secrets for name in secret.names.values()}


def keys_in_configuration(stack: str, desired: Desired, swarm: SwarmView) -> dict[str, str]:
    """Return the secret's name for each key: all names, and the ``stack_keys`` of one stack.

    Args:
        stack: Its name; may be empty where only one stack uses the bridge's secrets.

    Raises:
        AmbiguousKey: The stack is not known, or two secrets claim one of its keys.
    """
    stacks = {name for secret in desired.secrets for name, _ in secret.stack_keys}
    if stacks:
        stacks |= {name for name, _ in _uses(desired, swarm)}
        if (stack not in stacks) if stack else len(stacks) > 1:
            raise AmbiguousKey(
                f"the keys of the secrets depend on the stack ({', '.join(sorted(stacks))})",
                hint="name its files, as in `vault-bridge render stack.yml`, or one with --stack",
            )
        stack = stack or stacks.pop()
    return _own_names(desired) | _configured(desired, stack)


def assumed_keys(stack: str, desired: Desired, swarm: SwarmView) -> list[str]:
    """Return the secrets whose key in a stack is unknown: the swarm does not store keys."""
    known = {(name, secret.name) for secret in desired.secrets for name, _ in secret.stack_keys}
    return sorted(
        {
            secret
            for name, secret in _uses(desired, swarm)
            if stack in {"", name} and (name, secret) not in known
        }
    )


def _configured(desired: Desired, stack: str) -> dict[str, str]:
    keys: dict[str, str] = {}
    for secret in desired.secrets:
        for name, key in secret.stack_keys:
            if name == stack and keys.setdefault(key, secret.name) != secret.name:
                raise AmbiguousKey(
                    f"{keys[key]} and {secret.name} both have the key {key} in the stack {stack}",
                    hint="correct their `stack_keys`",
                )
    return keys


def _uses(desired: Desired, swarm: SwarmView) -> Iterator[tuple[str, str]]:
    """Yield stack and secret for each of the bridge's files in a service of a stack."""
    own = {m.id: m.secret for m in swarm.mirrors if m.instance == desired.instance}
    for service in swarm.services:
        for reference in service.references:
            if service.stack and reference.secret_id in own:
                yield service.stack, name_of_file(own[reference.secret_id], reference.file)
