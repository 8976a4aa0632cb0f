"""The expiry of the bridge's own credential stays known while Vault briefly does not answer."""

from contextlib import closing, nullcontext
from typing import cast

import pytest

from bridge.config import Configuration
from bridge.errors import VaultUnreachable
from bridge.loop import controller
from bridge.loop.controller import Loop
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import (
    DockerSettings,
    HttpSettings,
    Settings,
    VaultSettings,
)
from bridge.model.cycle.plan import CycleReport
from bridge.runtime import logs
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from tests.support.builders import PATH, desired_of
from tests.support.fakes import Clock, FakeSwarm, FakeVault

END = 4e9


class _Vault(FakeVault):
    """Answers every second query for the credential's expiry, and fails the others."""

    seconds_until_renewal: float | None = None
    asked = 0

    def credential_expiry(self) -> float:
        self.asked += 1
        if self.asked % 2:
            raise VaultUnreachable("no answer")
        return END

    def renew_token_if_due(self) -> None:
        pass

    def for_thread(self, _cancellation: object) -> FakeVault:
        return self

    def close(self) -> None:
        pass


class _Swarm(FakeSwarm):
    def close(self) -> None:
        pass


def test_cached_expiry_survives_a_failed_lookup_which_is_retried(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    logs.configure()
    monkeypatch.setattr(controller, "CREDENTIAL_LOOKUP_INTERVAL", 0.0)
    monkeypatch.setattr(controller, "CREDENTIAL_LOOKUP_RETRY", 0.0)
    monkeypatch.setattr(Loop, "listening", lambda _: nullcontext())
    monkeypatch.setattr(Loop, "_pause", lambda *_: None)
    clock = Clock()
    vault = _Vault(clock)
    vault.write(PATH.path, "v")
    settings = Settings(
        vault=VaultSettings(address="http://v", auth=TokenFile("")),
        docker=DockerSettings("unix:///d"),
        http=HttpSettings(host="127.0.0.1", port=0),
        poll_at_rest=1.0,
    )
    expiries: list[float | None] = []

    def publish(report: CycleReport) -> None:
        expiries.append(report.login_expires_at)
        if vault.asked == 3:
            loop.stop()

    loop = Loop(
        Configuration(desired_of(), settings),
        vault=cast("Vault", vault),
        swarm=cast("Swarm", _Swarm(clock)),
        publish=publish,
    )
    with closing(loop):
        loop.run()
    assert expiries[-3:] == [None, END, END]
