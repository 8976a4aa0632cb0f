"""The HTTP server answers despite slow clients, and shows nothing without the token."""

import base64
import gzip
import json
import socket
import ssl
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from bridge.check.outputs import check_http
from bridge.model.configuration.settings import HttpSettings
from bridge.model.cycle.plan import CycleReport
from bridge.model.reporting.findings import Level
from bridge.publish import routes, web, web_server
from bridge.publish.web import is_allowed_host
from bridge.publish.web_server import MAX_OPEN_CONNECTIONS
from bridge.report.http.answers import BridgeState, HttpResponse
from tests.support.certificates import Authority
from tests.support.processes import eventually, free_port
from tests.support.shown import TOKEN, ListeningHttpSink

LARGE = b"x" * (8 << 20)
"""More than the buffers of both sides hold."""


LARGE_REQUEST = b"GET /large HTTP/1.1\r\nHost: localhost\r\n\r\n"
HALF_REQUEST = b"GET /livez HTTP/1.1\r\nHost:"


@pytest.mark.parametrize(
    ("host", "listens_on", "ours"),
    [
        ("localhost:9180", "127.0.0.1", True),
        ("bridge.localhost", "127.0.0.1", True),
        ("127.0.0.1:9180", "127.0.0.1", True),
        ("[::1]:9180", "::1", True),
        ("10.0.0.5", "127.0.0.1", True),
        ("", "127.0.0.1", True),
        ("Manager-1.example.net.:9180", "manager-1.example.net", True),
        ("manager-1.example.net", "0.0.0.0", True),
        ("evil.example:9180", "127.0.0.1", False),
        ("localhost.evil.example", "127.0.0.1", False),
        ("127.0.0.1.evil.example", "127.0.0.1", False),
        ("evil.example", "manager-1.example.net", False),
        ("[::1", "127.0.0.1", False),
    ],
)
def test_host_name_that_a_foreign_site_could_own_is_rejected(
    host: str, listens_on: str, *, ours: bool
) -> None:
    assert is_allowed_host(host, listens_on) == ours


def _received(client: socket.socket) -> bytes:
    parts = []
    with suppress(ConnectionResetError):
        while part := client.recv(1 << 20):
            parts.append(part)
    return b"".join(parts)


class _Tls:
    """A certificate, which can be renewed by another authority."""

    def __init__(self, folder: Path) -> None:
        self.certificate, self.key = folder / "tls.pem", folder / "tls.key"
        self.keys = {"cert_file": str(self.certificate), "key_file": str(self.key)}
        self._folder = folder

    def renew(self, name: str) -> ssl.SSLContext:
        """Install a new key pair, and return a client context that trusts only that one."""
        authority = Authority(self._folder / name)
        for file, new in zip((self.certificate, self.key), authority.issue(name), strict=True):
            file.write_bytes(new.read_bytes())
        context = ssl.create_default_context(cafile=str(authority.file))
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # the CA has no keyUsage, on purpose
        return context


@pytest.fixture
def tls(tmp_path: Path) -> _Tls:
    return _Tls(tmp_path)


@pytest.fixture
def shown(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[ListeningHttpSink]:
    def large(_: BridgeState) -> HttpResponse:
        return HttpResponse(200, "text/plain", LARGE)

    def broken(_: BridgeState) -> HttpResponse:
        raise ValueError(TOKEN)

    def query(bridge_state: BridgeState) -> HttpResponse:
        return HttpResponse.of_text(bridge_state.query)

    real_pages = routes.route_handlers
    test_pages = {"/large": large, "/broken": broken, "/query": query}
    monkeypatch.setattr(
        web, "route_handlers", lambda metrics: {**real_pages(metrics), **test_pages}
    )
    monkeypatch.setattr(web, "LISTEN_RETRY_SECONDS", 0.05)
    server = ListeningHttpSink(tmp_path)
    yield server
    server.sink.close()
    assert TOKEN not in str(server.log.lines)


def test_only_get_and_head_on_known_paths_are_answered(shown: ListeningHttpSink) -> None:
    shown.configure()
    status, headers, body = shown.get("/livez")
    assert (status, body) == (200, b"starts: the first cycle has not ended yet\n")
    assert headers["connection"] == "close"
    assert headers["cache-control"] == "no-store"
    assert "server" not in headers
    status, head, body = shown.get("/livez", "HEAD")
    assert (status, head, body) == (200, {**headers, "date": head["date"]}, b"")
    assert shown.get("/livez?x=1")[0] == 200
    assert shown.get("/etc/passwd")[0] == 404
    assert shown.get("/livez", "POST", b"{}")[0] == 405
    assert shown.get("/livez", "GET", b"a body")[0] == 413
    status, _, body = shown.get("/broken")
    assert status == 500
    assert TOKEN.encode() not in body
    shown.get("/broken")
    assert len(shown.log.of("http_page_failed")) == 1


def test_readyz_follows_cycles_and_configuration(shown: ListeningHttpSink) -> None:
    shown.configure()
    status, _, body = shown.get("/readyz")
    assert status == 503
    assert json.loads(body)["reasons"] == ["no cycle has ended yet"]
    stands_by = CycleReport(at=time.time(), took=0.1, leader="other-host")
    shown.sink.publish(stands_by)
    status, _, body = shown.get("/readyz")
    assert (status, json.loads(body)["role"]) == (200, "stands by")
    status, _, body = shown.get("/status.json")
    assert status == 503
    assert "other-host" in json.loads(body)["message"]
    shown.heartbeat.config_errors = ("bridge.yaml:3: secrets: it is not taken",)
    status, _, body = shown.get("/readyz")
    assert status == 503
    assert "it is not taken" in json.loads(body)["reasons"][0]
    shown.heartbeat.config_errors = ()
    shown.sink.publish(replace(stands_by, error="no usable answer from the engine"))
    assert json.loads(shown.get("/readyz")[2])["reasons"] == ["no usable answer from the engine"]


def test_status_page_is_served_compressed_with_its_security_policy(
    shown: ListeningHttpSink,
) -> None:
    shown.configure()
    shown.sink.publish(CycleReport(at=time.time(), took=0.1, leader="other-host"))
    shown.heartbeat.record_cycle(1.0, "other-host", None)
    status, headers, plain = shown.get("/?q=a&state=needs")
    assert status == 200
    assert b"the one on other-host leads" in plain
    assert headers["content-type"] == "text/html; charset=utf-8"
    assert headers["content-security-policy"].startswith("default-src 'none'; ")
    assert "content-encoding" not in headers
    accept_gzip: dict[str, Any] = {"accept-encoding": "br, gzip"}
    _, headers, compressed = shown.get("/", **accept_gzip)
    assert headers["content-encoding"] == "gzip"
    assert len(compressed) < len(plain) / 2
    assert b"the one on other-host leads" in gzip.decompress(compressed)
    scrape: dict[str, Any] = {"accept": "application/openmetrics-text;version=1.0.0"}
    _, headers, compressed = shown.get("/metrics", **scrape, **accept_gzip)
    assert headers["content-type"].startswith("application/openmetrics-text")
    assert gzip.decompress(compressed).endswith(b"# EOF\n")
    assert shown.get("/query?q=a+b")[2] == b"q=a+b\n"
    assert "content-encoding" not in shown.get("/query?q", **accept_gzip)[1]


def test_slow_clients_keep_nobody_out(shown: ListeningHttpSink) -> None:
    """More clients than slots: some send nothing, some half a request, and some read nothing."""
    shown.configure()
    with ExitStack() as clients:
        for _ in range(MAX_OPEN_CONNECTIONS // 2):
            for request in (
                b"",
                b"GET /livez HTTP/1.1\r\nHost:",
                b"GET /large HTTP/1.1\r\nHost: localhost\r\n\r\n",
            ):
                clients.enter_context(shown.client(request))
            assert shown.get("/livez")[0] == 200
        assert len(shown.get("/large")[2]) == len(LARGE)
        # some are just being closed
        eventually(lambda: 0 < shown.open_connections() <= MAX_OPEN_CONNECTIONS)


def test_slow_clients_of_tls_keep_nobody_out(shown: ListeningHttpSink, tls: _Tls) -> None:
    trusting = tls.renew("first")
    shown.configure(**tls.keys)
    with ExitStack() as clients:
        for _ in range(MAX_OPEN_CONNECTIONS):
            clients.enter_context(shown.client(b""))
            clients.enter_context(shown.client(b"\x16\x03\x01"))
        clients.enter_context(shown.client(b"GET / HTTP/1.1\r\n\r\n"))
        assert shown.get("/livez", tls=trusting)[0] == 200
        # some are just being closed
        eventually(lambda: 0 < shown.open_connections() <= MAX_OPEN_CONNECTIONS)


def test_no_connection_is_open_for_ever(
    shown: ListeningHttpSink, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(web_server, "CONNECTION_TIMEOUT", 0.1)
    shown.configure()
    with shown.client() as idle, shown.client(LARGE_REQUEST) as deaf:
        assert idle.recv(1) == b""
        assert len(_received(deaf)) < len(LARGE)


def test_a_renewed_certificate_is_used_and_a_bad_one_never(
    shown: ListeningHttpSink, tls: _Tls
) -> None:
    first = tls.renew("first")
    shown.configure(**tls.keys)
    assert shown.get("/livez", tls=first)[0] == 200
    key = tls.key.read_bytes()
    tls.key.write_text("-----BEGIN PRIVATE KEY-----\n")
    assert shown.get("/livez", tls=first)[0] == 200
    assert len(shown.log.of("http_file_rejected")) == 1
    tls.key.write_bytes(key)
    second = tls.renew("second")
    assert shown.get("/livez", tls=second)[0] == 200
    with pytest.raises(ssl.SSLCertVerificationError):
        shown.get("/livez", tls=first)


def test_dns_rebinding_is_refused(shown: ListeningHttpSink) -> None:
    shown.configure()
    status, _, body = shown.get("/livez", Host="evil.example")
    assert (status, b"http.token_file" in body) == (421, True)
    assert shown.get("/livez", Host="localhost")[0] == 200


def test_nothing_is_shown_without_the_token(shown: ListeningHttpSink) -> None:
    file = shown.folder / "token"
    file.write_text(f"{TOKEN}\n")
    shown.configure(token_file=str(file))
    status, headers, body = shown.get("/livez", Host="bridge.example.net")
    assert (status, "cycle" in body.decode()) == (401, False)
    assert headers["www-authenticate"] == 'Basic realm="vault-bridge", charset="UTF-8"'  # the last
    for wrong in ("Bearer", "Bearer x", f"Bearer {TOKEN}x", f"Digest {TOKEN}", "Basic ?", TOKEN):
        assert shown.get("/livez", Authorization=wrong)[0] == 401
    assert shown.get("/unknown", Authorization="Bearer x")[0] == 401
    assert shown.get("/livez", Authorization=f"Bearer {TOKEN}")[0] == 200
    basic = base64.b64encode(f"anybody:{TOKEN}".encode()).decode()
    assert shown.get("/livez", Authorization=f"Basic {basic}")[0] == 200
    file.write_text("another")
    assert shown.get("/livez", Authorization=f"Bearer {TOKEN}")[0] == 401
    assert shown.get("/livez", Authorization="Bearer another")[0] == 200


def test_check_names_a_file_that_cannot_be_used(tmp_path: Path, tls: _Tls) -> None:
    trusted = HttpSettings(host="0.0.0.0", port=1)
    tls.renew("first")
    token = tmp_path / "token"
    token.write_text(TOKEN)
    certificate, key = tls.keys["cert_file"], tls.keys["key_file"]
    valid = replace(trusted, cert_file=certificate, key_file=key, token_file=str(token))
    (finding,) = check_http(valid)
    assert finding.level == Level.OK
    assert finding.message == "answers for other machines too, with TLS; a token is needed"
    for broken in (
        replace(valid, token_file=f"{tmp_path}/none"),
        replace(valid, key_file=str(token)),
        replace(valid, cert_file=f"{tmp_path}/none"),
    ):
        (finding,) = check_http(broken)
        assert finding.level == Level.ERROR
        assert str(tmp_path) in finding.message
        assert TOKEN not in finding.message


@contextmanager
def _port_in_use(port: int) -> Iterator[None]:
    with socket.create_server(("127.0.0.1", port)):
        yield


def test_server_retries_until_the_port_is_free(shown: ListeningHttpSink) -> None:
    with _port_in_use(shown.port):
        shown.sink.configure(shown.configuration(listen=f":{shown.port}"))
        eventually(lambda: bool(shown.log.of("http_failed")))
    shown.wait()
    assert shown.get("/livez")[0] == 200
    (line,) = shown.log.of("http_failed")
    assert "Address already in use" in line["message"]


def test_server_retries_until_the_token_file_exists(shown: ListeningHttpSink) -> None:
    file = shown.folder / "not-yet"
    shown.sink.configure(shown.configuration(listen=f":{shown.port}", token_file=str(file)))
    eventually(lambda: bool(shown.log.of("http_failed")))
    file.write_text(TOKEN)
    shown.wait()
    assert shown.get("/livez", Authorization=f"Bearer {TOKEN}")[0] == 200


def test_server_restarts_only_when_its_settings_change(shown: ListeningHttpSink) -> None:
    shown.configure()
    former = shown.port
    shown.configure()
    assert len(shown.log.of("http_listening")) == 1  # the same server keeps running
    shown.port = free_port()
    shown.sink.configure(shown.configuration(listen=f":{shown.port}"))
    shown.wait(2)
    assert shown.get("/livez")[0] == 200
    with _port_in_use(former):
        pass
    configuration = shown.configuration(listen=":1")
    settings = replace(configuration.settings, http=None)
    shown.sink.configure(replace(configuration, settings=settings))
    with _port_in_use(shown.port):
        pass


def test_server_listens_on_ipv6_and_wildcard_addresses(shown: ListeningHttpSink) -> None:
    shown.sink.configure(shown.configuration(listen=f"[::1]:{shown.port}"))
    shown.wait()
    (line,) = shown.log.of("http_listening")
    assert line["address"] == f"http://[::1]:{shown.port}"
    for times, everywhere in enumerate(("0.0.0.0", "[::]"), 2):
        shown.sink.configure(shown.configuration(listen=f"{everywhere}:{shown.port}"))
        shown.wait(times)
        assert shown.get("/livez")[0] == 200
