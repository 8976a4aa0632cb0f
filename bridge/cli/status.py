"""The command ``status``, which shows all secrets as a table, or one secret in full."""

import sys

import click

from bridge.cli.completion import complete_configured_names
from bridge.cli.shared import Options, command
lazy from bridge.cli.status_steps import print_status_once, watch_status


@command
@click.argument("name", metavar="[NAME]", default="", shell_complete=complete_configured_names)
@click.option("--vault", "ask_vault", is_flag=True, help="Query Vault, even if a bridge leads.")
@click.option(
    "--wide",
    is_flag=True,
    help="Also show the kept versions, when Vault created the one in use, and the path.",
)
@click.option(
    "--all", "whole", is_flag=True, help="On a terminal, list every secret even if there are many."
)
@click.option("--watch", is_flag=True, help="Refresh every 2 s, until interrupted.")
@click.pass_obj
def status(
    options: Options, *, name: str, ask_vault: bool, wide: bool, whole: bool, watch: bool
) -> None:
    """Show the state of each secret and its services; with NAME, one secret in full.

    Secrets that need attention come first, with advice below the table. TASKS shows how many tasks
    run with the service's version, and how many it should have. CHANGED is the time since the last
    roll, mark or new version. With NAME it also shows each version, alias and rollout. With more
    than 20 secrets, a terminal gets only those that need attention or are changing.

    If a bridge leads, the command needs only the swarm. To learn when leases expire, it asks the
    bridge that runs here, or else Vault if that is quick.
    """
    if watch and (options.as_json or ask_vault):
        raise click.UsageError(
            "--watch needs a terminal, and cannot be combined with --json or --vault"
        )
    if not watch:
        sys.exit(print_status_once(options, name, ask_vault=ask_vault, wide=wide, whole=whole))
    try:
        watch_status(options, name, wide=wide, whole=whole)
    except KeyboardInterrupt:
        if sys.stdout.isatty():
            click.echo()  # start the prompt on a new line after ^C
