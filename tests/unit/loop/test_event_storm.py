"""An event storm does not make the loop spin: the number of cycles stays bounded."""

import threading
import time
from collections.abc import Iterator
from contextlib import closing
from typing import Any, cast

import pytest

from bridge.config import Configuration
from bridge.decide.next_cycle.cadence import EVENT_BURST_ALLOWANCE, EVENT_CYCLE_INTERVAL
from bridge.loop import controller
from bridge.loop.controller import Loop
from bridge.loop.reconcile import CycleResult
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import DockerSettings, Settings, VaultSettings
from bridge.runtime import logs
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from tests.support.builders import PATH, desired_of
from tests.support.fakes import Clock, FakeSwarm, FakeVault
from tests.support.processes import eventually


class _Vault(FakeVault):
    seconds_until_renewal: float | None = None

    def renew_token_if_due(self) -> None:
        pass

    def for_thread(self, _cancellation: object) -> FakeVault:
        return self

    def close(self) -> None:
        pass


class _Swarm(FakeSwarm):
    def close(self) -> None:
        pass


class _Events:
    """A connection that yields events without a pause for as long as it is open."""

    sent = 0

    def __init__(self, _settings: DockerSettings) -> None:
        self._open = True

    def events(self) -> Iterator[dict[str, Any]]:
        while self._open:
            _Events.sent += 1
            yield {"Type": "service", "Action": "update"}
            time.sleep(0)  # yield to the other thread

    def close(self) -> None:
        self._open = False


class _Loop(Loop):
    cycles = 0

    def step(self, *, vault: bool = False) -> CycleResult:
        self.cycles += 1
        return super().step(vault=vault)


@pytest.fixture
def storm(monkeypatch: pytest.MonkeyPatch) -> Iterator[_Loop]:
    """An idle loop in an event storm."""
    logs.configure()
    monkeypatch.setattr(controller, "Swarm", _Events)
    clock = Clock()
    vault, swarm = _Vault(clock), _Swarm(clock)
    vault.write(PATH.path, "v")
    settings = Settings(
        vault=VaultSettings(address="http://v", auth=TokenFile("")),
        docker=DockerSettings("unix:///d"),
        poll_interval=3600.0,
    )
    loop = _Loop(
        Configuration(desired_of(), settings),
        vault=cast("Vault", vault),
        swarm=cast("Swarm", swarm),
    )
    with closing(loop):
        yield loop


def test_cycles_are_spaced_in_a_storm_of_events(storm: _Loop) -> None:
    """The bound follows the elapsed time, so a slow machine only runs fewer cycles."""
    thread = threading.Thread(target=storm.run)
    begun = time.monotonic()
    thread.start()
    try:
        eventually(lambda: storm.cycles >= 12)
    finally:
        storm.stop()
        thread.join()
    passed = time.monotonic() - begun
    acted = 5  # cycles that immediately follow one that acted
    assert storm.cycles <= (passed + EVENT_BURST_ALLOWANCE) / EVENT_CYCLE_INTERVAL + 1 + acted
    assert _Events.sent > storm.cycles
