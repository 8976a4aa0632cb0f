"""The command ``run``, which rotates until it is stopped."""

import signal
import sys
import time
from collections.abc import Callable
from contextlib import closing
from functools import partial

import click

from bridge import __version__
from bridge.cli.shared import Options, command, console, stopping_on_signals
from bridge.errors import ConfigError, Exit
from bridge.model.reporting.events import Event
from bridge.runtime import logs
from bridge.runtime.processes import refuse_new_privileges
lazy from bridge.cli.screen import Screen
lazy from bridge.evidence.auditor import PendingEvidence
lazy from bridge.health.endpoint import serving_queries
lazy from bridge.health.heartbeat import Heartbeat
lazy from bridge.loop.controller import Loop
lazy from bridge.loop.outage import LastSwarmRead
lazy from bridge.model.reporting.vitals import health_status
lazy from bridge.operate.daemon_client import snapshot_for_command
lazy from bridge.publish import SinkDispatcher, notifications, web
lazy from bridge.publish.vault_status import VaultStatusSink
lazy from bridge.report.status.table import print_status
lazy from bridge.report.terminal.live_lines import unfinished_work_message
lazy from bridge.servers.precheck_runner import PrecheckRunner
lazy from bridge.servers.vault import Vault
lazy from bridge.sources.kv.digests import ValueDigests


@command
@click.pass_obj
def run(options: Options) -> None:
    """Run as a service until stopped.

    On SIGTERM or SIGINT it exits within seconds and hands over to another bridge: it abandons reads
    and waits, and completes a write in flight. SIGHUP makes it read the configuration again.

    On a terminal it shows the services that it rolls, and logs only problems and changes. With
    `--log-format` or `--log-level` it logs everything, as it does without a terminal.
    """
    # SIGTERM is a clean exit also while no loop handles it: at start-up and during a reload.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(Exit.DONE))
    refuse_new_privileges()
    screen = options.screen(table=False) if options.shows_live_progress else None
    log = logs.logger()
    configuration = options.load(warn=True)
    log.info(
        Event.STARTED,
        program_version=__version__,
        secrets=len(configuration.desired.secrets),
    )
    vault = Vault(configuration.settings.vault)
    heartbeat = Heartbeat()
    status = VaultStatusSink(lambda: vault, log)
    sinks = web.HttpSink(heartbeat, log), notifications.NotificationSink(log), status
    publishing = SinkDispatcher((*sinks, screen) if screen else sinks, log)
    sighup, pending_evidence = _SighupHandler(), PendingEvidence()
    last_swarm_read, prechecks = LastSwarmRead(), PrecheckRunner()  # these outlive a reload
    digests = ValueDigests()
    while True:
        publishing.configure(configuration)
        with (
            stopping_on_signals(
                Loop(
                    configuration,
                    vault=vault,
                    heartbeat=heartbeat,
                    publish=publishing.publish,
                    pending_evidence=pending_evidence,
                    last_swarm_read=last_swarm_read,
                    prechecks=prechecks,
                    digests=digests,
                )
            ) as loop,
            closing(loop),
            serving_queries(
                configuration.desired.instance,
                lambda: health_status(*heartbeat.snapshot()),
                partial(snapshot_for_command, loop, configuration.settings.vault),
            ),
        ):
            sighup.attach(loop)
            if screen:
                screen.is_stopping = partial(getattr, loop, "is_stopped")
            loop.run()
        if loop.is_stopped or not sighup.received:
            break
        sighup.received = False
        try:
            former, configuration = configuration, options.load(warn=True)
            heartbeat.config_errors = ()
            log.info(Event.CONFIGURATION_RELOADED)
            if configuration.settings.vault != former.settings.vault:
                status.close()  # while its login is valid
                vault.close()
                vault = Vault(configuration.settings.vault)
        except ConfigError as error:
            heartbeat.config_errors = _log_rejected_configuration(error)
    publishing.close()
    vault.close()
    log.info(Event.STOPPED)
    if screen:
        _print_final_status(screen)


def _log_rejected_configuration(error: ConfigError) -> tuple[str, ...]:
    """Log the problems of a reloaded configuration, and return their messages."""
    messages = tuple(map(str, error.problems))
    for message in messages:
        logs.logger().warning(Event.CONFIGURATION_REJECTED, message=message)
    return messages


def _print_final_status(screen: Screen) -> None:
    """Print the state of all secrets after a bridge on a terminal was stopped."""
    if screen.conditions:
        print_status(screen.conditions, console(), time.time())
    if screen.progress.rolls:
        screen.print_closing_message(unfinished_work_message(screen.progress, "Interrupted."))


class _SighupHandler:
    """Handles SIGHUP by interrupting the loop, so that a new one starts with the reloaded file.

    A signal between two loops interrupts the next one at once, since the file may have changed
    again.

    Attributes:
        received: Whether a signal arrived since this was last reset.
    """

    def __init__(self) -> None:
        self.received = False
        self._interrupt: Callable[[], object] = lambda: None
        signal.signal(signal.SIGHUP, self._on_hangup)

    def _on_hangup(self, *_: object) -> None:
        self.received = True
        self._interrupt()

    def attach(self, loop: Loop) -> None:
        """Interrupt this loop at the next SIGHUP, or now if one has already arrived."""
        self._interrupt = loop.interrupt
        if self.received:
            loop.interrupt()
