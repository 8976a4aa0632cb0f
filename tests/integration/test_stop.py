"""A bridge stops and hands over on a signal, whatever its servers do.

The timeouts are far below what the servers would take, and far above what a stop needs.
"""

import signal
import threading
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from bridge.config import load
from bridge.leader.lease import read_lease_holder
from bridge.loop.controller import Loop
from bridge.model.configuration.settings import DockerSettings
from bridge.servers.swarm import Swarm
from tests.support.lab import BridgeProcess, Lab
from tests.support.processes import eventually
from tests.support.proxy import Answer, Exchange, Hook, Phase, Proxy

pytestmark = pytest.mark.delivery

PATHS = 300


@pytest.fixture
def open_again() -> Iterator[threading.Event]:
    """An event on which hanging requests wait; it is set at teardown."""
    event = threading.Event()
    yield event
    event.set()


def _hang(fragment: str, until: threading.Event, when: Phase = Phase.BEFORE) -> Hook:
    """Return a hook that makes requests hang if their request line contains ``fragment``."""

    def hook(exchange: Exchange, phase: Phase) -> None:
        if phase == when and fragment in f"{exchange.method} {exchange.path}":
            until.wait(120)

    return hook


def _is_lease_held(lab: Lab) -> bool:
    """Return whether any bridge holds the leader's lease."""
    swarm = Swarm(DockerSettings(lab.swarm.host))
    try:
        return read_lease_holder(swarm, lab.name("bridge")) is not None
    finally:
        swarm.close()


def _assert_hands_over(lab: Lab, process: BridgeProcess, code: int = 0) -> None:
    assert process.wait(15) == code, process.log.read_text()
    assert not _is_lease_held(lab)


def _many_slow_paths(lab: Lab, until: threading.Event) -> tuple[list[Exchange], Proxy]:
    """Map more paths than can be read in a minute.

    Returns the requests to Vault, and the engine's proxy.
    """
    for number in range(PATHS):
        lab.secret(f"s{number}", {})
    vault, engine = lab.through_proxies()

    def slow(_exchange: Exchange, phase: Phase) -> None:
        if phase == Phase.BEFORE:
            until.wait(0.3)

    vault.hook = slow
    return vault.exchanges, engine


@pytest.mark.parametrize(
    ("command", "number", "code"), [("run", signal.SIGTERM, 0), ("sync", signal.SIGINT, 3)]
)
def test_stop_interrupts_a_read_of_many_paths(
    lab: Lab, open_again: threading.Event, command: str, number: int, code: int
) -> None:
    requests, _ = _many_slow_paths(lab, open_again)
    process = lab.start(command)
    eventually(lambda: len(requests) > 5)
    process.process.send_signal(number)
    _assert_hands_over(lab, process, code)
    assert len(requests) < PATHS / 2


def test_stop_interrupts_a_hanging_vault_request(lab: Lab, open_again: threading.Event) -> None:
    lab.secret("db", {})
    vault, _ = lab.through_proxies()
    vault.hook = _hang("/metadata/", open_again)
    process = lab.start()
    eventually(lambda: any("/metadata/" in e.path for e in vault.exchanges))
    before = len(vault.exchanges)
    process.process.send_signal(signal.SIGTERM)
    _assert_hands_over(lab, process)
    assert len(vault.exchanges) == before  # after a timeout it would query Vault's health


def test_stop_interrupts_a_rate_limit_wait(lab: Lab) -> None:
    """``max_rps`` is low, so that a read spends most of its time waiting."""
    lab.secret("db", {})
    vault, _ = lab.through_proxies()
    lab.settings(vault={**_vault(lab), "max_rps": 0.02})
    process = lab.start()
    eventually(lambda: bool(vault.exchanges))
    process.process.send_signal(signal.SIGTERM)
    _assert_hands_over(lab, process)


def _vault(lab: Lab) -> dict[str, object]:
    auth = {"method": "token", "token_file": str(lab.token_file)}
    return {"address": lab.vault_address, "auth": auth}


@pytest.mark.parametrize("what", ["GET", ""], ids=["looks", "everything"])
def test_stop_interrupts_a_hanging_engine_request(
    lab: Lab, open_again: threading.Event, what: str
) -> None:
    """If everything hangs, the lease cannot be released, but the bridge still exits."""
    lab.secret("db", {})
    lab.rotate("db")
    _, engine = lab.through_proxies()
    process = lab.start()
    process.wait_for("mirrored")
    path = "/services" if what else ""
    engine.hook = _hang(path, open_again)
    requests_before = len(engine.exchanges)
    lab.rotate("db")  # an idle bridge lists the services only once a minute
    eventually(lambda: any(path in e.path for e in engine.exchanges[requests_before:]))
    process.process.send_signal(signal.SIGTERM)
    assert process.wait(15) == 0
    assert _is_lease_held(lab) == (not what)


def test_a_write_in_flight_is_waited_for(lab: Lab) -> None:
    """The engine is slow to create the first Docker secret; the second is not begun."""
    for name in ("one", "two"):
        lab.secret(name, {})
        lab.rotate(name)
    _, engine = lab.through_proxies()
    stopped = threading.Event()
    engine.hook = _slow_create(stopped)
    process = lab.start()
    eventually(lambda: any("/secrets/create" in e.path for e in engine.exchanges))
    process.process.send_signal(signal.SIGTERM)
    stopped.set()
    _assert_hands_over(lab, process)
    assert len(process.lines("mirrored")) == 1


def _slow_create(stopped: threading.Event) -> Hook:
    def hook(exchange: Exchange, phase: Phase) -> None:
        if phase == Phase.BEFORE and "/secrets/create" in exchange.path:
            stopped.wait(60)
            threading.Event().wait(1)

    return hook


def test_unanswered_write_keeps_the_leaders_lease(lab: Lab, open_again: threading.Event) -> None:
    """I13: the write may still be applied, so the lease is left to expire."""
    lab.secret("db", {})
    lab.rotate("db")
    _, engine = lab.through_proxies()
    engine.hook = _hang("/secrets/create", open_again, Phase.AFTER)
    process = lab.start()
    eventually(lambda: lab.versions("db") == {1})
    process.process.send_signal(signal.SIGTERM)
    assert process.wait(20) == 0
    assert _is_lease_held(lab)


@contextmanager
def _running(loop: Loop) -> Iterator[None]:
    thread = threading.Thread(target=loop.run)
    thread.start()
    try:
        yield
    finally:
        loop.stop()
        thread.join(60)
        loop.close()


def test_read_is_cancelled_when_the_lease_is_lost(lab: Lab, open_again: threading.Event) -> None:
    """Heartbeats fail during a long read, which is abandoned and never used."""
    requests, engine = _many_slow_paths(lab, open_again)
    config = load(str(lab.write_config()), {})

    def refuse(exchange: Exchange, phase: Phase) -> None:
        if phase == Phase.BEFORE and exchange.writes and "/configs/" in exchange.path:
            raise Answer(500, b'{"message": "node lost leader status"}')

    loop = Loop(config, ttl=3.0)
    with _running(loop):
        eventually(lambda: len(requests) > 5)
        engine.hook = refuse
        eventually(lambda: "cycle_cancelled" in lab.loop_log())
        assert len(requests) < PATHS / 2
