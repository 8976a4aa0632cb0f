"""A guard before a test's engine, and a client that may send it anything."""

import http.client
import json
import signal
import socket
from pathlib import Path
from typing import Any

from tests.support.forks import ForkedProcess, ForkServer
from tests.support.log_lines import log_lines
from tests.support.processes import eventually

Json = dict[str, Any]


class GuardProcess:
    """``vault-bridge guard``. It starts with its first configuration.

    Args:
        folder: For its configuration, socket and log.
        engine: ``unix://`` address of the engine.

    Attributes:
        options: Further options for its next start.
    """

    def __init__(self, forks: ForkServer, folder: Path, engine: str) -> None:
        self.socket = folder / "guard.sock"
        self.address = f"unix://{self.socket}"
        self.config = folder / "guard.yaml"
        self.log = folder / "guard.log"
        self.log.touch()
        self.options: tuple[str, ...] = ()
        self.processes: list[ForkedProcess] = []
        self._forks = forks
        self._engine = engine

    def configure(self, text: str) -> None:
        """Give it a configuration; it keeps the former one if this one is invalid."""
        if self.config.exists() and self.config.read_text() == text:
            return
        self.config.write_text(text)
        if not self.processes or self.processes[-1].poll() is not None:
            self.start()
            return
        answers = ("configuration_reloaded", "configuration_rejected")
        before = len(self.lines(*answers))
        self.processes[-1].send_signal(signal.SIGHUP)
        eventually(lambda: len(self.lines(*answers)) > before)

    def start(self) -> ForkedProcess:
        """Start one more, and wait until it listens or has ended."""
        before = len(self.lines("guard_listening"))
        words = ["-c", str(self.config), "guard", "--listen", self.address]
        words += ["--engine", self._engine, *self.options]
        # It starts a new interpreter, which would import the installed tree.
        environ = {"HOME": str(self.log.parent), "PYTHONPATH": str(Path(__file__).parents[2])}
        with self.log.open("ab") as output:
            process = self._forks.fork(words, environ, output, output)
        self.processes.append(process)
        eventually(lambda: len(self.lines("guard_listening")) > before or bool(process.poll()))
        return process

    def lines(self, *events: str) -> list[Json]:
        """Return the lines of its log with some events."""
        return [line for line in log_lines(self.log.read_text()) if line["event"] in events]

    def refusals(self) -> list[Json]:
        """Return the lines about requests that it refused, or failed on."""
        return self.lines("guard_refused", "unexpected_error")

    def send(self, method: str, target: str, body: object = None) -> tuple[int, Any]:
        """Return status and JSON of the answer to a request; bytes are sent as they are."""
        content = body if body is None or isinstance(body, bytes) else json.dumps(body).encode()
        connection = http.client.HTTPConnection("guard")
        connection.sock = socket.socket(socket.AF_UNIX)
        try:
            connection.sock.connect(str(self.socket))
            connection.request(method, target, content)
            with connection.getresponse() as answer:
                return answer.status, json.loads(answer.read() or "null")
        finally:
            connection.close()

    def close(self) -> None:
        """Kill all that were started."""
        for process in self.processes:
            process.kill()
            process.wait(30)
