"""The commands that rotate: ``run`` for ever, ``sync`` until nothing is left to do."""

from __future__ import annotations

import signal
import sys
import time
from collections.abc import Callable
from contextlib import closing, suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import click

from bridge import __version__, logs
from bridge.cli.option_values import STDIO, seconds
from bridge.cli.shared import Options, command, console, open_loop, print_json
from bridge.errors import Cancelled, ConfigError, Exit
from bridge.model.events import Event

if TYPE_CHECKING:
    from bridge.cli.screen import Screen
    from bridge.loop import Loop
    from bridge.model.plan_file import PlanFile


@command
@click.pass_obj
def run(options: Options) -> None:
    """Run as a service until stopped.

    On SIGTERM or SIGINT it exits within seconds and hands over to another bridge: it abandons reads
    and waits, and completes a write in flight. SIGHUP makes it read the configuration again.

    On a terminal it shows the services that it rolls, and otherwise logs only problems and news.
    With `--log-format` or `--log-level` it logs everything, as it does without a terminal.
    """
    from bridge.beside import tell
    from bridge.evidence.auditor import Unwritten
    from bridge.health_socket import answering
    from bridge.model.vitals import judge
    from bridge.processes import refuse_new_privileges
    from bridge.publish import Publishing
    from bridge.publish.outlets import outlets
    from bridge.publish.vault_status import VaultStatus
    from bridge.pulse import Pulse
    from bridge.servers.vault import Vault

    # A stop is no failure, also before the loop heeds it and while the configuration is read again.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(Exit.DONE))
    refuse_new_privileges()
    screen = options.screen(table=False) if options.is_watched else None
    log = logs.logger()
    configuration = options.load()
    log.info(
        Event.STARTED,
        program_version=__version__,
        secrets=len(configuration.desired.secrets),
    )
    vault = Vault(configuration.settings.vault)
    pulse = Pulse()
    status = VaultStatus(lambda: vault, log)
    publishing = Publishing((*outlets(pulse, log), status, *([screen] if screen else [])), log)
    hangups, unwritten = _Hangups(), Unwritten()
    while True:
        publishing.configure(configuration)
        with (
            open_loop(configuration, vault, pulse, publishing.publish, unwritten) as loop,
            answering(
                configuration.desired.instance,
                lambda: judge(*pulse.look()),
                partial(tell, loop, configuration.settings.vault),
            ),
        ):
            hangups.end(loop)
            if screen:
                screen.is_ending = partial(getattr, loop, "ended")
            loop.run()
        if loop.ended or not hangups.came:
            break
        hangups.came = False
        try:
            former, configuration = configuration, options.load()
            pulse.refused = ()
            log.info(Event.CONFIGURATION_RELOADED)
            if configuration.settings.vault != former.settings.vault:
                status.close()  # while its login is valid
                vault.close()
                vault = Vault(configuration.settings.vault)
        except ConfigError as error:
            pulse.refused = tuple(map(str, error.problems))
            for problem in error.problems:
                log.warning(Event.CONFIGURATION_REJECTED, message=str(problem))
    publishing.close()
    vault.close()
    log.info(Event.STOPPED)
    if screen:
        _end(screen)


def _end(screen: Screen) -> None:
    """Print the state of all secrets after a bridge on a terminal was stopped."""
    from bridge.report.status import print_status
    from bridge.report.under_way import left_over

    if screen.conditions:
        print_status(screen.conditions, console(), time.time())
    if screen.seen.rolls:
        screen.conclude(left_over(screen.seen, "Interrupted."))


class _Hangups:
    """SIGHUPs. Each ends the current loop, so that another one begins with the new configuration.

    If one comes between two loops, it ends the next loop at once, since the file may have changed
    again.

    Attributes:
        came: Whether one came since this was last reset.
    """

    def __init__(self) -> None:
        self.came = False
        self._interrupt: Callable[[], object] = lambda: None
        signal.signal(signal.SIGHUP, self._on_hangup)

    def _on_hangup(self, *_: object) -> None:
        self.came = True
        self._interrupt()

    def end(self, loop: Loop) -> None:
        """End this loop at the next SIGHUP, or now if one has come already."""
        self._interrupt = loop.interrupt
        if self.came:
            loop.interrupt()


@command
@click.option(
    "--timeout",
    metavar="DURATION",
    callback=seconds,
    help="Time after which it gives up; without this option it never does.",
)
@click.option(
    "--apply-fields",
    is_flag=True,
    help="Roll services whose target, uid, gid or mode changed in the configuration at once;"
    " the bridge that leads does it.",
)
@click.option(
    "--plan",
    "file",
    metavar="FILE",
    type=click.Path(exists=True, dir_okay=False, path_type=Path, allow_dash=True),
    help="Carry out the plan that `plan --out FILE` wrote, and nothing else; refuse it where"
    " something else is due by now. `-` reads it from stdin.",
)
@click.pass_obj
def sync(options: Options, *, timeout: float | None, apply_fields: bool, file: Path | None) -> None:
    """Run cycles until nothing is left to do, then show the state of each secret.

    On a terminal, each service that is being rolled has a line with its tasks on the new and the
    old version, and the time. Without a terminal, each step is logged. If another bridge leads,
    `sync` follows its progress.
    """
    from bridge.model.leadership import TTL
    from bridge.publish import Publishing
    from bridge.publish.vault_status import VaultStatus
    from bridge.report.exits import exit_code
    from bridge.report.origin import has_leases, print_leader
    from bridge.report.status import print_status, status_json
    from bridge.report.under_way import left_over
    from bridge.servers.vault import Vault

    if file and apply_fields:
        raise click.UsageError("--plan and --apply-fields exclude each other")
    reviewed = _reviewed(file) if file else None

    screen = options.screen(first="Looking at Vault and the swarm")
    configuration = options.load()
    vault, log = Vault(configuration.settings.vault), logs.logger()
    status = VaultStatus(lambda: vault, log)
    publishing = Publishing([screen, status], log)  # so that no terminal ends a rotation
    publishing.configure(configuration)
    plan, finished = None, False
    with (
        closing(vault),
        closing(publishing),
        open_loop(configuration, vault) as loop,
        suppress(Cancelled),
    ):
        screen.is_ending = lambda: loop.ended
        plan, finished = loop.sync(
            timeout, publishing.publish, apply_fields=apply_fields, reviewed=reviewed
        )
        if finished:
            status.close(patience=TTL)  # no later cycle catches up
    conditions = plan.conditions if plan else ()
    if options.as_json:
        print_json(status_json(conditions) | {"finished": finished})
    elif plan:
        print_status(conditions, console(), time.time(), holds=plan.holds)
        if has_leases(conditions) and not loop.leader:
            print_leader(None, console(), time.time(), leased=True)
    if not finished:
        why = "Interrupted." if loop.ended else "Not finished in time."
        screen.conclude(left_over(screen.seen, why, planned=reviewed is not None))
    code = exit_code(plan) if plan else Exit.HELD
    sys.exit(code if finished else max(code, Exit.HELD))


def _reviewed(file: Path) -> PlanFile:
    """Read a plan. Raises ``click.UsageError`` if the file is no plan."""
    from bridge.model.plan_file import PlanFile
    from bridge.runtime.text_files import MIB, read_text

    try:
        return PlanFile.read(
            read_text(sys.stdin.buffer if file == STDIO else file, limit=256 * MIB)
        )
    except (OSError, ValueError) as error:
        why = error.strerror if isinstance(error, OSError) else error
        raise click.UsageError(f"{'stdin' if file == STDIO else file}: {why}") from None
