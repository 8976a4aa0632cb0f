"""The commands ``database setup`` and ``database leave``, which print scripts."""

from collections.abc import Callable
from typing import Any, Literal

import click

from bridge.cli.config import proposed_mount
from bridge.cli.shared import Options, command, print_json
lazy from bridge.setup.database_scripts.script import ScriptOptions, database_script

_OPTIONS = (
    click.Option(
        ["--kind"],
        required=True,
        type=click.Choice(("postgresql", "mariadb", "mysql", "mongodb", "postgres")),
        help="The kind of server; `postgres` means `postgresql`.",
    ),
    click.Option(["--database"], required=True, metavar="NAME", help="The application's database."),
    click.Option(["--user"], metavar="NAME", help="Its present user; `setup` requires it."),
    click.Option(
        ["--address"],
        required=True,
        metavar="HOST[:PORT]",
        help="Where Vault reaches the server; for a replica set of MongoDB, a list with commas.",
    ),
    click.Option(
        ["--tls"],
        type=click.Choice(("verify-full", "require", "disable")),
        default="verify-full",
        show_default=True,
        help="How Vault connects; `require` encrypts, but verifies nothing.",
    ),
    click.Option(
        ["--ca"],
        metavar="FILE",
        help="The server's private CA. For PostgreSQL, a path on Vault's machines.",
    ),
    click.Option(
        ["--client"],
        metavar="COMMAND",
        help="The client, logged in as an administrator, as in `psql -h db -U admin`.",
    ),
    click.Option(
        ["--name"],
        metavar="NAME",
        help="The role in Vault, and the prefix of new accounts; by default the database's name.",
    ),
    click.Option(
        ["--mount"],
        metavar="PATH",
        help="The engine in Vault; by default the one that has the connection, or `database`.",
    ),
)


def _database_command(function: Callable[..., None]) -> click.Command:
    return command(function, *_OPTIONS)


@_database_command
@click.pass_obj
def setup(options: Options, /, **given: Any) -> None:
    """Print the script that lets Vault create the users of a database.

    The command changes nothing, and needs no login. Run the script with `sh` as an administrator of
    Vault and of the database. First review the statements that `sh FILE --dry-run` prints; it also
    tests the address. Vault's users get the rights of `--user`, so give each user its own `--name`.

    The application keeps working throughout. The script proves a credential and its revocation,
    and prints the entry for the configuration. Run it again after an error or a restore.
    """
    if given["user"] is None:
        raise click.UsageError("--user is needed: name the application's present user")
    _print_script("setup", options, given)


@_database_command
@click.pass_obj
def leave(options: Options, /, **given: Any) -> None:
    """Print the script that returns a database to a static user.

    It accepts the options of `database setup`. `sh FILE` creates the user, and prints its password.
    `sh FILE --remove-access` then removes Vault's access, but refuses while the role has leases.
    """
    _print_script("leave", options, given)


def _print_script(
    action: Literal["setup", "leave"], options: Options, given: dict[str, Any]
) -> None:
    if given["kind"] == "postgres":
        given["kind"] = "postgresql"
    if given["name"] is None:
        given["name"] = given["database"]
    if action == "setup":
        given["kv_mount"] = proposed_mount(options, "Check `rotate_on` in the entry that it prints")
    script = database_script(action, ScriptOptions(**given))
    if options.as_json:
        print_json({"script": script})
    else:
        click.echo(script, nl=False)


database = click.Group(
    "database",
    [setup, leave],
    help="Print a script that lets Vault create a database's users, or one that ends that.",
)
