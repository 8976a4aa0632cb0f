"""Serves the guard's socket with uvicorn; calls of the engine run in threads."""

import asyncio
import json
import os
import re
import secrets
import socket
import threading
import time
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http import HTTPStatus
from math import inf
from pathlib import Path
from typing import Any

import uvicorn

from bridge import __version__
from bridge.guard.calls import handle_request
from bridge.guard.engine import GuardEngineConnection
from bridge.guard.quota import TreeQuota
from bridge.guard.refusals import EngineError, GuardRefusal, GuardRule, NoAnswer
from bridge.guard.rules import GuardRules
from bridge.guard.write_log import AllowedWrite, WriteLog, WriteVerb
from bridge.model.reporting.events import Event
from bridge.model.stored.state_size import shortened
from bridge.model.swarm.engine_rights import (
    GUARD_ENGINE_HINT,
    GUARD_REFUSAL_PREFIX,
    GUARD_VERSION_KEY,
    VERSION,
)
from bridge.model.text.json_lists import EncodedList
from bridge.runtime.logs import describe_traceback, logger

MAX_BODY = 4 * 1024 * 1024
"""Bytes. A full state config has 1.5 MB of labels, which grow when they are escaped."""

MAX_CONNECTIONS = 48

_EARLIER_CLIENTS = (b"docker-sdk-python/", b"python-requests/")
"""How the User-Agent of a bridge up to release 0.12.0 begins."""

_MAX_QUOTED = 300
"""Characters of a refusal's message and path, which the client partly chooses."""

_GRACE = 3
"""Seconds for the requests in flight at a stop."""

_OUTAGE_REPEAT = 60
"""Seconds between two log lines about an engine that does not answer."""

Message = dict[str, Any]
Receive = Callable[[], Awaitable[Message]]
Send = Callable[[Message], Awaitable[None]]


class Guard:
    """Answers on a Unix socket, in a thread of its own. Raises ``OSError`` if it cannot listen.

    Attributes:
        rules: The rules for the next request; a reload replaces them.
    """

    def __init__(self, rules: GuardRules, listen: Path, engine: str) -> None:
        self.rules = rules
        self.write_log = WriteLog()
        self._quota = TreeQuota()
        self._engine = engine
        self._listen = listen
        self._threads = ThreadPoolExecutor(MAX_CONNECTIONS)
        self._outage_logged_at = -inf
        self._start()

    def _start(self) -> None:
        listener, self._inode = _open_listening_socket(self._listen)
        config = uvicorn.Config(
            self._serve,
            http="h11",
            loop="asyncio",
            ws="none",
            lifespan="off",
            interface="asgi3",
            log_config=None,
            log_level="critical",  # its tracebacks may quote a request
            access_log=False,
            proxy_headers=False,
            server_header=False,
            limit_concurrency=MAX_CONNECTIONS,
            timeout_graceful_shutdown=_GRACE,
        )
        self._server = uvicorn.Server(config)
        self.thread = threading.Thread(target=self._server.run, args=([listener],), daemon=True)
        self.thread.start()

    def is_replaced_by_another_guard(self) -> bool:
        """Return whether another guard answers in this one's place."""
        return not self._still_owns_socket_file() and not _has_no_listener(self._listen)

    def has_lost_socket(self) -> bool:
        """Return whether nobody answers: a successor has ended, or the file was removed."""
        return not self._still_owns_socket_file() and _has_no_listener(self._listen)

    def _still_owns_socket_file(self) -> bool:
        with suppress(OSError):
            return self._listen.stat().st_ino == self._inode
        return False

    def take_socket_back(self) -> None:
        """Listen again. Raises ``OSError`` if that is not possible."""
        former = self._server
        self._start()
        former.should_exit = True

    def check_engine(self) -> None:
        """Log it if the engine does not answer, without waiting for a bridge's request."""
        self._threads.submit(self._request_engine_version)

    def _request_engine_version(self) -> None:
        with closing(GuardEngineConnection(self._engine)) as engine:
            self._answer_request(engine, VERSION.method, VERSION.path, b"")

    def stop(self) -> None:
        """Finish the requests in flight. The socket's file stays: it may be a successor's."""
        self._server.should_exit = True
        self.thread.join()
        self.write_log.flush()

    async def _serve(self, scope: Message, receive: Receive, send: Send) -> None:
        query = scope["query_string"]
        target = (scope["raw_path"] + b"?" * bool(query) + query).decode("latin-1")
        content = await _body(receive)
        if content is None:
            return
        loop = asyncio.get_running_loop()
        with closing(GuardEngineConnection(self._engine)) as engine:
            client = dict(scope["headers"]).get(b"user-agent", b"")
            request = engine, scope["method"], target, content, client
            status, result = await loop.run_in_executor(
                self._threads, self._answer_request, *request
            )
            headers = {
                "Content-Type": "application/json",
                "Api-Version": engine.api_version,
                GUARD_VERSION_KEY: __version__,
                "Connection": "close",  # so that the next request finds a successor
            }
            encoded = [(key.encode(), value.encode()) for key, value in headers.items() if value]
            await send({"type": "http.response.start", "status": status, "headers": encoded})
            if isinstance(result, Iterator):
                await self._stream(result, engine, receive, send)
                result = [b""]
            for number, chunk in enumerate(result, start=1):
                is_last = number == len(result)
                await send({"type": "http.response.body", "body": chunk, "more_body": not is_last})

    def _answer_request(
        self,
        engine: GuardEngineConnection,
        method: str,
        target: str,
        content: bytes,
        client: bytes = b"",
    ) -> tuple[int, list[bytes] | Iterator[Any]]:
        status: int
        path = shortened(target.partition("?")[0], _MAX_QUOTED)
        writes: list[AllowedWrite] = []

        def record(write: AllowedWrite) -> None:
            writes.append(write)
            self.write_log.record(write, path)

        try:
            if len(content) > MAX_BODY:
                raise GuardRefusal(GuardRule.BODY, f"the body has over {MAX_BODY} bytes")  # noqa: TRY301
            _show_no_specs_to_earlier_releases(client, path)
            result = handle_request(
                self.rules, engine, method, target, content, record=record, quota=self._quota
            )
        except GuardRefusal as refusal:
            status, message = HTTPStatus.FORBIDDEN, shortened(str(refusal), _MAX_QUOTED)
            logger().warning(Event.GUARD_REFUSED, rule=refusal.rule, path=path, message=message)
            message = f"{GUARD_REFUSAL_PREFIX} `{refusal.rule}` refuses it: {message}"
        except EngineError as error:
            status, message = error.status, str(error)
            self._log_engine_error(error, path, writes)
        except Exception as error:  # noqa: BLE001 - one request must not end the others
            logger().error(Event.UNEXPECTED_ERROR, error=describe_traceback(error))
            status, message = HTTPStatus.INTERNAL_SERVER_ERROR, "the guard failed; see its log"
        else:
            if isinstance(result, Iterator):
                return HTTPStatus.OK, result
            if isinstance(result, EncodedList):
                return HTTPStatus.OK, result.chunks
            return HTTPStatus.OK, [_encode_json_line(result)]
        return status, [_encode_json_line({"message": message})]

    def _log_engine_error(self, error: EngineError, path: str, writes: list[AllowedWrite]) -> None:
        for write in writes:
            if write.write != WriteVerb.COMPARE:  # the engine gives its result as an error
                # Without the engine's message, in which a plugin may repeat the body.
                fields = {"path": path, "object": write.object, "status": int(error.status)}
                logger().info(Event.GUARD_WRITE_FAILED, **fields)
        now = time.monotonic()
        if isinstance(error, NoAnswer) and now >= self._outage_logged_at + _OUTAGE_REPEAT:
            self._outage_logged_at = now
            logger().warning(Event.SWARM_UNREACHABLE, message=f"{error}: {GUARD_ENGINE_HINT}")

    async def _stream(
        self, objects: Iterator[Any], engine: GuardEngineConnection, receive: Receive, send: Send
    ) -> None:
        """Pass objects on until the engine or the client hangs up, or the guard stops."""
        loop = asyncio.get_running_loop()
        hangup = asyncio.ensure_future(receive())
        try:
            while True:
                reading = loop.run_in_executor(self._threads, next, objects, None)
                while not reading.done():
                    if hangup.done() or self._server.should_exit:
                        engine.interrupt()
                    await asyncio.wait([reading], timeout=0.5)
                if (each := reading.result()) is None:
                    return
                await send(
                    {
                        "type": "http.response.body",
                        "body": _encode_json_line(each),
                        "more_body": True,
                    }
                )
        finally:
            hangup.cancel()
            engine.interrupt()


def _show_no_specs_to_earlier_releases(client: bytes, path: str) -> None:
    """Raise ``EngineError`` if a bridge up to release 0.12.0 asks for services or tasks.

    It leads for a while during an upgrade. It would miss its digests of variables, and call a value
    unused that a variable still has. It may still hand over the leadership. Later releases check
    the guard's release themselves.
    """
    if client.startswith(_EARLIER_CLIENTS) and re.search("/services|/tasks", path):
        message = f"the guard is of release {__version__}: upgrade the bridge too"
        raise EngineError(HTTPStatus.SERVICE_UNAVAILABLE, message)


async def _body(receive: Receive) -> bytes | None:
    """Read a body up to just beyond the limit; None if the client hangs up before its end."""
    content = bytearray()
    while True:
        message = await receive()
        if message["type"] != "http.request":
            return None
        if len(content) <= MAX_BODY:
            content += message["body"]
        if not message["more_body"]:
            return bytes(content)


def _encode_json_line(value: object) -> bytes:
    return json.dumps(value, separators=(",", ":")).encode() + b"\n"


def _open_listening_socket(path: Path) -> tuple[socket.socket, int]:
    """Return a socket that listens at a path, and the inode of its file. Raises ``OSError``.

    It listens under another name first, so that a predecessor answers until this guard does.
    """
    if path.exists() and not path.is_socket():
        raise FileExistsError(0, "a file that is no socket is there")
    temporary = path.with_name(f".{secrets.token_hex(4)}")
    listener = socket.socket(socket.AF_UNIX)
    former_mask = os.umask(0o117)  # for the guard's user and group
    try:
        listener.bind(str(temporary))
    finally:
        os.umask(former_mask)
    listener.listen()
    inode = temporary.stat().st_ino  # a successor may take the path at once
    temporary.replace(path)
    return listener, inode


def _has_no_listener(path: Path) -> bool:
    """Return whether no process listens at a path."""
    with socket.socket(socket.AF_UNIX) as probe:
        probe.setblocking(False)
        try:
            probe.connect(str(path))
        except ConnectionRefusedError, FileNotFoundError:
            return True
        except OSError:
            return False  # its queue is full, or it is another user's
    return False
