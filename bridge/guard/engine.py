"""The guard's connection to the engine. No header or byte of a client's request passes here."""

import json
import socket
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import partial
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException, HTTPResponse
from typing import Any
from urllib.parse import urlencode

from bridge.guard.refusals import EngineError, NoAnswer
from bridge.model.swarm.engine_rights import GUARD_WITHOUT_ENGINE
from bridge.model.text.json_lists import CHUNK_SIZE, parse_items
from bridge.model.text.masking import mask_engine_text

TIMEOUT = 30.0
"""Seconds. A manager without a leader answers only after 20 s."""


class GuardEngineConnection(HTTPConnection):
    """One connection, for the calls that serve one request. All raise ``EngineError``.

    Attributes:
        api_version: The engine's own, once it has answered. With an older one the engine would drop
            the newer fields of a spec.
    """

    def __init__(self, path: str) -> None:
        super().__init__("engine")
        self._path = path
        self.api_version = ""

    def connect(self) -> None:
        """Connect to the engine's socket."""
        self.sock = socket.socket(socket.AF_UNIX)
        self.sock.settimeout(TIMEOUT)
        self.sock.connect(self._path)

    def call(self, method: str, path: str, body: object = None, **query: object) -> Any:
        """Send a request, and return the answer's JSON; None if the answer is empty."""
        with self._convert_errors_to_no_answer():
            content = self._send(method, path, body, query).read()
            return json.loads(content) if content else None

    def items(self, path: str, **query: object) -> Iterator[Any]:
        """Yield the items of a list that may be long. No other call may come before its end."""
        with self._convert_errors_to_no_answer():
            answer = self._send("GET", path, None, query)
            yield from parse_items(iter(partial(answer.read, CHUNK_SIZE), b""))

    def stream(self, path: str, **query: object) -> Iterator[Any]:
        """Open a stream, and return its objects. They end with it, or after ``interrupt``."""
        with self._convert_errors_to_no_answer():
            answer = self._send("GET", path, None, query)
            self.sock.settimeout(None)
        return _parse_json_lines(answer)

    def interrupt(self) -> None:
        """End the wait of another thread for the engine."""
        if connected := self.sock:
            with suppress(OSError):
                connected.shutdown(socket.SHUT_RDWR)

    def _send(
        self, method: str, path: str, body: object, query: Mapping[str, object]
    ) -> HTTPResponse:
        if not self.api_version:
            self.request("GET", "/_ping")
            with self.getresponse() as pong:
                pong.read()
                self.api_version = pong.getheader("Api-Version", "")
        url = f"/v{self.api_version}{path}?{urlencode(query)}"
        content = None if body is None else json.dumps(body).encode()
        self.request(method, url, content, {"Content-Type": "application/json"})
        answer = self.getresponse()
        if answer.status >= HTTPStatus.MULTIPLE_CHOICES:
            message = str(json.loads(answer.read())["message"])
            raise EngineError(answer.status, mask_engine_text(message))
        return answer

    @contextmanager
    def _convert_errors_to_no_answer(self) -> Iterator[None]:
        try:
            yield
        except (OSError, HTTPException, ValueError, KeyError, TypeError) as error:
            cause = getattr(error, "strerror", None) or type(error).__name__
            message = f"{GUARD_WITHOUT_ENGINE} {self._path} ({cause})"
            raise NoAnswer(message) from None


def _parse_json_lines(answer: HTTPResponse) -> Iterator[Any]:
    with answer, suppress(OSError, HTTPException, ValueError):
        for line in answer:
            yield json.loads(line)
