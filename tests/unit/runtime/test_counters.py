"""Each request to a server is counted once, by its outcome."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest

from bridge.errors import BridgeError
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import DockerSettings, VaultSettings
from bridge.runtime.counters import ENGINE, VAULT, Counters, RequestOutcome
from bridge.servers.swarm import Swarm
from bridge.servers.vault.http import Http, HttpError, RateLimit
from tests.support.fakes import FakeEngine


def _counted(
    counters: Counters[RequestOutcome], act: Callable[[], object]
) -> Mapping[RequestOutcome, int]:
    """Return the non-zero counts that an action adds."""
    before = counters.counts()
    with suppress(BridgeError, HttpError):
        act()
    return {e: n - before[e] for e, n in counters.counts().items() if n != before[e]}


class _Vault(BaseHTTPRequestHandler):
    """Answers with the status that is in the path."""

    def do_GET(self) -> None:
        self.send_response(int(self.path.rpartition("/")[2]))
        self.send_header("Content-Length", "2")
        self.end_headers()
        self.wfile.write(b"{}")

    def log_message(self, *_: object) -> None:
        pass


@pytest.fixture
def vault() -> Iterator[Http]:
    server = ThreadingHTTPServer(("127.0.0.1", 0), _Vault)
    Thread(target=server.serve_forever, daemon=True).start()
    address = f"http://127.0.0.1:{server.server_address[1]}"
    settings = VaultSettings(address=address, auth=TokenFile("t"))
    client = Http(settings, RateLimit(1000.0, lambda: 0.0))
    yield client
    client.close()
    server.shutdown()
    server.server_close()


@pytest.mark.parametrize(
    ("status", "ending"),
    [
        ("200", RequestOutcome.DONE),
        ("403", RequestOutcome.REFUSED),
        ("404", RequestOutcome.REFUSED),
        ("429", RequestOutcome.UNAVAILABLE),
        ("503", RequestOutcome.UNAVAILABLE),
    ],
)
def test_vault_request_is_counted_by_status(
    vault: Http, status: str, ending: RequestOutcome
) -> None:
    assert _counted(VAULT, lambda: vault.get(status, "t")) == {ending: 1}


def test_unreachable_vault_is_counted_as_no_answer() -> None:
    away = VaultSettings(address="http://127.0.0.1:1", auth=TokenFile("t"))
    gone = Http(away, RateLimit(1000.0, lambda: 0.0))
    assert _counted(VAULT, lambda: gone.get("200", "t")) == {RequestOutcome.NO_ANSWER: 1}


def test_engine_requests_are_counted(tmp_path: Path) -> None:
    """The first request asks for the API version, so it is the one that fails in an outage."""
    engine = FakeEngine(tmp_path)
    with closing(Swarm(DockerSettings(engine.address))) as swarm:
        assert _counted(ENGINE, swarm.info) == {RequestOutcome.DONE: 2}
        assert _counted(ENGINE, swarm.info) == {RequestOutcome.DONE: 1}
    engine.close()
    with closing(Swarm(DockerSettings(engine.address))) as swarm:
        assert _counted(ENGINE, swarm.info) == {RequestOutcome.NO_ANSWER: 1}
