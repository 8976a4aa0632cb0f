"""The command ``render``, which gives `docker stack deploy` the current Docker secrets' names."""

import re
import sys
from pathlib import Path

import click

from bridge.cli.config import read_stack
from bridge.cli.output import say
from bridge.cli.shared import Options, command, unreadable_as_usage_error
from bridge.errors import Exit
lazy from bridge.cli.render_steps import print_current_secret_names
lazy from bridge.runtime.text_files import read_bytes
lazy from bridge.setup.render import own_config_override


def _compose_version(value: str) -> str:
    if value and not re.fullmatch(r"3(\.\d{1,2})?", value):
        raise ValueError("3 or 3.x is needed, as the stack's file has it")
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
    type=_compose_version,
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
    only the swarm. It names no version that the bridge holds back from a service under that key.
    Secrets without a version that may be deployed are left out, and the exit code is then 3.

    Given the stack's files, it writes the override under the keys that they use. Otherwise the keys
    are the secrets' names and their `stack_keys`. A key that names an alias is left alone.

    The configuration needs no `vault`. Without a configuration, it uses the same engine as the
    `docker` command, and names all secrets that a bridge has mirrored there.
    """
    if (own or env) and (files or stack):
        raise click.UsageError("COMPOSE_FILE and --stack are for the override file only")
    if own and (env or compose_version or instance):
        raise click.UsageError("--own is a file of its own, with the stack's version")
    if own:
        own_instance, config = options.load().desired.instance, Path(options.config)
        with unreadable_as_usage_error(config):
            content = read_bytes(config)
        click.echo(own_config_override(own_instance, config.name, content), nl=False)
        return
    absent = print_current_secret_names(
        options, read_stack(files, stack), compose_version, instance, env=env
    )
    if absent:
        say(
            f"No version of {', '.join(absent)} is mirrored yet that may be deployed;"
            " `vault-bridge status` says what it waits for.",
            err=True,
        )
        sys.exit(Exit.HELD)
