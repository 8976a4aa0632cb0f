"""The guard's process: its start, its signals and its reload.

``vault-bridge guard`` checks its options and reads the configuration. Then it replaces itself with
a new interpreter, under the same process id, so that no parser stays beside the engine's socket.
For a reload, a child reads the configuration. Both hand over only JSON: see ``names.py``.
"""

import ctypes
import json
import os
import queue
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import NoReturn

from bridge import __version__, encode
from bridge.errors import Exit
from bridge.guard.names import Json, read_names
from bridge.guard.rules import GuardRules
from bridge.model.reporting.events import Event
from bridge.runtime import logs
lazy from bridge.guard.server import Guard  # the command line needs only `become_guard`

_SIGNALS = (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)

_SOCKET_CHECK = 0.25
"""Seconds between two checks that somebody answers at the socket."""


@dataclass(frozen=True, kw_only=True, slots=True)
class GuardStart:
    """The options of ``vault-bridge guard``, and its first configuration.

    Attributes:
        listen, engine: The paths of the two sockets.
        host: The name of this machine or task, for the log.
        names: The result of ``write_names``.
    """

    config: str
    listen: str
    engine: str
    max_versions: int
    handover: float
    log_level: str
    log_format: str
    host: str
    names: Json


def become_guard(start: GuardStart) -> NoReturn:
    """Replace this process with the guard. Signals wait until that has its handlers."""
    # An argument is limited to 128 KiB, and the guard may have no folder to write to.
    # Portable builds of Python lack `os.memfd_create`.
    descriptor = ctypes.CDLL(None).memfd_create(b"guard", 0)
    with os.fdopen(descriptor, "w", closefd=False) as file:
        json.dump(asdict(start), file)
        file.seek(0)
    signal.pthread_sigmask(signal.SIG_BLOCK, _SIGNALS)
    os.execv(sys.executable, _python_command("bridge.guard", str(descriptor)))  # noqa: S606


def main() -> Exit:
    """Serve until a signal stops the guard. The only argument is that of ``become_guard``."""
    with os.fdopen(int(sys.argv[1])) as file:
        start = GuardStart(**json.load(file))
    logs.configure(level=start.log_level, form=start.log_format)
    try:
        return _serve(start)
    except Exception as error:  # noqa: BLE001 - a library's error, whose text may hold anything
        logs.logger().error(Event.UNEXPECTED_ERROR, error=logs.describe_traceback(error))
        return Exit.UNEXPECTED
    finally:
        logs.discard_unwritable_output()


def _serve(start: GuardStart) -> Exit:
    signals = _start_queueing_signals()
    rules = _rules_of(start.names, start)
    with _report_listen_outcome(start.listen):
        server = Guard(rules, Path(start.listen), start.engine)
    server.check_engine()
    while server.thread.is_alive():
        if server.has_lost_socket():
            with _report_listen_outcome(start.listen, message="nobody answered there any more"):
                server.take_socket_back()
        server.write_log.flush_if_due()
        try:
            received = signals.get(timeout=_SOCKET_CHECK)
        except queue.Empty:
            continue
        if received == signal.SIGHUP:
            _reload(server, start)
            continue
        deadline = time.monotonic() + start.handover
        while time.monotonic() < deadline and not server.is_replaced_by_another_guard():
            time.sleep(0.1)
        server.stop()
        logs.logger().info(Event.STOPPED)
        return Exit.DONE
    return Exit.UNEXPECTED


def _reload(server: Guard, start: GuardStart) -> None:
    """Let a child read the configuration. The former rules stay unless it hands over new names."""
    try:
        child = subprocess.run(  # noqa: S603 - this interpreter
            _python_command("bridge.cli.guard_reload", start.config),
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,  # a traceback may quote the file
            check=True,
            timeout=30,  # meanwhile no signal is handled
        )
        answer = json.loads(child.stdout)
        problems = answer["problems"]
        if not problems:
            server.rules = _rules_of(answer["names"], start)
            logs.logger().info(Event.CONFIGURATION_RELOADED)
    except OSError, subprocess.SubprocessError, ValueError, KeyError, TypeError:
        # There is no memory for a child, or an upgrade has replaced the program's files.
        problems = [f"{start.config}: the process that reads it has failed: restart the guard"]
    for problem in problems:
        logs.logger().warning(Event.CONFIGURATION_REJECTED, message=problem)


def _rules_of(names: Json, start: GuardStart) -> GuardRules:
    rules = GuardRules(read_names(names), start.max_versions)
    logs.add_instance_and_bridge_to_logs(rules.instance, start.host)
    return rules


def _python_command(module: str, argument: str) -> list[str]:
    """Return a command that runs a module as isolated as this process, and never from ``$PWD``."""
    return [sys.executable, "-I" if sys.flags.isolated else "-P", "-m", module, argument]


def _start_queueing_signals() -> queue.SimpleQueue[int]:
    """Return a queue that receives the guard's signals; unlike `Queue`, it is safe in a handler."""
    signals: queue.SimpleQueue[int] = queue.SimpleQueue()
    for number in _SIGNALS:
        signal.signal(number, lambda received, _: signals.put(received))
    signal.pthread_sigmask(signal.SIG_UNBLOCK, _SIGNALS)
    return signals


@contextmanager
def _report_listen_outcome(listen: str, **fields: str) -> Iterator[None]:
    """Log that the block has made the guard listen, or end the process with the cause."""
    try:
        yield
    except OSError as error:
        message = f"Error: cannot listen at {listen}: {error.strerror or error}\n"
        sys.stderr.write(encode.terminal(message))
        sys.exit(Exit.USAGE)
    logs.logger().info(
        Event.GUARD_LISTENING, program_version=__version__, address=f"unix://{listen}", **fields
    )
