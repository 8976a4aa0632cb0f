"""The command ``render``, which gives `docker stack deploy` the current Docker secrets' names."""

from __future__ import annotations

import re
import sys
import time
from contextlib import closing
from pathlib import Path
from typing import TYPE_CHECKING

import click

from bridge.cli.config import read_stack
from bridge.cli.output import say
from bridge.cli.shared import Options, command, print_json, unreadable_as_usage_error
from bridge.errors import Exit

if TYPE_CHECKING:
    from bridge.model.configuration.desired import Desired
    from bridge.model.swarm.view import SwarmView
    from bridge.setup.render import CurrentNames
    from bridge.setup.stack_file import Stack


def _parse_compose_version(_context: click.Context, _option: click.Parameter, value: str) -> str:
    if value and not re.fullmatch(r"3(\.\d{1,2})?", value):
        raise click.BadParameter("3 or 3.x is needed, as the stack's file has it")
    return value


@command
@click.argument("files", nargs=-1, metavar="[COMPOSE_FILE]...", type=click.Path(allow_dash=True))
@click.option("--stack", default="", help="Name of the stack, whose `stack_keys` then apply.")
@click.option(
    "--env", is_flag=True, help="Print NAME_VERSION=N variables rather than an override file."
)
@click.option(
    "--compose-version",
    metavar="3.x",
    default="",
    callback=_parse_compose_version,
    help="`version`, as the stack's file has it. Default: that of COMPOSE_FILE.",
)
@click.option(
    "--instance",
    metavar="NAME",
    default="",
    help="Name only this instance's secrets. Default: the configuration's; without one, all.",
)
@click.option("--own", is_flag=True, help="Print the names of the bridge's own Docker configs.")
@click.pass_obj
def render(
    options: Options,
    *,
    env: bool,
    compose_version: str,
    own: bool,
    files: tuple[str, ...] = (),
    stack: str = "",
    instance: str = "",
) -> None:
    """Print the current Docker secrets' names for `docker stack deploy`.

    It prints an override file for the last -c, or variables for `name: x_v${X_VERSION:?}`. It needs
    only the swarm. Secrets without any version yet are left out, and the exit code is then 3.

    Given the stack's files, it writes the override under the keys that they use. Otherwise the keys
    are the secrets' names and their `stack_keys`. A key that names an alias is left alone.

    The configuration needs no `vault`. Without a configuration, it uses the same engine as the
    `docker` command, and names all secrets that a bridge has mirrored there.

    With `--own` it prints a name for the Docker config of the bridge's own stack, made from the
    content of the configuration. A Docker config never changes, so new content needs a new name.
    That needs no server.
    """
    if (own or env) and (files or stack):
        raise click.UsageError("COMPOSE_FILE and --stack are for the override file only")
    if own and (env or compose_version or instance):
        raise click.UsageError("--own is a file of its own, with the stack's version")
    if own:
        from bridge.runtime.text_files import read_bytes
        from bridge.setup.render import own_config_override

        own_instance, config = options.load().desired.instance, Path(options.config)
        with unreadable_as_usage_error(config):
            content = read_bytes(config)
        click.echo(own_config_override(own_instance, config.name, content), nl=False)
        return
    absent = _print_current_secret_names(
        options, read_stack(files, stack), compose_version, instance, env=env
    )
    if absent:
        say(
            f"No version of {', '.join(absent)} is mirrored yet that may be deployed;"
            " `vault-bridge status` says what it waits for.",
            err=True,
        )
        sys.exit(Exit.HELD)


def _print_current_secret_names(
    options: Options, stack: Stack, version: str, instance: str, *, env: bool
) -> tuple[str, ...]:
    """Print the names in the requested form; return the secrets that have no version."""
    from bridge.setup.render import compose_override, current_names, merge_names, version_variables

    by_keys = bool(stack.name or stack.services) or not (env or options.as_json)
    by_instance: dict[str, CurrentNames] = {}
    known_keys: set[str] = set()
    for desired, view in _read_instances(options, instance):
        names = current_names(desired, view)
        if by_keys:
            keys = _secret_names_by_stack_key(stack, desired, view)
            known_keys.update(key for key, name in keys.items() if name)
            names = _drop_and_report_alias_keys(
                names.by_stack_key(keys), stack, keys, desired, view
            )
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
    from bridge.decide.inputs.inferred import with_mirrored_tree_secrets
    from bridge.observe.swarm.read import read_swarm_view
    from bridge.servers.swarm import Swarm
    from bridge.setup.render import chosen_instances, desired_from_labels

    configuration = options.load(swarm_only=True)
    configured, docker = configuration.desired, configuration.settings.docker
    with closing(Swarm(docker)) as swarm:
        view = read_swarm_view(swarm, configured.instance, time.time())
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


def _drop_and_report_alias_keys(
    names: CurrentNames, stack: Stack, keys: dict[str, str], desired: Desired, view: SwarmView
) -> CurrentNames:
    from bridge.setup.render import stack_keys_naming_aliases

    aliases = stack_keys_naming_aliases(stack, keys, desired, view)
    names = names.without(aliases)
    if stack.services and aliases:
        say(f"Left alone, since they name an alias: {', '.join(aliases)}", err=True)
    elif aliases:
        # The swarm does not store which Docker secret a stack's key refers to.
        say(
            f"Taken for aliases, and left alone: {', '.join(aliases)}. If the stack names a version"
            " there, or an alias under another key, use `vault-bridge render COMPOSE_FILE`.",
            err=True,
        )
    return names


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
            f"Not rolled out yet: {', '.join(sorted(pending))}. A deploy applies that at once,"
            " regardless of pauses, approvals, waves and windows; see `vault-bridge status`.",
            err=True,
        )


def _secret_names_by_stack_key(stack: Stack, desired: Desired, view: SwarmView) -> dict[str, str]:
    from bridge.setup.render import (
        secret_names_by_key_from_configuration,
        secret_names_by_key_from_stack_files,
        secrets_with_unknown_stack_key,
    )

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
