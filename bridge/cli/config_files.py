"""The commands for the configuration file: as one file, from a Compose file, and its schema."""

from __future__ import annotations

import json
import os
from pathlib import Path
from typing import Any

import click

from bridge.cli.shared import Options, command, print_json
from bridge.errors import ConfigError


@click.group()
def config() -> None:
    """Show the configuration as one file, or write entries from a Compose file."""


@command
@click.option(
    "--resolved", is_flag=True, help="Fill in the environment and all that has a default."
)
@click.pass_obj
def show(options: Options, *, resolved: bool) -> None:
    """Print the configuration as one file, after validating it.

    It contains everything that `include` names, and `defaults` at each secret. Use it for a stack,
    since a Docker config is a single file.
    """
    from bridge.config.one_file import for_json, one_file, written

    options.load()
    whole = one_file(options.config, os.environ if resolved else None)
    if options.as_json:
        print_json(for_json(whole))
    else:
        click.echo(written(whole), nl=False)


@command
@click.argument("file", metavar="COMPOSE_FILE", type=click.Path())
@click.option("--stack", default="", help="Name that it is deployed as. Default: its `name`.")
@click.option(
    "--mount", default="secret", show_default=True, help="Where the KV engine is mounted."
)
@click.option(
    "--path",
    default="{stack}/{name}",
    show_default=True,
    help="Path of each secret in KV.",
)
@click.option("--field", default="password", show_default=True, help="Field of each path.")
@click.pass_obj
def convert(_options: Options, *, file: str, stack: str, mount: str, path: str, field: str) -> None:
    """Write entries for the external secrets of a Compose file.

    A name such as `db_password_v3` or `db_password_v${VERSION}` becomes `db_password`. The result
    is a file for `include`, or the `secrets` of a configuration. A Compose file does not contain
    the paths in Vault, so correct them.
    """
    from bridge.config.yaml_file import read
    from bridge.report.first_config import Answers, secrets_text
    from bridge.report.from_compose import secrets_of

    if not Path(file).exists():
        raise click.UsageError(f"{file}: there is no such file")
    source = read(file)
    if source.problems:
        raise ConfigError(tuple(source.problems))
    stack = stack or str(source.data.get("name") or "")
    if not stack:
        raise click.UsageError("--stack is needed, as in `docker stack deploy -c FILE STACK`")
    try:
        secrets, others, unused = secrets_of(source.data, stack, path, field)
    except (KeyError, IndexError, ValueError):
        raise click.UsageError("--path may have {stack} and {name}, and no other braces") from None
    for names, why in ((others, "they are not external"), (unused, "no service here uses them")):
        if names:
            click.echo(f"Left out, since {why}: {', '.join(names)}", err=True)
    click.echo(secrets_text(Answers(address="", mount=mount, secrets=secrets)), nl=False)


@command
def schema() -> None:
    """Print the JSON Schema of the configuration, with which editors complete and validate it.

    For editors with the YAML language server: save it beside the configuration as `schema.json`,
    and begin that file with `# yaml-language-server: $schema=schema.json`.
    """
    from bridge.config import json_schema

    found: dict[str, Any] = json_schema()
    click.echo(json.dumps(found, indent=2, ensure_ascii=False))


for _command in (show, convert, schema):
    config.add_command(_command)
