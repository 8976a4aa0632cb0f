"""Connects to Vault by TCP, TLS, an outbound proxy or a Unix socket, and explains failures."""

import re
import socket
import time

import requests

from bridge.errors import VaultUnreachable
from bridge.model.configuration.settings import VaultSettings
from bridge.servers.prepared_session import PreparedSession
from bridge.servers.socket_adapter import SocketAdapter
from bridge.servers.tls import (
    TlsAdapter,
    TlsProblem,
    cause_chain,
    client_context,
    tls_failure_reason,
    tls_hint,
    tls_problem,
)
from bridge.servers.vault.login_end import LoginEnd, read_certificate_end

_UNIX = "unix://"


def base_url(settings: VaultSettings) -> str:
    """Return the base URL of requests."""
    return "http://localhost" if settings.address.startswith(_UNIX) else settings.address


def open_session(settings: VaultSettings) -> requests.Session:
    """Return a session that ignores the environment. Reads the PEM files; raises ``OSError``."""
    session = PreparedSession(base_url(settings), settings.headers)
    if settings.address.startswith(_UNIX):
        session.mount("http://", SocketAdapter.for_file(settings.address.removeprefix(_UNIX)))
        return session
    if settings.proxy:
        session.proxies = {"all": settings.proxy}
    if settings.address.lower().startswith("https:"):
        files = settings.auth.client_certificate or (settings.cert_file, settings.key_file)
        context = client_context(settings.ca_file, *files)
        adapter = TlsAdapter(context, settings.tls_server_name)
        if settings.proxy.lower().startswith("https:"):
            # The adapter keeps this manager. As for `vault`, the same CAs vouch for the proxy.
            adapter.proxy_manager_for(settings.proxy, proxy_ssl_context=context)
        session.mount("https://", adapter)
    return session


def connection_error(error: Exception, settings: VaultSettings, *, write: bool) -> VaultUnreachable:
    """Return the error for a request that got no answer."""
    hung = any(isinstance(cause, TimeoutError) for cause in cause_chain(error))
    problem, hint, setting = _diagnose(error, settings)
    if end := _expired_client_certificate(error, settings):
        problem, hint, setting = end.text(end.at), end.remedy, None
    if write and isinstance(error, requests.exceptions.ReadTimeout):
        hint = "it may still be carried out; for a slow database, raise `vault.write_timeout`"
        setting = "write_timeout"
    elif isinstance(error, requests.exceptions.ProxyError):
        problem, hint, setting = f"outbound proxy: {problem}", "see `vault.proxy`", "proxy"
    message = f"no usable answer from Vault at {settings.address} ({problem})"
    return VaultUnreachable(message, hint=hint, everywhere=True, hung=hung, setting=setting)


def _diagnose(error: Exception, settings: VaultSettings) -> tuple[str, str, str | None]:
    """Return cause, remedy and the setting in doubt; never the error's text, which quotes URLs."""
    if reason := tls_failure_reason(error):
        hint = tls_hint(reason, "vault")
        kind = tls_problem(reason)
        if kind == TlsProblem.WRONG_NAME:
            hint += ", or give that name as `vault.tls_server_name`"
        elif kind == TlsProblem.NO_TLS:
            hint = "it does not speak TLS: write `http://` in `vault.address`, or give it TLS"
        elif kind == TlsProblem.UNTRUSTED:
            reason = f"its certificate is not trusted: {reason}"
            hint = hint if settings.ca_file else "name the file of its CA as `vault.ca_file`"
        return reason, hint, _SETTING_BY_TLS_PROBLEM.get(kind)
    for cause in cause_chain(error):
        for error_type, problem, hint in _DIAGNOSES:
            if isinstance(cause, error_type):
                return problem, hint, "address"
    if tunnel := re.search(r"Tunnel connection failed: \d+", str(error)):
        return tunnel[0], "", None
    *_, root_cause = cause_chain(error)
    problem = getattr(root_cause, "strerror", None) or type(root_cause).__name__
    if isinstance(root_cause, ConnectionError) and settings.address.startswith("https:"):
        # Under TLS 1.3 a reset may overtake the alert.
        return problem, tls_hint("", "vault"), "cert_file"
    return problem, "see `vault.address`", "address"


def _expired_client_certificate(error: Exception, settings: VaultSettings) -> LoginEnd | None:
    """Return the end of the client certificate, if that explains why a connection has failed."""
    file, _ = settings.auth.client_certificate or (settings.cert_file, "")
    if reason := tls_failure_reason(error):
        may_be_refused = "alert" in reason or tls_problem(reason) is None
    else:  # under TLS 1.3 a reset may overtake the alert
        resets = ConnectionResetError | BrokenPipeError
        may_be_refused = any(isinstance(cause, resets) for cause in cause_chain(error))
    if not file or not may_be_refused:
        return None
    end = read_certificate_end(file, has_failed=True)
    return end if end and end.at <= time.time() else None


_SETTING_BY_TLS_PROBLEM = {
    TlsProblem.UNUSABLE_FILE: "cert_file",
    TlsProblem.WRONG_NAME: "tls_server_name",
    TlsProblem.UNTRUSTED: "ca_file",
    TlsProblem.NO_TLS: "address",
    None: "cert_file",
}

_DIAGNOSES = (
    (ConnectionRefusedError, "connection refused", "is Vault running there? See `vault.address`"),
    (socket.gaierror, "its name is not known", "correct `vault.address`, or check DNS"),
    (TimeoutError, "no answer in time", "is a firewall blocking it? See `vault.address`"),
)
