"""The command ``adopt``, which takes over hand-made Docker secrets."""

import sys
from collections.abc import Mapping
from typing import IO, Any

import click

from bridge.cli.completion import complete_configured_names
from bridge.cli.shared import Duration, Options, command
lazy from bridge.cli.adopt_copy import copy_values, print_locations
lazy from bridge.cli.adopt_steps import adopt_secrets


@command
@click.argument("names", nargs=-1, metavar="[NAME]...", shell_complete=complete_configured_names)
@click.option(
    "--pattern",
    "patterns",
    multiple=True,
    metavar="GLOB",
    help="Names of hand-made Docker secrets besides NAME and NAME_vN, such as 'db-password-*'."
    " Behind the guard, list them in `adopt_names` instead.",
)
@click.option(
    "--discard",
    multiple=True,
    metavar="DOCKER_SECRET",
    help="Let an alias replace this hand-made Docker secret, although Vault lacks its value.",
)
@click.option(
    "--dry-run", is_flag=True, help="Show what would be adopted or copied, and write nothing."
)
@click.option(
    "--copy",
    is_flag=True,
    help="Only copy the values in use to new paths in Vault, with your own token and Docker"
    " access.",
)
@click.option(
    "--from",
    "archives",
    metavar="FILE",
    type=click.File("rb"),
    help="For --copy: the files of other nodes, from the command that it prints; - for stdin.",
)
@click.option(
    "--locate",
    is_flag=True,
    help="Only list a task's file with each value in use.",
)
@click.option("--reason", default="", help="Your reason; it is stored and shown.")
@click.option("--wait", is_flag=True, help="Wait until it is carried out.")
@click.option("--timeout", cls=Duration, default="10m", help="Timeout for --wait.")
@click.pass_obj
def adopt(
    options: Options,
    *,
    names: tuple[str, ...],
    patterns: tuple[str, ...],
    dry_run: bool,
    reason: str,
    wait: bool,
    timeout: float,
    discard: tuple[str, ...] = (),
    locate: bool = False,
    copy: bool = False,
    archives: IO[bytes] | None = None,
) -> None:
    """Take over Docker secrets that were made by hand.

    Without NAME it looks at all secrets of the configuration. It compares each hand-made NAME_vN
    with the versions in Vault. The engine does that without revealing the value. A Docker secret
    with the content of a version becomes that version. A secret that matches no version is never
    removed, and `rollback NAME --to DOCKER_SECRET` returns to it. If it has the name of an `alias`,
    the first switch would replace it, so `adopt` refuses the entry unless `--discard` names it.

    That restarts no service, unless the secret has several files or a lease. Such a secret only
    takes over the names of its aliases, and their services are restarted with Vault's value. So is
    a listed service that lacks its file. The command names every service that this configuration
    restarts, also with `--dry-run`.

    It refuses to adopt if none of them has Vault's current version, since services would be rolled
    to that one. So adopt before the running bridge reads the new entry of the configuration.

    It also records each other place that has one of these values, even inside a URL: a variable, a
    command, a health check or a hand-made Docker secret. No former value counts as unused until
    that place is gone, or you have changed it and run `adopt` again.

    If Vault lacks the values, run it with `--copy` first. That reads each value from a running task
    or from its `adopt_variables`, and writes it to the entry's path, byte for byte. It never
    changes an existing path. It exits with 3 if a value is left, and prints the next step.
    """
    _refuse_conflicting_options(click.get_current_context().params)
    if copy:
        sys.exit(copy_values(options, names, archives, dry_run=dry_run))
    if locate:
        print_locations(options.load(), names, as_json=options.as_json)
        return
    sys.exit(
        adopt_secrets(
            options,
            names,
            patterns=patterns,
            discard=discard,
            dry_run=dry_run,
            reason=reason,
            wait=wait,
            timeout=timeout,
        )
    )


def _refuse_conflicting_options(given: Mapping[str, Any]) -> None:
    """Raise ``click.UsageError`` for options that do not go together."""
    if given["patterns"] and len(given["names"]) != 1:
        raise click.UsageError("--pattern needs exactly one NAME")
    for mode in ("locate", "copy"):
        if given[mode] and given["patterns"]:
            raise click.UsageError(
                f"--{mode} takes no --pattern: list those names in `adopt_names`"
            )
    for option in ("locate", "wait", "reason"):
        if given["copy"] and given[option]:
            raise click.UsageError(f"--copy only copies, so it takes no --{option}")
    if given["archives"] and not given["copy"]:
        raise click.UsageError("--from needs --copy")
