"""The bridge's HTTP server on a local port, without a loop behind it."""

import http.client
import json
import socket
import ssl
from collections.abc import Callable
from pathlib import Path
from typing import Any

from bridge.config import Configuration, load
from bridge.health.heartbeat import Heartbeat
from bridge.publish.web import HttpSink
from tests.support.processes import eventually, free_port

TOKEN = "canary-token-of-the-http-server"


class _Log:
    """The lines that were logged."""

    def __init__(self) -> None:
        self.lines: list[tuple[str, dict[str, Any]]] = []

    def __getattr__(self, level: str) -> Callable[..., None]:
        return lambda event, **fields: self.lines.append((event, fields))

    def of(self, event: str) -> list[dict[str, Any]]:
        return [fields for logged, fields in self.lines if logged == event]


class ListeningHttpSink:
    """A listening HTTP sink, and its configuration."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.log = _Log()
        self.heartbeat = Heartbeat()
        self.port = free_port()
        self.sink = HttpSink(self.heartbeat, self.log)

    def configure(self, **http: str) -> None:
        """Apply a configuration with these keys of ``http``, and wait until it listens."""
        self.sink.configure(self.configuration(listen=f":{self.port}", **http))
        self.wait()

    def configuration(self, **http: str) -> Configuration:
        file = self.folder / "bridge.yaml"
        file.write_text(
            "vault: {address: 'http://127.0.0.1:1', auth: {method: token, token_file: t}}\n"
            f"http: {json.dumps(http)}\n"
        )
        return load(str(file), {})

    def wait(self, times: int = 1) -> None:
        eventually(lambda: len(self.log.of("http_listening")) >= times)

    def get(
        self,
        path: str,
        method: str = "GET",
        body: bytes = b"",
        tls: ssl.SSLContext | None = None,
        **headers: str,
    ) -> tuple[int, dict[str, str], bytes]:
        """Ask; return status, headers and body."""
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=30)
        if tls:
            connection = http.client.HTTPSConnection(
                "127.0.0.1", self.port, timeout=30, context=tls
            )
        connection.request(method, path, body or None, headers)
        answer = connection.getresponse()
        answer_headers = {name.lower(): value for name, value in answer.getheaders()}
        content = answer.read()
        connection.close()
        return answer.status, answer_headers, content

    def open_connections(self) -> int:
        """Return how many connections to the port this process has accepted and not ended."""
        rows = [row.split() for row in Path("/proc/self/net/tcp").read_text().splitlines()[1:]]
        ours = [row for row in rows if row[1].endswith(f":{self.port:04X}")]
        listens, nobody = "0A", "0"
        return sum(row[3] != listens and row[9] != nobody for row in ours)

    def client(self, send: bytes = b"") -> socket.socket:
        """Connect, send something, and do nothing more."""
        slow = socket.socket()
        slow.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        slow.connect(("127.0.0.1", self.port))
        slow.sendall(send)
        return slow
