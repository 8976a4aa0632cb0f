"""The commands that only read: they print what they see and change nothing."""

from __future__ import annotations

import sys
import time
from collections.abc import Callable, Sequence
from contextlib import closing
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import click

from bridge.cli.option_values import STDIO
from bridge.cli.output import say
from bridge.cli.render import render  # noqa: F401 - released under this name
from bridge.cli.shared import Options, command, console, open_loop, print_json
from bridge.errors import Exit

if TYPE_CHECKING:
    from bridge.check import Finding
    from bridge.config import Configuration
    from bridge.config.yaml_file import Source as YamlSource
    from bridge.model.memory import Memory
    from bridge.model.plan import Plan
    from bridge.model.source import Source
    from bridge.model.told import Told
    from bridge.model.vault_view import VaultView
    from bridge.model.world import World


@command
@click.option("--exit-code", "tell", is_flag=True, help="Exit with 10 where there are changes.")
@click.option("--now", is_flag=True, help="Plan as `sync --apply-fields` would act.")
@click.option(
    "--vault", "ask_vault", is_flag=True, help="Ask Vault, even where a bridge runs here."
)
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
    options: Options, *, tell: bool, now: bool, ask_vault: bool, out: Path | None, form: str
) -> None:
    """Show what will be done, and what is held and why; change nothing.

    Lines begin with `+` for a Docker secret to create, `~` for a service to roll, and `-` for a
    removal or revocation. `…` is under way, `!` is held, `x` has failed, and `i` is a notice.

    It also shows the rolls that follow once a version is mirrored. It reads no value, so it counts
    the contents that nobody has verified yet. With `--verbose` it also shows the bridge's own marks
    and renewals (`.`), why each change is made, and who asked for it.

    If a bridge runs on this machine or in this container, that bridge reports what it knows about
    Vault. It asks Vault again if that takes no more than 2 s at `vault.max_rps`, or 15 s with
    `poll.interval: auto`. Without such a bridge, or with `--vault`, the command asks Vault for all
    paths, which may take long.
    """
    from bridge.decide.ahead import foresee
    from bridge.model.plan_file import PlanFile
    from bridge.model.timestamps import timestamp
    from bridge.report.exits import exit_code
    from bridge.report.origin import print_view, view_json
    from bridge.report.plan_report import plan_json, plan_markdown, print_plan

    if out and now:
        raise click.UsageError("--now and --out exclude each other: apply file fields by `sync`")
    if out == STDIO and (options.as_json or form != "text"):
        raise click.UsageError("`--out -` writes to stdout: leave out --json and --format")
    configuration = options.load(apply_fields=now)
    desired = configuration.desired
    world, planned, memory, seen = _planned(configuration, ask_vault=ask_vault)
    at = time.time()
    forecast = foresee(desired, world, planned, memory, at)
    most = desired.rollout.most_in_flight(forecast.counts["roll"])
    if out:
        file = PlanFile.of(desired.instance, desired.digest, timestamp(at), forecast.changes)
        _write(out, file.write())
    if options.as_json:
        print_json(plan_json(planned, forecast) | {"vault": view_json(seen)})
    elif form == "markdown":
        click.echo(plan_markdown(forecast, max_in_flight=most), nl=False)
    else:
        shown = console(stderr=out == STDIO)
        print_plan(planned, forecast, shown, max_in_flight=most, verbose=options.verbose)
        print_view(seen, shown, at)
        if out:
            shown.print(_written(out, beside=seen is not None))
    if tell and forecast.changes:
        sys.exit(Exit.CHANGES)
    sys.exit(exit_code(forecast))


def _write(out: Path, text: str) -> None:
    """Write a plan to a file that only its owner reads, or to stdout."""
    from bridge.cli.written_whole import put

    if out == STDIO:
        click.echo(text, nl=False)
    elif not out.parent.is_dir():
        raise click.UsageError(f"{out}: there is no folder {out.parent}")
    else:
        put(out, text.encode(), 0o600)


def _written(out: Path, *, beside: bool) -> str:
    """Return where the plan is, and how it is carried out.

    Args:
        beside: Whether a bridge runs here, which carries out all of it by itself.
    """
    where = "stdout" if out == STDIO else out
    if beside:
        return f"Written to {where}, for a review only: the bridge that runs here does not wait."
    return f"Written to {where}; `vault-bridge sync --plan {out}` carries out this plan."


def _planned(
    configuration: Configuration, *, ask_vault: bool
) -> tuple[World, Plan, Memory, Told | None]:
    """Plan with what the bridge that runs here knows, or else with Vault's own answers."""
    from bridge.beside import plan_beside

    found = None if ask_vault else plan_beside(configuration, asking(configuration), fresh=True)
    if found is not None:
        world, planned, told = found
        return world, planned, told.memory, told
    with open_loop(configuration) as loop:
        world, planned = loop.plan()
        return world, planned, loop.memory, None


def asking(configuration: Configuration) -> Callable[[Sequence[Source]], VaultView]:
    """Return a function that asks Vault for some paths, with its own login."""

    def ask(sources: Sequence[Source]) -> VaultView:
        from bridge.observe_vault import look_at_vault
        from bridge.servers.vault import Vault
        from bridge.sources.units import Units

        with closing(Vault(configuration.settings.vault)) as vault:
            return look_at_vault(vault, Units(sources), time.time())

    return ask


@command
@click.pass_obj
def health(options: Options) -> None:
    """Report the health of the bridge that runs here; for health checks of containers.

    Exits with 1 if the bridge is stuck or gone, so that a restart helps, otherwise with 0. A bridge
    that waits for Vault or the swarm is healthy, and the output names what it waits for. The
    command needs no server, and no file but the configuration.
    """
    from bridge.health_socket import ask

    found = ask(options.instance())
    if options.as_json:
        print_json({"healthy": found.healthy, "message": found.message})
    else:
        say(f"{'healthy' if found.healthy else 'unhealthy'}: {found.message}")
    sys.exit(Exit.DONE if found.healthy else Exit.UNEXPECTED)


@command
@click.option(
    "--values",
    is_flag=True,
    help="Read each current value once, and check its fields, template, format and size; none is"
    " shown.",
)
@click.pass_obj
def check(options: Options, *, values: bool) -> None:
    """Check the configuration, and that Vault and the swarm are reachable and grant enough.

    Each finding names what is wrong, where (the line of the configuration, or the service), and
    what to do. Errors come last; the exit code is that of the worst one. Without `--values` it
    reads no value, and looks for a field by its name, if Vault grants that.
    """
    from bridge.report.finding_report import print_findings

    findings = findings_of(options, options.load(), values=values)
    if options.as_json:
        print_json({"findings": [finding.json() for finding in findings]})
    else:
        print_findings(findings, console())
    sys.exit(max(finding.code for finding in findings))


def findings_of(
    options: Options, configuration: Configuration, *, values: bool = False
) -> list[Finding]:
    """Run all checks; each finding has its line in the configuration."""
    from bridge.check import check as check_all
    from bridge.cli.launched import stack_findings
    from bridge.config.include import read_whole

    found = check_all(configuration.desired, configuration.settings, time.time(), values=values)
    source = read_whole(options.config)
    return [_placed(finding, source) for finding in (*found, *stack_findings(options))]


def _placed(finding: Finding, source: YamlSource) -> Finding:
    """Return a finding with the line of the configuration that it is about."""
    file, line = source.place_of(finding.where)
    return replace(finding, place=(file, line)) if line else finding


@command
@click.option("--custody", is_flag=True, help="Print the policy of custody tokens instead.")
@click.option("--pipeline", is_flag=True, help="Print the policy of a `kv.lease` pipeline.")
@click.option("--reader", is_flag=True, help="Print the policy for `wait` and status readers.")
@click.option(
    "--commands",
    "only",
    is_flag=True,
    help="Print a script that writes policies and roles.",
)
@click.option("--engine", is_flag=True, help="Print the HAProxy rules of the engine proxy.")
@click.option(
    "--part",
    type=click.IntRange(min=1),
    metavar="N",
    help="Print one part of a policy that exceeds Vault's limit of 1 MiB.",
)
@click.pass_obj
def policy(
    options: Options,
    *,
    custody: bool,
    pipeline: bool,
    only: bool,
    engine: bool,
    part: int | None = None,
    reader: bool = False,
) -> None:
    """Print the least Vault policy for this configuration.

    `vault policy write` accepts it as it is. Lines that are marked optional may be left out. Leased
    credentials need a second policy, for the tokens that hold their leases. A pipeline that writes
    such credentials into KV needs its own policy.

    `--commands` prints a shell script with the policies, the token role and the role that the
    bridge logs in as. It changes nothing itself: save the script, review it, and run it with `sh`
    as an administrator of Vault. All of them are called `swarm-bridge`, with an `instance` of its
    own `swarm-bridge-INSTANCE`, or as `vault.policy` says.

    `--engine` prints the least that the engine must grant. That is the same for every
    configuration, so none is read.
    """
    from bridge.report import engine_policy
    from bridge.report import policy as written
    from bridge.report.policy_script import script

    if engine:
        if options.as_json:
            print_json({"engine": engine_policy.rights_json()})
        else:
            click.echo(engine_policy.haproxy(), nl=False)
        return
    configuration = options.load()
    desired, vault = configuration.desired, configuration.settings.vault
    own, readers = written.policy_parts(desired, vault), written.reader_parts(desired, vault)
    custodians = {written.custody_name(vault): written.custody_hcl(desired, vault)}
    pipelines = {written.pipeline_name(vault): written.pipeline_hcl(desired, vault)}
    if options.as_json:
        found = own | custodians | pipelines | readers
        policies = {name: hcl for name, hcl in found.items() if hcl}
        print_json({"policies": policies, "commands": list(written.commands(desired, vault))})
    elif only and (reader or part):
        raise click.UsageError("--commands sets up the bridge itself: omit --reader and --part")
    elif only:
        click.echo(script(desired, vault), nl=False)
    elif custody:
        _print_policy(custodians, part, "custody tokens")
    elif pipeline:
        _print_policy(pipelines, part, "pipeline with custody tokens that writes leases")
    elif reader:
        _print_policy(readers, part, "`vault.status`")
    else:
        _print_policy(own, part)


def _print_policy(named: dict[str, str], number: int | None, needs: str = "") -> None:
    """Print one part of a policy, or else all parts: never one that passes for the whole."""
    parts = list(named.values())
    if not any(parts):
        raise click.UsageError(f"this configuration has no {needs}: it needs no such policy")
    if number and number > len(parts):
        raise click.UsageError(f"--part {number}: the last part of this policy is {len(parts)}")
    click.echo(parts[number - 1] if number else "\n".join(parts), nl=False)
    if not number and len(parts) > 1:
        say(
            f"This exceeds Vault's limit of 1 MiB, so it is {len(parts)} policies:"
            f" {', '.join(named)}. `--part N` prints one of them, and the script of"
            " `vault-bridge policy --commands` writes all of the bridge's own.",
            err=True,
        )
