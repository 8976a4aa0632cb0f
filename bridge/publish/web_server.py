"""A small HTTP server in a thread of its own. Clients cannot block it, and it delays no cycle.

1. At most ``MAX_OPEN_CONNECTIONS`` connections are open. A new one replaces the oldest, so clients
   that send or read nothing do not keep others out.
2. No connection is open for longer than ``CONNECTION_TIMEOUT``, including its TLS handshake.
3. Each connection carries one request. Only ``GET`` and ``HEAD`` are answered, and no body is read.
4. Responses are built one at a time, from values that the cycles have stored.

uvicorn serves the requests; this module adds the connection limit, the timeout and TLS. Slow
clients cannot block uvicorn as they block threaded servers.
"""

import asyncio
import gzip
import socket
import ssl
from collections.abc import Callable, Mapping
from concurrent.futures import Future, InvalidStateError
from contextlib import suppress
from dataclasses import replace
from email.utils import formatdate
from typing import Any, cast

import uvicorn
from uvicorn.protocols.http.h11_impl import H11Protocol

from bridge.model.reporting.events import Event
from bridge.report.http.answers import HttpResponse
from bridge.runtime.logs import Log, describe_traceback

MAX_OPEN_CONNECTIONS = 64
"""Maximum number of open connections. A scrape holds one for a few milliseconds."""

CONNECTION_TIMEOUT = 10.0
"""Timeout of a connection in seconds, equal to Prometheus' default scrape timeout."""

MAX_HEADER_BYTES = 16 << 10
"""Maximum size of a request's line and headers, in bytes."""

BACKLOG = 128
GRACE = 1.0
"""Seconds that responses in progress get at shutdown."""

_METHODS = ("GET", "HEAD")

MIN_BYTES_TO_COMPRESS = 1400
"""Minimum size in bytes for compression; a shorter body fits into one packet anyway."""

Respond = Callable[[str, str, dict[str, str]], HttpResponse]
"""Builds the response from a path, a query and the headers, whose names are in lower case."""

TlsContextProvider = Callable[[], ssl.SSLContext]
"""Returns the TLS context for a new connection."""


class _ConnectionSlots:
    """The open connections, oldest first."""

    def __init__(self) -> None:
        self._open: dict[_Connection, asyncio.BaseTransport] = {}
        self._limit = MAX_OPEN_CONNECTIONS

    def register_and_evict_oldest_if_full(
        self, connection: _Connection, transport: asyncio.BaseTransport
    ) -> None:
        """Register a new connection, and evict the oldest one if all slots are taken."""
        self._open[connection] = transport
        while len(self._open) > self._limit:
            self.abort(next(iter(self._open)))

    def abort(self, connection: _Connection) -> None:
        """Close a connection at once, discarding unsent data."""
        if transport := self._open.pop(connection, None):
            cast("asyncio.WriteTransport", transport).abort()

    def release(self, connection: _Connection) -> None:
        """Free the slot of a closed connection."""
        self._open.pop(connection, None)

    def abort_all(self) -> None:
        """Close all connections, also those that were accepted and have yet to be registered."""
        self._limit = 0
        for connection in tuple(self._open):
            self.abort(connection)


class _Connection(H11Protocol):
    """uvicorn's connection, extended by a slot, a deadline and optional TLS."""

    slots: _ConnectionSlots
    secure: TlsContextProvider | None

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self._begun = False
        self._early_data = b""
        self._handshake: asyncio.Task[None] | None = None
        loop = asyncio.get_running_loop()
        self._deadline = loop.call_later(CONNECTION_TIMEOUT, self.slots.abort, self)
        self.slots.register_and_evict_oldest_if_full(self, transport)
        if self.secure is None:
            self._start_http_protocol(transport)
        elif not transport.is_closing():
            cast("asyncio.ReadTransport", transport).pause_reading()
            self._handshake = loop.create_task(self._start_tls(transport, self.secure))

    async def _start_tls(
        self, transport: asyncio.BaseTransport, secure: TlsContextProvider
    ) -> None:
        """Start HTTP after the handshake. A failed handshake closes the connection silently."""
        try:
            secured = await asyncio.get_running_loop().start_tls(
                cast("asyncio.WriteTransport", transport), self, secure(), server_side=True
            )
        except OSError, ssl.SSLError, asyncio.CancelledError:
            secured = None
        if secured is None or secured.is_closing():
            self.slots.abort(self)
            self._release_slot()
        else:
            self._start_http_protocol(secured)

    def _start_http_protocol(self, transport: asyncio.BaseTransport) -> None:
        self._begun = True
        super().connection_made(cast("asyncio.Transport", transport))
        if self._early_data:
            super().data_received(self._early_data)

    def data_received(self, data: bytes) -> None:
        if self._begun:
            super().data_received(data)
        else:
            self._early_data += data  # arrived together with the end of the handshake

    def connection_lost(self, exc: Exception | None) -> None:
        self._release_slot()
        if self._begun:
            super().connection_lost(exc)

    def _release_slot(self) -> None:
        self._deadline.cancel()
        self.slots.release(self)


class _Server(uvicorn.Server):
    """uvicorn's server, changed to wait for a stop event instead of polling ten times a second."""

    def __init__(self, config: uvicorn.Config, slots: _ConnectionSlots, stop: Future[None]) -> None:
        super().__init__(config)
        self._slots = slots
        self._stop = stop

    async def main_loop(self) -> None:
        await asyncio.wrap_future(self._stop)

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        self._slots.abort_all()
        # asyncio leaks a connection that it has accepted, and not yet set up, when a server closes.
        for listener in sockets or ():
            asyncio.get_running_loop().remove_reader(listener)
        await asyncio.sleep(0)
        await super().shutdown(sockets)


class WebServer:
    """Serves HTTP on one socket until it is stopped.

    Args:
        respond: Builds the responses; called in the server's thread, one request at a time.
        secure: Returns the TLS context; None for plain HTTP.
        log: A structlog logger.
    """

    def __init__(self, respond: Respond, secure: TlsContextProvider | None, log: Log) -> None:
        self._respond = respond
        self._secure = secure
        self._log = log
        self._stop = Future[None]()
        self._logged_error = ""

    def run(self, listener: socket.socket) -> None:
        """Serve on a bound socket in this thread until ``stop`` is called, then close it."""
        asyncio.run(self._run(listener))

    def stop(self) -> None:
        """Make ``run`` return. Safe in any thread, and before ``run`` has started."""
        with suppress(InvalidStateError):  # it was stopped before
            self._stop.set_result(None)

    async def _run(self, listener: socket.socket) -> None:
        slots = _ConnectionSlots()
        secure = None if self._secure is None else staticmethod(self._secure)
        connection = type("Connection", (_Connection,), {"slots": slots, "secure": secure})
        config = uvicorn.Config(
            cast("Any", self._answer),
            http=cast("Any", connection),
            ws="none",
            lifespan="off",
            interface="asgi3",
            log_config=None,
            log_level="critical",  # its tracebacks may quote a request
            access_log=False,
            proxy_headers=False,
            server_header=False,
            date_header=False,
            backlog=BACKLOG,
            h11_max_incomplete_event_size=MAX_HEADER_BYTES,
            timeout_graceful_shutdown=int(GRACE),
        )
        asyncio.get_running_loop().set_exception_handler(self._handle_loop_error)
        await _Server(config, slots, self._stop).serve(sockets=[listener])

    def _handle_loop_error(self, _loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        """Log an uncaught exception of the event loop, unless it is a network error."""
        error = context.get("exception")
        if isinstance(error, Exception) and not isinstance(error, OSError):
            self._log_error(Event.HTTP_SERVER_FAILED, error)

    def _log_error(self, event: str, error: Exception, **fields: str) -> None:
        location = describe_traceback(error)
        if location != self._logged_error:
            self._logged_error = location
            self._log.error(event, error=location, **fields)

    async def _answer(self, scope: dict[str, Any], _receive: Any, send: Any) -> None:
        """Handle one request as an ASGI application, without reading its body."""
        method = scope["method"]
        request_headers = {
            key.decode("latin-1"): value.decode("latin-1") for key, value in scope["headers"]
        }
        answer = self._route(
            method, scope["path"], scope["query_string"].decode("latin-1"), request_headers
        )
        answer = _gzip_response_if_accepted(answer, request_headers)
        headers = [
            ("content-type", answer.content_type),
            ("content-length", str(len(answer.body))),
            ("cache-control", "no-store"),
            ("x-content-type-options", "nosniff"),
            ("date", formatdate(usegmt=True)),
            ("connection", "close"),
            *answer.headers,
        ]
        encoded = [(name.encode("latin-1"), value.encode("latin-1")) for name, value in headers]
        await send({"type": "http.response.start", "status": answer.status, "headers": encoded})
        body = b"" if method == "HEAD" else answer.body
        await send({"type": "http.response.body", "body": body})

    def _route(self, method: str, path: str, query: str, headers: dict[str, str]) -> HttpResponse:
        if method not in _METHODS:
            refused = HttpResponse.of_text("only GET and HEAD are answered", 405)
            return replace(refused, headers=(("allow", ", ".join(_METHODS)),))
        if headers.get("content-length", "0") != "0" or "transfer-encoding" in headers:
            return HttpResponse.of_text("no body is read", 413)
        try:
            return self._respond(path, query, headers)
        except Exception as error:  # noqa: BLE001 - one failing page must not stop the server
            self._log_error(Event.HTTP_PAGE_FAILED, error, path=path[:80])
            return HttpResponse.of_text("this page cannot be made, the log has the place", 500)


def _gzip_response_if_accepted(answer: HttpResponse, headers: Mapping[str, str]) -> HttpResponse:
    """Compress a long response if the client accepts gzip; pages are very repetitive."""
    accepts_gzip = "gzip" in headers.get("accept-encoding", "")
    if not accepts_gzip or len(answer.body) < MIN_BYTES_TO_COMPRESS:
        return answer
    gzip_headers = (("content-encoding", "gzip"), ("vary", "accept-encoding"))
    body = gzip.compress(answer.body, compresslevel=3)
    return replace(answer, body=body, headers=(*answer.headers, *gzip_headers))
