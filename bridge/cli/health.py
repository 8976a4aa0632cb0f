"""The command ``health``, which queries the local bridge."""

from __future__ import annotations

import sys

import click

from bridge.cli.output import say
from bridge.cli.shared import Options, command, print_json
from bridge.errors import Exit


@command
@click.pass_obj
def health(options: Options) -> None:
    """Report the health of the bridge that runs here; for health checks of containers.

    Exits with 1 if the bridge is stuck or gone, so that a restart helps, otherwise with 0. A bridge
    that waits for Vault or the swarm is healthy, and the output names what it waits for. The
    command needs no server, and no file but the configuration.
    """
    from bridge.health.endpoint import query_health

    answer = query_health(options.instance())
    if options.as_json:
        print_json({"healthy": answer.healthy, "message": answer.message})
    else:
        say(f"{'healthy' if answer.healthy else 'unhealthy'}: {answer.message}")
    sys.exit(Exit.DONE if answer.healthy else Exit.UNEXPECTED)
