"""The command ``guard``, which stands between a bridge and the engine."""

import queue
import signal
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import click

from bridge import __version__
from bridge.cli.shared import Duration, Options, command
from bridge.errors import ConfigError, Exit
from bridge.model.reporting.events import Event
from bridge.runtime import logs
lazy from bridge.guard.rules import GuardRules
lazy from bridge.guard.server import Guard
lazy from bridge.runtime.processes import refuse_new_privileges

_SOCKET_CHECK = 0.25
"""Seconds between two checks that somebody answers at the socket."""


def _parse_socket_option(_context: click.Context, _option: click.Parameter, value: str) -> Path:
    if not value.startswith("unix:///"):
        raise click.BadParameter("a Unix socket is needed, as in unix:///run/engine/engine.sock")
    return Path(value.removeprefix("unix://"))


@command
@click.option(
    "--listen",
    metavar="SOCKET",
    required=True,
    callback=_parse_socket_option,
    help="The socket to create, as unix://PATH. The bridge's `docker.host` names it.",
)
@click.option(
    "--engine",
    metavar="SOCKET",
    required=True,
    callback=_parse_socket_option,
    help="The engine's socket, as unix://PATH.",
)
@click.option(
    "--max-versions",
    metavar="N",
    type=click.IntRange(min=2),
    default=1000,
    show_default=True,
    help="Maximum number of versions of one secret in the swarm.",
)
@click.option(
    "--handover",
    cls=Duration,
    default="0s",
    help="After SIGTERM, how long to keep serving while waiting for another guard to take over.",
)
@click.pass_obj
def guard(
    options: Options, *, listen: Path, engine: Path, max_versions: int, handover: float
) -> None:
    """Let a bridge change only its own secrets, and services' references to them.

    The bridge connects to the guard instead of Docker's socket. The guard reads the same
    configuration, and needs no access to Vault. It hides the environment, arguments and mounts of
    services, and logs each write, and each refusal with its rule. The guard's group may use its
    socket. SIGHUP makes it read the configuration again.
    """
    if listen.resolve() == engine.resolve():
        raise click.UsageError("--listen would replace the engine's socket: name another path")
    log, rules = logs.logger(), _load_guard_rules(options, max_versions)
    if not options.has_config_file:
        raise click.UsageError(f"there is no {options.config}: name the bridge's file with -c")
    refuse_new_privileges()
    signals = _start_queueing_signals()
    with _report_listen_outcome(listen):
        server = Guard(rules, listen, str(engine))
    server.check_engine()
    while server.thread.is_alive():
        if server.has_lost_socket():
            with _report_listen_outcome(listen, message="nobody answered there any more"):
                server.take_socket_back()
        server.write_log.flush_if_due()
        try:
            received = signals.get(timeout=_SOCKET_CHECK)
        except queue.Empty:
            continue
        if received != signal.SIGHUP:
            deadline = time.monotonic() + handover
            while time.monotonic() < deadline and not server.is_replaced_by_another_guard():
                time.sleep(0.1)
            server.stop()
            log.info(Event.STOPPED)
            return
        try:
            server.rules = _load_guard_rules(options, max_versions)
            log.info(Event.CONFIGURATION_RELOADED)
        except ConfigError as error:
            for problem in error.problems:
                log.warning(Event.CONFIGURATION_REJECTED, message=str(problem))
    sys.exit(Exit.UNEXPECTED)


def _start_queueing_signals() -> queue.SimpleQueue[int]:
    """Return a queue that receives the guard's signals; unlike `Queue`, it is safe in a handler."""
    signals: queue.SimpleQueue[int] = queue.SimpleQueue()
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP):
        signal.signal(number, lambda received, _: signals.put(received))
    return signals


@contextmanager
def _report_listen_outcome(listen: Path, **fields: str) -> Iterator[None]:
    """Log that the block has made the guard listen, or end the command with the cause."""
    try:
        yield
    except OSError as error:
        raise click.UsageError(f"cannot listen at {listen}: {error.strerror or error}") from None
    logs.logger().info(
        Event.GUARD_LISTENING, program_version=__version__, address=f"unix://{listen}", **fields
    )


def _load_guard_rules(options: Options, max_versions: int) -> GuardRules:
    return GuardRules(options.load(swarm_only=True).desired, max_versions)
