"""A real Prometheus scrapes a real bridge: alerts fire and resolve, and no panel is empty."""

import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from typing import Self

import pytest

from tests.integration.poison import POISON
from tests.support.lab import Lab
from tests.support.leases import LeasedDatabase
from tests.support.processes import eventually
from tests.support.prometheus import Prometheus, dashboard_queries, promtool
from tests.support.scrapes import Scrapes

pytestmark = pytest.mark.delivery

Make = Callable[..., LeasedDatabase]

PATHS = ("/", "/livez", "/readyz", "/metrics", "/status.json")


@contextmanager
def _slow_clients(port: int, clients: int) -> Iterator[None]:
    """Hold connections that send nothing, and as many that request metrics and never read."""
    with ExitStack() as held:
        for request in (b"", b"GET /metrics HTTP/1.1\r\nHost: localhost\r\n\r\n") * clients:
            client = held.enter_context(socket.socket())
            client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
            client.connect(("127.0.0.1", port))
            client.sendall(request)
        yield


class _Scraping:
    """Requests every route in a loop, in a thread, as fast as the bridge answers."""

    def __init__(self, scrapes: Scrapes) -> None:
        self._scrapes = scrapes
        self._over = threading.Event()
        self._thread = threading.Thread(target=self._scrape, daemon=True)
        self.count = 0
        self.unanswered = 0

    def __enter__(self) -> Self:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._over.set()
        self._thread.join(60)

    def _scrape(self) -> None:
        while not self._over.is_set():
            for path in PATHS:
                status, _ = self._scrapes.get(path)
                self.unanswered += not status
                self.count += 1


@pytest.mark.parametrize(
    "least", [400, pytest.param(10_000, marks=pytest.mark.acceptance)], ids=["few", "many"]
)
def test_alerts_and_panels_follow_a_rotation_under_scrape_load(
    lab: Lab, leased_database: Make, prometheus_of: Callable[[int], Prometheus], least: int
) -> None:
    """A version fails and another replaces it, under constant scrapes and slow clients."""
    scrapes = Scrapes()
    lab.secret("pw", {"web": {"target": "pw"}}, max_age="90d")
    leased = leased_database(http={"listen": f":{scrapes.port}"}, rollout={"timeout": "15s"})
    lab.vault.put(f"auth/{leased.mount}/role/bridge", secret_id_ttl="720h")
    leased.renew_secret_id()
    lab.rotate("pw")
    leased.issue_first_generation()
    lab.service("web", command=POISON, secrets=[(lab.name("pw_v1"), "pw")])
    lab.service("api", secrets=[(lab.name("db_v1"), "db")])
    lab.start()
    scrapes.wait_for("/readyz", 200, '"role": "leads"')
    prometheus = prometheus_of(scrapes.port)
    lab.vault.write(lab.mount, "pw", password="poison")
    labels = {"secret": lab.name("pw"), "service": lab.name("web")}
    prometheus.wait_until_firing("VaultBridgeRollFailed", **labels)
    problems = dict(dashboard_queries())["Needs attention"]
    eventually(lambda: len(prometheus.query(problems)) == 1)
    with _slow_clients(scrapes.port, 50), _Scraping(scrapes) as scraping:
        lab.rotate("pw")
        leased.ask()
        prometheus.wait_until_resolved("VaultBridgeRollFailed")
        running = f'vault_bridge_secret_running_version{{secret="{lab.name("pw")}"}} == 3'
        eventually(lambda: bool(prometheus.query(running)))
        eventually(lambda: scraping.count >= least)
    assert scraping.unanswered == 0
    leased.settle_on(2)
    assert "<title>both valid for " in scrapes.get("/")[1]
    empty = {expression: panel for panel, expression in dashboard_queries()}
    del empty[problems]
    eventually(lambda: not prometheus.query(problems))
    eventually(lambda: _drop_answered(prometheus, empty))
    promtool("check", "metrics", given=scrapes.get("/metrics")[1])
    leased.note_canaries()
    responses = "".join(scrapes.heard)
    assert not [canary for canary in lab.canaries if canary in responses]


def _drop_answered(prometheus: Prometheus, queries: dict[str, str]) -> bool:
    """Remove the queries that return data, and return whether none is left."""
    for expression in tuple(queries):
        if prometheus.query(expression):
            del queries[expression]
    return not queries
