"""The command ``health``, which queries the local bridge."""

import re
import sys
from collections.abc import Iterable
from contextlib import suppress

import click

from bridge.cli.output import say
from bridge.cli.shared import Options, command, print_json
from bridge.errors import Exit
from bridge.runtime.text_files import decode, read_bytes
lazy from bridge.health.endpoint import query_health


@command
@click.pass_obj
def health(options: Options) -> None:
    """Report the health of the bridge that runs here; for health checks of containers.

    Exits with 1 if the bridge is stuck or gone, so that a restart helps, otherwise with 0. A bridge
    that waits for Vault or the swarm is healthy, and the output names what it waits for. The
    command needs no server, and no file but the configuration.
    """
    answer = query_health(_instance_of(options))
    if options.as_json:
        print_json({"healthy": answer.healthy, "message": answer.message})
    else:
        say(f"{'healthy' if answer.healthy else 'unhealthy'}: {answer.message}")
    sys.exit(Exit.DONE if answer.healthy else Exit.UNEXPECTED)


DEFAULT = "default"

_KEY = re.compile(r"[A-Za-z_]+:(\s|$)")
_INSTANCE_LINE = re.compile(
    r"""instance:[ ]+(["']?)"""
    r"(?P<name>(?!(?i:true|false|yes|no|on|off|null)\b)[A-Za-z][\w.-]*)"
    r"\1[ ]*(?:[ ]#.*)?"
)


def _instance_of(options: Options) -> str:
    """Return the instance of the configuration. Raises ``ConfigError``.

    A container's health check runs every few seconds, and loading the whole file would dominate its
    cost. Nor do errors elsewhere in it matter here, which the running bridge may have rejected.
    """
    with suppress(OSError, ValueError):
        if name := instance_name(decode(read_bytes(options.config)).split("\n")):
            return name
    return options.load().desired.instance


def instance_name(lines: Iterable[str]) -> str | None:
    """Return the configured instance name, or None if finding it takes a YAML parser.

    A parser is needed if any line starts with something other than a plain key, a comment or a list
    item, or if ``instance`` is repeated or not a simple string.
    """
    top_level = [line.rstrip() for line in lines if line[:1] not in " #\r\n-"]
    if not all(map(_KEY.match, top_level)):
        return None
    written = [line for line in top_level if line.startswith("instance:")]
    if not written:
        return DEFAULT
    match = _INSTANCE_LINE.fullmatch("\n".join(written))
    return match["name"] if match else None
