"""The application in each task: ``server.py SERVICE HOST PORT DATABASE``.

It reads each credential in ``/run/secrets`` once. If PostgreSQL refuses one at the start, it exits
with 255, which is also the code that the engine reports for a container lost in a power cut.

| path | answer |
| --- | --- |
| ``/`` | that of ``/login`` at the service's virtual address |
| ``/login`` | logs in with each credential; JSON with the ``users``, and those ``refused`` |
| ``/health`` | empty |
"""

import json
import signal
import socket
import socketserver
import sys
import threading
import time
from pathlib import Path

from application import LoginFailed, credential_in, is_refusal, log_in

PORT = 8000
TIMEOUT = 20
DRAIN = 5
"""Seconds for which it still answers after SIGTERM, until each node's mesh has dropped it."""


class Application(socketserver.ThreadingTCPServer):
    request_queue_size = 64

    def __init__(self, service: str, *database: str) -> None:
        super().__init__(("", PORT), Handler)
        self._service = service
        self._database = database
        files = Path("/run/secrets").iterdir()
        self._credentials = {file.name: credential_in(file.read_text()) for file in files}

    def refused_users(self) -> list[str]:
        """Log in with each credential. Raises ``LoginFailed`` for any failure but a refusal."""
        refused = []
        for user, password in self._credentials.values():
            try:
                log_in(*self._database, user, password)
            except LoginFailed as error:
                if not is_refusal(error.code):
                    raise
                refused.append(user)
        return refused

    def answer(self, path: bytes) -> bytes:
        if path == b"/health":
            return _response("200 OK", "")
        if path == b"/login":
            users = {secret: user for secret, (user, _) in self._credentials.items()}
            document = {"users": users, "refused": self.refused_users()}
            return _response("200 OK", json.dumps(document))
        with socket.create_connection((self._service, PORT), TIMEOUT) as connection:
            connection.sendall(b"GET /login HTTP/1.0\r\n\r\n")
            return connection.makefile("rb").read()


class Handler(socketserver.StreamRequestHandler):
    """Speaks just enough HTTP: ``http.server`` takes seconds to import under emulation."""

    timeout = TIMEOUT

    def handle(self) -> None:
        request = self.rfile.readline()
        while self.rfile.readline().strip():
            pass
        if not request:
            return
        try:
            response = self.server.answer(request.split()[1])
        except (OSError, LoginFailed) as error:
            response = _response("502 Bad Gateway", f"{type(error).__name__}: {error}")
        self.wfile.write(response)


def _response(status: str, body: str) -> bytes:
    return f"HTTP/1.0 {status}\r\nContent-Length: {len(body.encode())}\r\n\r\n{body}".encode()


def _accepts_credentials(application: Application) -> bool:
    """Wait for PostgreSQL's answer, so that only a bad value makes the task crash."""
    while True:
        try:
            return not application.refused_users()
        except LoginFailed:
            time.sleep(1)


def main(service: str, *database: str) -> int:
    # The first process of a container gets no signal that it neither handles nor blocks.
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGTERM})
    application = Application(service, *database)
    if not _accepts_credentials(application):
        return 255
    threading.Thread(target=application.serve_forever, daemon=True).start()
    signal.sigwait({signal.SIGTERM})
    time.sleep(DRAIN)
    application.shutdown()
    application.server_close()  # waits for the requests in progress
    return 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
