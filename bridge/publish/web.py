"""The sink that serves HTTP. It keeps the latest cycle for all requests."""

import ipaddress
import socket
import threading
import time
from collections.abc import Mapping
from dataclasses import replace
from urllib.parse import urlsplit

from bridge.config import Configuration
from bridge.errors import BridgeError
from bridge.health.heartbeat import Heartbeat
from bridge.model.configuration.settings import HttpSettings
from bridge.model.cycle.plan import CycleReport
from bridge.model.reporting.events import Event
from bridge.report.http.answers import BridgeState, HttpResponse, RouteHandler
from bridge.runtime.logs import Log, describe_traceback
lazy from bridge.publish.http_files import AutoReloadedValue, Token, server_context
lazy from bridge.publish.routes import PUBLIC_PATHS, route_handlers
lazy from bridge.publish.web_server import BACKLOG, WebServer
lazy from bridge.report.metrics.exporter import Metrics

LISTEN_RETRY_SECONDS = 5.0
"""Seconds before retrying to listen, if the port is taken or a file is unusable."""

THREAD_EXIT_TIMEOUT = 3.0
"""Seconds to wait for the server's thread to exit."""

_BEARER = "www-authenticate", "Bearer"
_BASIC = "www-authenticate", 'Basic realm="vault-bridge", charset="UTF-8"'

_MISDIRECTED = (
    "ask by an address, by localhost or by the name in `http.listen`, or set `http.token_file`:"
    " any other name may be that of a site"
)


class HttpSink:
    """Serves the bridge's pages over HTTP if ``http`` is configured; otherwise it does nothing.

    Args:
        heartbeat: The source of the bridge's liveness.
        log: A structlog logger.
    """

    name = "http"

    def __init__(self, heartbeat: Heartbeat, log: Log) -> None:
        self._heartbeat = heartbeat
        self._log = log
        self._configuration: Configuration | None = None
        self._latest: tuple[CycleReport | None, CycleReport | None] = None, None
        """The latest cycle and the latest one as leader: one tuple, as another thread reads it."""
        self._listener: _Listener | None = None
        self._metrics: Metrics | None = None

    def configure(self, configuration: Configuration) -> None:
        """Start, restart or stop the server; one with unchanged settings keeps running."""
        self._configuration = configuration
        settings = configuration.settings.http
        if self._listener is not None and self._listener.settings == settings:
            return
        self.close()
        if settings is not None:
            self._metrics = self._metrics or Metrics()
            self._listener = _Listener(settings, self, route_handlers(self._metrics), self._log)

    def publish(self, report: CycleReport) -> None:
        """Keep a cycle for later requests. Without a server it would only waste memory."""
        if self._listener is None:
            return
        _, leader_report = self._latest
        if report.leads:
            leader_report = report
        elif not report.error:
            leader_report = None
        self._latest = report, leader_report
        if self._metrics is not None:
            self._metrics.observe(report)

    def close(self) -> None:
        """Stop listening."""
        if self._listener is not None:
            self._listener.close()
            self._listener = None

    def answer(self, page: RouteHandler, query: str = "", accept: str = "") -> HttpResponse:
        """Call a page's handler with the bridge's current state.

        Args:
            query: The request's query string, without the ``?``.
            accept: The request's ``Accept`` header.
        """
        configuration = self._configuration
        assert configuration  # noqa: S101 - only a configuration starts the server
        report, leader_report = self._latest
        vitals, age = self._heartbeat.snapshot()
        if vitals.outage:
            leader_report = None  # its states and expiries no longer hold
        bridge_state = BridgeState(
            now=time.time(),
            desired=configuration.desired,
            settings=configuration.settings,
            vitals=vitals,
            age=age,
            report=report,
            last_report=leader_report,
            refused=self._heartbeat.config_errors,
            query=query,
            accept=accept,
        )
        return page(bridge_state)


class _Listener:
    """A thread that runs the server with fixed settings, and retries if it cannot listen."""

    def __init__(
        self, settings: HttpSettings, web: HttpSink, pages: Mapping[str, RouteHandler], log: Log
    ) -> None:
        self.settings = settings
        self._web = web
        self._pages = pages
        self._log = log
        self._stopping = threading.Event()
        self._server: WebServer | None = None
        self._logged_message = ""
        self._thread = threading.Thread(target=self._run, name="http", daemon=True)
        self._thread.start()

    def close(self) -> None:
        """Stop the server and wait for the thread."""
        self._stopping.set()
        if self._server is not None:
            self._server.stop()
        self._thread.join(THREAD_EXIT_TIMEOUT)

    def _run(self) -> None:
        while not self._stopping.is_set():
            try:
                self._listen()
            except BridgeError as error:
                self._log_failure(str(error))
            except OSError as error:
                address = f"{self.settings.host}:{self.settings.port}"
                cause = error.strerror or type(error).__name__
                self._log_failure(f"cannot listen on {address} ({cause})")
            except Exception as error:  # noqa: BLE001 - rotations continue, and the loop retries
                self._log_failure(f"unexpected error: {describe_traceback(error)}")
            self._stopping.wait(LISTEN_RETRY_SECONDS)

    def _listen(self) -> None:
        """Serve until closed. Raises ``OSError`` or ``BridgeError`` if the server cannot start."""
        settings = self.settings
        tls_files = settings.cert_file, settings.key_file
        tls_context = (
            AutoReloadedValue(tls_files, lambda: server_context(*tls_files), self._log)
            if settings.cert_file
            else None
        )
        token_file = settings.token_file
        token = (
            AutoReloadedValue((token_file,), lambda: Token(token_file), self._log)
            if token_file
            else None
        )

        def respond(path: str, query: str, headers: Mapping[str, str]) -> HttpResponse:
            if token is None and not is_allowed_host(headers.get("host", ""), settings.host):
                return HttpResponse.of_text(_MISDIRECTED, 421)
            if (
                token
                and path not in PUBLIC_PATHS
                and not token().accepts(headers.get("authorization", ""))
            ):
                denied = HttpResponse.of_text("a token is needed, see `http.token_file`", 401)
                return replace(denied, headers=_challenges_for(headers))
            page = self._pages.get(path)
            if page is None:
                return HttpResponse.of_text("there is nothing here", 404)
            return self._web.answer(page, query, headers.get("accept", ""))

        family, _, _, _, address = socket.getaddrinfo(
            settings.host, settings.port, type=socket.SOCK_STREAM, flags=socket.AI_PASSIVE
        )[0]
        dual_stack = settings.host == "::" and socket.has_dualstack_ipv6()
        with socket.create_server(
            address[:2], family=family, backlog=BACKLOG, dualstack_ipv6=dual_stack
        ) as listener:
            # `close` sets its flag before it reads the server, so one of the two sees the other.
            self._server = WebServer(respond, tls_context, self._log)
            if self._stopping.is_set():
                return
            host, port = listener.getsockname()[:2]
            self._logged_message = ""
            scheme = "https" if tls_context else "http"
            url_host = f"[{host}]" if ":" in host else host
            self._log.info(Event.HTTP_LISTENING, address=f"{scheme}://{url_host}:{port}")
            self._server.run(listener)

    def _log_failure(self, message: str) -> None:
        """Log why the server cannot listen, unless the same message was logged last."""
        if message != self._logged_message:
            self._logged_message = message
            self._log.error(
                Event.HTTP_FAILED,
                message=f"{message}: see `http`; it is tried again every few seconds",
            )


def _challenges_for(headers: Mapping[str, str]) -> tuple[tuple[str, str], ...]:
    """Return one header for each scheme: Chromium reads all after a comma as part of the first."""
    if "x-requested-with" in headers and "authorization" in headers:
        # The page refreshes itself with a former token. On `Basic` the browser would open its
        # dialog, and the page would see only a request that never ends.
        return (_BEARER,)
    return _BEARER, _BASIC


_ALL_INTERFACES = frozenset(("0.0.0.0", "::"))  # noqa: S104 - compared, and not listened on


def is_allowed_host(host: str, listens_on: str) -> bool:
    """Return whether a request may use this ``Host``, on a server that requires no token.

    This guards against DNS rebinding: a foreign site can point its own name at this machine, and
    then read this server through a visitor's browser. The browser sends that site's name.

    No site is named by an IP address, ``localhost`` or the configured name, so these are accepted.
    A server that listens on all interfaces accepts any name: whoever can reach it needs no browser
    to read it.

    Args:
        host: The ``Host`` header, with the port; empty if there is none.
        listens_on: The host of ``http.listen``.
    """
    try:
        name = (urlsplit(f"//{host}").hostname or "").rstrip(".")
    except ValueError:
        return False
    if not host or listens_on in _ALL_INTERFACES or name == listens_on.lower().rstrip("."):
        return True
    try:
        ipaddress.ip_address(name)
    except ValueError:
        return name == "localhost" or name.endswith(".localhost")
    return True
