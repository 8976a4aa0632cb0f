"""The command ``list``, which shows the secrets of all instances from the status in Vault."""

import os
import sys

import click

from bridge.cli.output import print_csv, say
from bridge.cli.shared import Options, command, console, print_json
from bridge.cli.wait import status_option
lazy from bridge.cli.inventory.reader import read_listings
lazy from bridge.cli.wait.environment import open_vault_with_user_token
lazy from bridge.report.vault_status import inventory


@command
@click.option("--overdue", is_flag=True, help="Show only secrets that are overdue for rotation.")
@click.option("--csv", "as_csv", is_flag=True, help="Print CSV.")
@status_option("in each KV mount that the token sees")
@click.option(
    "--instance",
    "instances",
    metavar="NAME",
    multiple=True,
    help="Show exactly these instances, each of which must have a status; may be repeated."
    " By default all that have one.",
)
@click.pass_obj
def list_command(
    options: Options,
    *,
    overdue: bool,
    as_csv: bool,
    prefixes: tuple[str, ...],
    instances: tuple[str, ...],
) -> None:
    """List the secrets of all swarms; needs only Vault.

    It reads what bridges with `vault.status` write. Address and token are found as the `vault`
    command finds them.

    Exit 0: no listed secret needs attention. 5: a rollout failed. 3: a secret is held or overdue.
    4: Vault or a bridge is unavailable, or there is no status that can be read.
    """
    if as_csv and options.as_json:
        raise click.UsageError("choose one of --csv and --json")
    with open_vault_with_user_token(os.environ) as vault:
        listings, now = read_listings(vault, prefixes, instances)
    if overdue:
        for note in inventory.notes_on_max_age(listings):
            say(note, err=True)
        listings = [inventory.with_only_overdue_rows(listing) for listing in listings]
    if options.as_json:
        print_json(inventory.json_of(listings))
    elif as_csv:
        print_csv(inventory.csv_of(listings))
    elif any(map(inventory.rows_of, listings)):
        inventory.print_listings(listings, console(), now)
    else:
        names = ", ".join(listing.name for listing in listings)
        say(f"No secret is {'overdue' if overdue else 'configured'} in {names}.")
    sys.exit(inventory.listings_exit_code(listings))


list_command.name = "list"
