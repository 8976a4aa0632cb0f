"""The steps of ``render``: read the swarm, and print the names under the keys of a stack."""

import time
from contextlib import closing

import click

from bridge.cli.output import say
from bridge.cli.shared import Options, print_json
from bridge.decide.inputs.inferred import with_mirrored_tree_secrets
from bridge.model.configuration.desired import Desired
from bridge.model.swarm.view import SwarmView
from bridge.observe.swarm.read import read_swarm_view
from bridge.servers.swarm import Swarm
from bridge.setup.render import (
    CurrentNames,
    chosen_instances,
    compose_override,
    current_names,
    desired_from_labels,
    merge_names,
    secret_names_by_key_from_configuration,
    secret_names_by_key_from_stack_files,
    secrets_with_unknown_stack_key,
    stack_keys_naming_aliases,
    version_variables,
)
from bridge.setup.stack_file import Stack


def print_current_secret_names(
    options: Options, stack: Stack, version: str, instance: str, *, env: bool
) -> tuple[str, ...]:
    """Print the names in the requested form; return the secrets that have no version."""
    by_keys = bool(stack.name or stack.services) or not (env or options.as_json)
    by_instance: dict[str, CurrentNames] = {}
    known_keys: set[str] = set()
    for desired, view in _read_instances(options, instance):
        if by_keys:
            keys = _secret_names_by_stack_key(stack, desired, view)
            known_keys.update(key for key, name in keys.items() if name)
            aliases = _report_alias_keys(stack, keys, desired, view)
            names = current_names(desired, view, keys, stack=stack, alias_keys=aliases)
        else:
            names = current_names(desired, view)
        _warn_of_unfinished_rollouts(names, view)
        by_instance[desired.instance] = names
    names = merge_names(by_instance)
    if unknown_keys := [key for key in stack.used_secrets() if key not in known_keys]:
        say(
            f"Left out, since they name no secret of the bridge: {', '.join(unknown_keys)}",
            err=True,
        )
    if options.as_json:
        current = {
            name: secret_version.docker_name for name, secret_version in names.current.items()
        }
        print_json({"secrets": current, "absent": list(names.absent)})
    else:
        click.echo(
            version_variables(names) if env else compose_override(names, version or stack.version),
            nl=False,
        )
    return names.absent


def _read_instances(options: Options, instance: str) -> list[tuple[Desired, SwarmView]]:
    """Return the secrets of each selected instance, with that instance's view of the swarm.

    Raises:
        ConfigError, SwarmUnreachable, NothingMirrored
    """
    configuration = options.load(swarm_only=True)
    configured, docker = configuration.desired, configuration.settings.docker
    with closing(Swarm(docker)) as swarm:
        view = read_swarm_view(swarm, configured.instance, time.time(), rollout=configured.rollout)
        if (configured.secrets or configured.trees) and instance in ("", configured.instance):
            return [(with_mirrored_tree_secrets(configured, view), view)]
        if options.has_config_file and not instance:
            instance = configured.instance
        instances = []
        for name in chosen_instances(instance, view, docker.host):
            # Labels of a newer layout are noticed only in a read for their own instance.
            instance_view = (
                view if name == configured.instance else read_swarm_view(swarm, name, time.time())
            )
            instances.append((desired_from_labels(name, instance_view), instance_view))
        return instances


def _report_alias_keys(
    stack: Stack, keys: dict[str, str], desired: Desired, view: SwarmView
) -> list[str]:
    aliases = stack_keys_naming_aliases(stack, keys, desired, view)
    if stack.services and aliases:
        say(f"Left alone, since they name an alias: {', '.join(aliases)}", err=True)
    elif aliases:
        # The swarm does not store which Docker secret a stack's key refers to.
        say(
            f"Taken for aliases, and left alone: {', '.join(aliases)}. If the stack names a version"
            " there, or an alias under another key, use `vault-bridge render COMPOSE_FILE`.",
            err=True,
        )
    return aliases


def _warn_of_unfinished_rollouts(names: CurrentNames, view: SwarmView) -> None:
    pending = {
        current.docker_name
        for current in names.current.values()
        for other in view.versions_of(current.instance, current.secret)
        if not current.is_rollout_complete
        and other.id != current.id
        and other.id in view.services_by_secret
    }
    if pending:
        say(
            f"Not rolled out yet: {', '.join(sorted(pending))}. A deploy applies that at once;"
            " see `vault-bridge status`.",
            err=True,
        )


def _secret_names_by_stack_key(stack: Stack, desired: Desired, view: SwarmView) -> dict[str, str]:

    if stack.services:
        return secret_names_by_key_from_stack_files(stack, desired, view)
    keys = secret_names_by_key_from_configuration(stack.name, desired, view)
    if assumed := secrets_with_unknown_stack_key(stack.name, desired, view):
        say(
            f"This applies only where the stack's key is the secret's name: {', '.join(assumed)}."
            " `vault-bridge render COMPOSE_FILE` takes the keys from the stack.",
            err=True,
        )
    return keys
