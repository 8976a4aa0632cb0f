"""The commands ``config show``, ``config convert`` and ``config schema``."""

import json
import os
import re
import sys
from collections.abc import Sequence
from contextlib import closing
from typing import Any

import click

from bridge.cli.output import say
from bridge.cli.shared import Options, command, print_json, unreadable_as_usage_error
from bridge.errors import ConfigError, ConfigProblem
lazy from bridge.cli.config_variables import convert_variables
lazy from bridge.config import Configuration, json_schema
lazy from bridge.config.kv_mounts import DEFAULT_MOUNT, kv_mount_for_new_paths, kv_mounts
lazy from bridge.config.load import configuration_of, load_without_vault
lazy from bridge.config.one_file import merged_configuration, to_yaml, with_file_modes_as_strings
lazy from bridge.config.yaml_file import YamlDocument, parse_yaml_text
lazy from bridge.model.swarm.engine_rights import GUARD_VERSION_KEY
lazy from bridge.runtime.text_files import decode, read_bytes
lazy from bridge.servers.swarm import Swarm
lazy from bridge.setup import convert as conversion
lazy from bridge.setup.convert import running_stack, stack_of
lazy from bridge.setup.convert_variables import VariableConverter
lazy from bridge.setup.stack_file import Stack


@command
@click.option("--resolved", is_flag=True, help="Fill in environment variables and defaults.")
@click.pass_obj
def show(options: Options, *, resolved: bool) -> None:
    """Print the configuration as one file, after validating it.

    It contains everything that `include` names, with `defaults` applied to each secret. Use it for
    a stack, since a Docker config is a single file.
    """
    options.load()
    document = merged_configuration(options.config, os.environ if resolved else None)
    if proxy := document["vault"].get("proxy"):
        document["vault"]["proxy"] = re.sub(r"//.*@", "//REDACTED@", proxy)
    if options.as_json:
        print_json(with_file_modes_as_strings(document))
    else:
        click.echo(to_yaml(document), nl=False)


@command
@click.argument("file", metavar="[COMPOSE_FILE]", required=False, type=click.Path(allow_dash=True))
@click.argument("more", nargs=-1, metavar="[MORE]...", type=click.Path(allow_dash=True))
@click.option(
    "--stack",
    default="",
    help="Name of the stack. Default: the `name` in its file; without a file, all services.",
)
@click.option(
    "--mount",
    help="Where the KV engine is mounted. Default: the mount of `vault.status`, or else secret.",
)
@click.option(
    "--path",
    default="{stack}/{name}",
    show_default=True,
    help="Path of each secret in KV.",
)
@click.option("--field", default="password", show_default=True, help="Field of each path.")
@click.option(
    "--no-alias", is_flag=True, help="Write no `alias`, for stacks that you deploy with `render`."
)
@click.option(
    "--no-services",
    is_flag=True,
    help="Write no `services`, so that the stack files alone decide who has a secret.",
)
@click.option(
    "--take",
    multiple=True,
    metavar="VARIABLE",
    help="Take this variable, even if it seems no credential: NAME or SERVICE:NAME, with any `*`.",
)
@click.option(
    "--leave",
    multiple=True,
    metavar="VARIABLE",
    help="Leave this variable where it is, unless --take names it; '*' leaves all.",
)
@click.pass_obj
def convert(
    options: Options,
    *,
    file: str | None,
    stack: str,
    mount: str | None,
    path: str,
    field: str,
    more: tuple[str, ...] = (),
    no_alias: bool = False,
    no_services: bool = False,
    take: tuple[str, ...] = (),
    leave: tuple[str, ...] = (),
) -> None:
    """Write entries for the secrets of running services, or a stack.

    Without a file it reads the swarm, and changes nothing there. It leaves out what a bridge
    manages, and a bridge's own secrets. `{stack}` is `swarm` for a secret of no stack or several.

    Name a stack's files in the order of their -c, and export its variables, as for `docker stack
    deploy`. For a file with `include` or `extends`, name the output of `docker compose config`.

    A name such as `db_password_v3` or `db_password_v${VERSION}` becomes `db_password`, which is
    also the entry's `alias`. What is left out or renamed, the edits for the stack, and the next
    steps are listed on stderr.

    Each entry lists its `services`, and the bridge gives a listed service its file back after a
    deploy without it. With --no-services it rotates the secret in whichever services have it, once
    it is adopted. Their files keep their names, owners and modes.

    An environment variable gets an entry if it is named like a credential, has a password inside,
    or has the value of a Docker secret. Its user or id goes to the same path. A database keeps its
    own variables. No value is printed.

    The entries for a database's password get a `precheck`. Without a file, the command tries that
    with the value in use and with a wrong one. If it fails, or with a file, it is a comment.

    The result is a file for `include`, or the `secrets` of a configuration. Its paths in Vault are
    proposals, so correct them.
    """
    if re.search("[{}]", re.sub(r"\{(stack|name)\}", "", path)):
        raise click.UsageError("--path may have {stack} and {name}, and no other braces")
    configuration = options.load(swarm_only=True) if file is None else None
    if configuration:
        compose_stack = _read_running_stack(configuration, stack)
    else:
        compose_stack = read_stack((str(file), *more), stack)
    if not compose_stack.name or "$" in compose_stack.name:
        raise click.UsageError("--stack is needed, as in `docker stack deploy -c FILE STACK`")
    if mount is None:
        mount = proposed_mount(options, "To use another one, give --mount")
    result = conversion.convert(
        compose_stack, mount, path, field, alias=not no_alias, services=not no_services
    )
    converter = VariableConverter(
        entries=result.secrets,
        mount=mount,
        path=path,
        vault_field=field or "password",
        alias=not no_alias,
        take=take,
        leave=leave,
    )
    convert_variables(converter, compose_stack, result.entry_names, configuration)
    result.comments = converter.prechecks.comments
    _validate_secret_entries(result.secrets)
    for note in (*result.notes, *converter.notes):
        say(str(note), err=True)
    if len(result.secrets) > 1 and "{name}" not in path:
        say(
            "--path has no {name}, so all entries get the same value: correct their `kv`.", err=True
        )
    for line in conversion.next_steps(result, compose_stack):
        say(line, err=True)
    if options.as_json:
        print_json({"secrets": result.secrets})
    else:
        click.echo(result.text, nl=False)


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


def _read_running_stack(configuration: Configuration, name: str) -> Stack:
    """Read the running services of a stack, or all if ``name`` is empty."""
    with closing(Swarm(configuration.settings.docker)) as swarm:
        services = [service["Spec"] for service in swarm.services()]
        secrets = [secret["Spec"] for secret in swarm.secrets()]
        is_guarded = GUARD_VERSION_KEY in swarm.version()
    stacks = sorted(set(filter(None, map(stack_of, services))))
    if name and name not in stacks:
        present = ", ".join(stacks) or "none"
        raise click.UsageError(f"the swarm has no stack {name}; it has {present}")
    if is_guarded:
        say(
            "The guard hides images, commands, variables, mounts and secret drivers, so no variable"
            " is taken, and nothing warns of a plugin's secret. Name the stack's files, or use the"
            " launcher on a manager.",
            err=True,
        )
    return running_stack(services, secrets, configuration.desired, name or None)


def read_stack(files: Sequence[str], name: str) -> Stack:
    """Read and merge the files of a stack; ``-`` means stdin. Raises ``ConfigError``."""
    stack = Stack()
    for file in files:
        with unreadable_as_usage_error(file):
            text = decode(read_bytes(sys.stdin.buffer if file == "-" else file))
        source = parse_yaml_text(file, text, as_text=True)
        if source.problems:
            raise ConfigError(tuple(source.problems))
        stack.add(source.data, source.problem, os.environ)
    if files and not stack.services:
        message = "it has no `services`: name all files of the stack"
        raise ConfigError(tuple(stack.unfollowed) or (ConfigProblem(files[0], 0, "", message),))
    stack.name = name or stack.name
    return stack


def _validate_secret_entries(secrets: dict[str, Any]) -> None:
    """Raise the ``ConfigError`` that loading these entries would raise."""
    vault = {"address": "https://vault", "auth": {"method": "token", "token_file": "token"}}
    data = {"vault": vault, "docker": {"host": "unix:///unused"}, "secrets": secrets}
    configuration_of(YamlDocument(file="the result would be invalid", data=data), {})


@command
def schema() -> None:
    """Print the configuration's JSON Schema, for editors.

    For editors with the YAML language server: save it beside the configuration as `schema.json`,
    and begin that file with `# yaml-language-server: $schema=schema.json`.
    """
    click.echo(json.dumps(json_schema(), indent=2, ensure_ascii=False))


config = click.Group(
    "config",
    [show, convert, schema],
    help="Show the configuration as one file, or write entries for existing secrets.",
)
