"""The command ``sync``, which rotates until nothing is left to do."""

import sys
import time
from contextlib import closing, suppress
from pathlib import Path

import click

from bridge.cli.completion import complete_configured_names
from bridge.cli.output import say
from bridge.cli.shared import STDIO, Duration, Options, command, console, open_loop, print_json
from bridge.errors import Cancelled, Exit
from bridge.runtime import logs
lazy from bridge.config import Configuration
lazy from bridge.decide.commands.selection import SecretSelection
lazy from bridge.model.cycle.leadership import LEADER_LEASE_TTL
lazy from bridge.model.cycle.plan import Plan
lazy from bridge.model.cycle.plan_file import PlanFile
lazy from bridge.observe.swarm.read import read_swarm_view
lazy from bridge.publish import SinkDispatcher
lazy from bridge.publish.vault_status import VaultStatusSink
lazy from bridge.report.instance_holds import instance_holds_json
lazy from bridge.report.status.exits import sync_exit_code
lazy from bridge.report.status.origin import has_leases, print_leader
lazy from bridge.report.status.table import print_status, status_json
lazy from bridge.report.terminal.live_lines import unfinished_work_message
lazy from bridge.runtime.text_files import MIB, decode, read_bytes
lazy from bridge.servers.swarm import Swarm
lazy from bridge.servers.vault import Vault


@command
@click.argument("names", metavar="[NAME]...", nargs=-1, shell_complete=complete_configured_names)
@click.option(
    "--timeout",
    cls=Duration,
    help="Give up after this time. Default: never.",
)
@click.option(
    "--apply-fields",
    is_flag=True,
    help="Update services now if their configured target, uid, gid or mode has changed.",
)
@click.option(
    "--plan",
    "file",
    metavar="FILE",
    type=click.Path(exists=True, dir_okay=False, path_type=Path, allow_dash=True),
    help="Carry out the plan that `plan --out FILE` wrote, and nothing else; refuse it if"
    " other changes are due by now. `-` reads it from stdin.",
)
@click.pass_obj
def sync(
    options: Options,
    *,
    timeout: float | None,
    apply_fields: bool,
    file: Path | None,
    names: tuple[str, ...] = (),
) -> None:
    """Run cycles until nothing is left to do, then show the state of each secret.

    On a terminal, each service that is being rolled has a line with its tasks on the new and the
    old version, and the time. Without a terminal, each step is logged. If another bridge leads,
    `sync` follows its progress.

    With names, it waits for those secrets alone, and only they and the holds of the whole instance
    decide the exit code. If it leads, it still finishes the rollouts of the others. Once a secret's
    alias exists, a hold that waits for an operator is printed, and does not fail the command: the
    deploy that follows may be its cure. It does fail it if that deploy would lose data or take a
    cluster's majority away.
    """
    if file and apply_fields:
        raise click.UsageError("--plan and --apply-fields exclude each other")
    if file and names:
        raise click.UsageError("a plan is carried out as a whole: leave out --plan or the names")
    reviewed = _read_plan_file(file) if file else None

    screen = options.screen(first="Reading Vault and the swarm")
    configuration = options.load(warn=True)
    vault, log = Vault(configuration.settings.vault), logs.logger()
    status = VaultStatusSink(lambda: vault, log, starts_late=True)
    publishing = SinkDispatcher([screen, status], log)  # a terminal's error stops no rotation
    publishing.configure(configuration)
    plan, finished = None, False
    with (
        closing(vault),
        closing(publishing),
        open_loop(configuration, vault) as loop,
        suppress(Cancelled),
    ):
        screen.is_stopping = lambda: loop.is_stopped
        plan, finished = loop.sync(
            timeout, publishing.publish, apply_fields=apply_fields, reviewed=reviewed, names=names
        )
        if finished:
            status.close(timeout=LEADER_LEASE_TTL)  # no later cycle would write the status
    is_answered = finished
    if plan and names:
        selection = SecretSelection(configuration.desired, names)
        for name in selection.names_without_status(plan):
            say(f"Note: {name} is not mirrored until a service's label asks for it.", err=True)
        plan = selection.filter_plan(plan, time.time())
        # Another secret's slow rollout does not fail this one's pipeline.
        is_answered = finished or (plan.finished and not loop.is_stopped)
    _print_result(options, plan, finished=is_answered, leader=loop.leader)
    if not finished:
        message = _why_unfinished(is_interrupted=loop.is_stopped, is_answered=is_answered)
        screen.print_closing_message(
            unfinished_work_message(screen.progress, message, planned=reviewed is not None)
        )
    code = _exit_code(plan, configuration, names) if plan else Exit.HELD
    sys.exit(code if is_answered else max(code, Exit.HELD))


def _exit_code(plan: Plan, configuration: Configuration, names: tuple[str, ...]) -> Exit:
    code = sync_exit_code(plan)
    if code != Exit.HELD or not names:
        return code
    desired = configuration.desired
    with closing(Swarm(configuration.settings.docker)) as swarm:
        view = read_swarm_view(swarm, desired.instance, time.time(), rollout=desired.rollout)
    selection = SecretSelection(desired, names)
    return sync_exit_code(selection.without_holds_that_leave_deploys_safe(plan, view))


def _print_result(options: Options, plan: Plan | None, *, finished: bool, leader: str) -> None:
    conditions = plan.conditions if plan else ()
    holds = plan.holds if plan else ()
    if options.as_json:
        print_json(status_json(conditions) | instance_holds_json(holds) | {"finished": finished})
    elif plan:
        print_status(conditions, console(), time.time(), holds=holds)
        if has_leases(conditions) and not leader:
            print_leader(None, console(), time.time(), leased=True)


def _why_unfinished(*, is_interrupted: bool, is_answered: bool) -> str:
    if is_interrupted:
        return "Interrupted."
    return "Other secrets are not finished in time." if is_answered else "Not finished in time."


def _read_plan_file(file: Path) -> PlanFile:
    """Read a plan file. Raises ``click.UsageError`` if it is unreadable or invalid."""
    try:
        return PlanFile.read(
            decode(read_bytes(sys.stdin.buffer if file == STDIO else file, limit=256 * MIB))
        )
    except (OSError, ValueError) as error:
        why = error.strerror if isinstance(error, OSError) else error
        raise click.UsageError(f"{'stdin' if file == STDIO else file}: {why}") from None
