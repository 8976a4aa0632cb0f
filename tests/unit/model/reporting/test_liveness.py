"""A bridge is unhealthy only if a restart helps, and its health message gives the reason."""

import socket
import threading
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from typing import Any

import pytest

from bridge.errors import SwarmUnreachable
from bridge.health import endpoint
from bridge.health.endpoint import query_health, query_vault_snapshot, serving_queries
from bridge.health.heartbeat import Heartbeat
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.reporting.vitals import (
    STUCK_AFTER_SECONDS,
    Health,
    HeartbeatRecord,
    health_status,
)
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import NOT_READ_YET, VaultView
from bridge.model.versions.documents import Document, Unreadable
from bridge.model.versions.source import Source
from bridge.sources.kv.source import KvPath
from tests.support.processes import eventually

AWAY = Unreadable(Reason.VAULT_UNREACHABLE, "connection refused", everywhere=True)
DENIED = Unreadable(Reason.PERMISSION_DENIED, "no right")


class _Clock:
    """A clock that the test advances."""

    def __init__(self) -> None:
        self.now = 100.0

    def __call__(self) -> float:
        return self.now


def _world(*documents: Document | Unreadable) -> World:
    paths: dict[Source, Document | Unreadable] = {
        KvPath("", "kv", f"p{i}"): document for i, document in enumerate(documents)
    }
    return World(
        VaultView(as_of=0.0, paths=paths), SwarmView(as_of=0.0, secrets=(), services=(), tasks=())
    )


def _message(heartbeat: Heartbeat) -> str:
    health = health_status(*heartbeat.snapshot())
    assert health.healthy
    return health.message


def test_health_message_names_the_leader_and_the_current_error() -> None:
    clock = _Clock()
    heartbeat = Heartbeat(clock)
    assert _message(heartbeat) == "starts: the first cycle has not ended yet"
    heartbeat.record_failure("no engine", 1.0)
    assert _message(heartbeat) == "waits: no cycle has run yet: no engine"
    heartbeat.record_cycle(5.0, "", _world(DENIED))
    clock.now += 3
    assert _message(heartbeat) == "leads; last cycle 3 s ago; Vault answers"
    heartbeat.record_cycle(5.0, "other", None)
    assert _message(heartbeat) == "stands by, the bridge on other leads; last cycle 0 s ago"
    heartbeat.record_failure("no engine", 1.0)
    assert _message(heartbeat) == "waits: no engine"


@pytest.mark.parametrize(
    ("world", "words"),
    [
        (_world(DENIED, AWAY), "Vault cannot be used: connection refused"),
        (_world(replace(AWAY, everywhere=False)), "Vault cannot be used: connection refused"),
        (_world(DENIED, replace(AWAY, everywhere=False)), "Vault answers"),
        (_world(), "Vault answers"),
        (_world(NOT_READ_YET, NOT_READ_YET), "the first look at Vault is under way"),
        (_world(NOT_READ_YET, DENIED), "Vault answers"),
        (
            _world(NOT_READ_YET, replace(AWAY, everywhere=False)),
            "cannot be used: connection refused",
        ),
    ],
)
def test_vault_outage_does_not_make_the_bridge_unhealthy(world: World, words: str) -> None:
    heartbeat = Heartbeat(_Clock())
    heartbeat.record_cycle(5.0, "", world)
    assert _message(heartbeat).endswith(words)


def test_bridge_is_stuck_without_cycles_or_server_responses() -> None:
    clock = _Clock()
    heartbeat = Heartbeat(clock)
    heartbeat.record_cycle(60.0, "", _world())
    clock.now += 60 + STUCK_AFTER_SECONDS
    assert health_status(*heartbeat.snapshot()).healthy
    clock.now += 1
    assert health_status(*heartbeat.snapshot()) == Health(
        False, "stuck: no sign of life for 241 s, and the next one was due after 60 s"
    )
    answered = clock.now
    heartbeat.track_progress(lambda: answered)  # a long cycle, in which a server has just answered
    assert health_status(*heartbeat.snapshot()).healthy
    clock.now += 60 + STUCK_AFTER_SECONDS + 1
    heartbeat.record_failure(str(SwarmUnreachable("away")), 1.0)
    assert health_status(*heartbeat.snapshot()).healthy


def test_running_bridge_answers_until_it_exits() -> None:
    vitals = HeartbeatRecord(at=0.0, pause=1.0, cycles=1, vault="")
    with serving_queries("unit-answers", lambda: health_status(vitals, 1.0)):
        for _ in range(2):
            health = query_health("unit-answers")
            assert health == Health(True, "leads; last cycle 1 s ago; Vault answers")
        with serving_queries("unit-answers", lambda: Health(False, "the second one")):
            assert query_health("unit-answers") == health  # the name belongs to the first one
    assert query_health("unit-answers") == Health(
        False, "no bridge of the instance unit-answers runs here"
    )
    with serving_queries("unit-answers", lambda: Health(True, "a new one")):
        assert query_health("unit-answers") == Health(True, "a new one")


def test_a_bridge_that_outlives_another_one_answers_in_its_place(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Otherwise a watchdog would restart the bridge that has just taken over."""
    monkeypatch.setattr(endpoint, "BIND_RETRY_SECONDS", 0.01)
    first = ExitStack()
    first.enter_context(serving_queries("unit-outlives", lambda: Health(True, "the first one")))
    with first, serving_queries("unit-outlives", lambda: Health(True, "the second one")):
        assert query_health("unit-outlives") == Health(True, "the first one")
        first.close()
        eventually(lambda: query_health("unit-outlives") == Health(True, "the second one"))


def test_snapshot_request_does_not_block_a_health_check() -> None:
    queried, released = threading.Event(), threading.Event()

    def send_snapshot(again: Sequence[str]) -> dict[str, Any]:
        queried.set()
        released.wait()
        return {"again": list(again)}

    assert query_vault_snapshot("unit-tells") is None
    with (
        serving_queries("unit-tells", lambda: Health(True, "fine"), send_snapshot),
        ThreadPoolExecutor() as executor,
    ):
        snapshot = executor.submit(query_vault_snapshot, "unit-tells", ["one", "two"])
        queried.wait()
        assert query_health("unit-tells") == Health(True, "fine")
        released.set()
        assert snapshot.result() == {"again": ["one", "two"]}
    with serving_queries("unit-tells", lambda: Health(True, "fine")):
        assert query_vault_snapshot("unit-tells") is None


def test_malformed_request_gets_no_response() -> None:
    with serving_queries("unit-odd", lambda: Health(True, "fine")):
        for question in (b"health\n", b"[]\n", b"\xff\n"):
            with closing(socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)) as stranger:
                stranger.connect("\0vault-bridge-unit-odd")
                stranger.sendall(question)
                assert stranger.recv(1) == b""
        assert query_health("unit-odd") == Health(True, "fine")


def test_hung_bridge_is_reported_unhealthy() -> None:
    released = threading.Event()

    def hang() -> Health:
        released.wait()
        return Health(True, "too late")

    with serving_queries("unit-hangs", hang):
        health = query_health("unit-hangs", 0.1)
        released.set()
    assert not health.healthy
    assert "gives no answer within 0.1 s" in health.message


def test_peer_of_another_user_is_neither_trusted_nor_answered(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """Another user may have taken the socket's name; the kernel identifies the peer."""
    with serving_queries("unit-user", lambda: Health(True, "fine")):
        monkeypatch.setattr(endpoint, "_is_same_user_or_root", lambda _: False)
        assert "another user answers" in query_health("unit-user").message
        assert query_vault_snapshot("unit-user") is None
        with closing(socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)) as stranger:
            stranger.connect("\0vault-bridge-unit-user")
            with suppress(ConnectionError):
                assert stranger.recv(1) == b""
