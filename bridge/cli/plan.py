"""The command ``plan``, which shows the pending changes."""

import sys
import time
from collections.abc import Sequence
from contextlib import closing
from dataclasses import replace
from functools import partial
from pathlib import Path

import click

from bridge.cli.output import write_atomically
from bridge.cli.shared import STDIO, Options, command, console, open_loop, print_json
from bridge.errors import Exit
lazy from bridge.config import Configuration
lazy from bridge.decide.preview.forecast import forecast_changes
lazy from bridge.model.cycle.plan_file import PlanFile
lazy from bridge.model.text.times import timestamp
lazy from bridge.model.vault.view import VaultView
lazy from bridge.model.versions.source import Source
lazy from bridge.observe.vault.read import read_vault_view
lazy from bridge.operate.daemon_client import plan_from_local_snapshot
lazy from bridge.report.status.exits import exit_code
lazy from bridge.report.status.origin import print_snapshot_age, vault_data_origin_json
lazy from bridge.report.status.plan import plan_json, plan_markdown, print_plan
lazy from bridge.servers.vault import Vault
lazy from bridge.sources.units import ReadUnits


@command
@click.option(
    "--exit-code", "exit_on_changes", is_flag=True, help="Exit with 10 if there are changes."
)
@click.option("--now", is_flag=True, help="Plan as `sync --apply-fields` would act.")
@click.option("--vault", "ask_vault", is_flag=True, help="Query Vault, even if a bridge runs here.")
@click.option(
    "--out",
    metavar="FILE",
    type=click.Path(dir_okay=False, path_type=Path, allow_dash=True),
    help="Write the plan to a file, for `sync --plan FILE`. It contains no value. With `-` it goes"
    " to stdout, and the summary to stderr.",
)
@click.option(
    "--format",
    "form",
    type=click.Choice(["text", "markdown"]),
    default="text",
    help="`markdown` is for a comment on a merge request.",
)
@click.pass_obj
def plan(
    options: Options,
    *,
    exit_on_changes: bool,
    now: bool,
    ask_vault: bool,
    out: Path | None,
    form: str,
) -> None:
    """Show what will be done, and what is held and why; change nothing.

    Lines begin with `+` for a Docker secret to create, `~` for a service to roll, and `-` for a
    removal or revocation. `…` is under way, `!` is held, `x` has failed, and `i` is a notice.

    It also shows the rolls that follow once a version is mirrored. It reads no value, so it counts
    the contents that nobody has verified yet. With `--verbose` it also shows the bridge's own marks
    and renewals (`.`), why each change is made, and who asked for it.

    If a bridge runs on this machine or in this container, that bridge reports what it knows about
    Vault, which may be as old as its last poll. Otherwise the command asks Vault for all paths,
    which may take long.
    """
    if out and now:
        raise click.UsageError("--now and --out exclude each other: apply file fields by `sync`")
    if out == STDIO and (options.as_json or form != "text"):
        raise click.UsageError("`--out -` writes to stdout: leave out --json and --format")
    configuration = options.load(warn=True)
    desired = replace(configuration.desired, apply_fields=now)
    configuration = replace(configuration, desired=desired)
    read_vault = partial(read_sources_from_vault, configuration)
    local = None if ask_vault else plan_from_local_snapshot(configuration, read_vault, fresh=True)
    if local:
        world, planned, snapshot = local
        memory = snapshot.memory
    else:
        with open_loop(configuration) as loop:
            world, planned = loop.plan()
            memory = loop.memory
        snapshot = None
    at = time.time()
    forecast = forecast_changes(desired, world, planned, memory, at)
    max_in_flight = desired.rollout.max_services_in_flight(forecast.counts["roll"])
    if out:
        file = PlanFile.of(desired.instance, desired.digest, timestamp(at), forecast.changes)

        _write_plan(out, file.write())
    if options.as_json:
        print_json(plan_json(planned, forecast) | {"vault": vault_data_origin_json(snapshot)})
    elif form == "markdown":
        click.echo(plan_markdown(forecast, max_in_flight=max_in_flight), nl=False)
    else:
        output = console(stderr=out == STDIO)
        print_plan(planned, forecast, output, max_in_flight=max_in_flight, verbose=options.verbose)
        print_snapshot_age(snapshot, output, at)
        if out:
            output.print(_plan_written_message(out, from_local_bridge=snapshot is not None))
    if exit_on_changes and forecast.changes:
        sys.exit(Exit.CHANGES)
    sys.exit(exit_code(forecast))


def _write_plan(out: Path, text: str) -> None:
    """Write a plan to a file that only its owner can read, or to stdout."""
    if out == STDIO:
        click.echo(text, nl=False)
    elif not out.parent.is_dir():
        raise click.UsageError(f"{out}: there is no folder {out.parent}")
    else:
        write_atomically(out, text.encode(), 0o600)


def _plan_written_message(out: Path, *, from_local_bridge: bool) -> str:
    """Return a message on where the plan was written, and how to carry it out.

    Args:
        from_local_bridge: Whether a local bridge is running, which makes the changes without
            waiting.
    """
    where = "stdout" if out == STDIO else out
    if from_local_bridge:
        return f"Written to {where}, for a review only: the bridge that runs here does not wait."
    return f"Written to {where}; `vault-bridge sync --plan {out}` carries out this plan."


def read_sources_from_vault(configuration: Configuration, sources: Sequence[Source]) -> VaultView:
    """Read sources from Vault, with a login of this command's own."""
    with closing(Vault.for_command(configuration.settings.vault)) as vault:
        return read_vault_view(vault, ReadUnits(sources), time.time())
