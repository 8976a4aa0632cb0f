"""A standby checks that it can log in, and reports itself unfit if a restart would help."""

import threading
from collections.abc import Callable
from typing import Any, cast

import pytest

from bridge.errors import LoginRefused, SwarmUnreachable, VaultUnreachable
from bridge.leader.standby import StandBy
from bridge.model.reporting.vitals import HeartbeatRecord, health_status
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from tests.support.processes import eventually

Json = dict[str, Any]
REFUSED = LoginRefused("Vault refused the AppRole login")


class _Vault:
    """A Vault that gives the listed answers to logins, and repeats the last one."""

    def __init__(self, *answers: Exception | None) -> None:
        self._answers = list(answers)
        self.asked = 0
        self.has_fresh_token = False

    def ensure_fresh_token(self) -> None:
        self.asked += 1
        answer = self._answers.pop(0) if len(self._answers) > 1 else self._answers[0]
        if answer:
            raise answer


class _Swarm:
    """A swarm with one service and its task."""

    def __init__(self, state: str | None, container: str = "c1") -> None:
        self._status: Json | None = {"State": state} if state else None
        self._container = container

    def tasks(self) -> list[Json]:
        status = {"State": "running", "ContainerStatus": {"ContainerID": self._container}}
        return [{"Status": {"State": "new"}}, {"Status": status, "ServiceID": "s1"}]

    def service(self, service_id: str) -> Json:
        assert service_id == "s1"
        return {"UpdateStatus": self._status} if self._status else {}


class _Unreachable(_Swarm):
    def tasks(self) -> list[Json]:
        raise SwarmUnreachable("no answer")


def _stand_by(vault: _Vault, swarm: _Swarm, container: str = "c1") -> StandBy:
    return StandBy(cast("Vault", vault), cast("Swarm", swarm), container)


def _unfit_reason(stand_by: StandBy, vault: _Vault, times: int = 1) -> str:
    """Poll until Vault has seen ``times`` logins and one more; return the last result."""

    def poll_until(logins: int) -> str:
        while True:
            reason = stand_by.keep_ready()
            if vault.asked >= logins:
                return reason

    poll_until(times)
    return poll_until(times + 1)


def test_a_refused_bridge_is_unfit_while_its_service_is_being_updated() -> None:
    vault = _Vault(REFUSED)
    unfit = _unfit_reason(_stand_by(vault, _Swarm("updating")), vault)
    assert "Vault refused the AppRole login" in unfit
    health = health_status(HeartbeatRecord(at=0.0, cycles=1, leader="other", unfit=unfit), 1.0)
    assert not health.healthy
    assert health.message.startswith("unfit: it was started with a credential")


@pytest.mark.parametrize(
    ("swarm", "container"),
    [
        (_Swarm(None), "c1"),
        (_Swarm("completed"), "c1"),
        (_Swarm("rollback_started"), "c1"),
        (_Swarm("updating", container="c2"), "c1"),
        (_Swarm("updating"), ""),
        (_Unreachable("updating"), "c1"),
    ],
)
def test_refused_bridge_waits_outside_an_update_of_its_service(
    swarm: _Swarm, container: str
) -> None:
    vault = _Vault(REFUSED)
    assert _unfit_reason(_stand_by(vault, swarm, container), vault) == ""


@pytest.mark.parametrize("answer", [None, VaultUnreachable("no answer"), RuntimeError("odd")])
def test_unreachable_vault_does_not_make_the_bridge_unfit(answer: Exception | None) -> None:
    vault = _Vault(answer)
    assert _unfit_reason(_stand_by(vault, _Swarm("updating")), vault) == ""


def test_a_fresh_credential_makes_it_fit_again() -> None:
    vault = _Vault(REFUSED, None)
    assert _unfit_reason(_stand_by(vault, _Swarm("updating")), vault, times=3) == ""


def test_warm_login_is_not_repeated() -> None:
    vault = _Vault(None)
    stand_by = _stand_by(vault, _Swarm("updating"))
    vault.has_fresh_token = True
    before = threading.active_count()
    assert [stand_by.keep_ready() for _ in range(3)] == [""] * 3
    assert (vault.asked, threading.active_count()) == (0, before)
    vault.has_fresh_token = False
    stand_by.keep_ready()
    eventually(lambda: vault.asked == 1)


def test_hanging_vault_does_not_block_the_standby() -> None:
    release: list[Callable[[], None]] = []

    class _Hangs(_Vault):
        def ensure_fresh_token(self) -> None:
            released = threading.Event()
            release.append(released.set)
            released.wait(60)

    stand_by = _stand_by(_Hangs(None), _Swarm("updating"))
    assert [stand_by.keep_ready() for _ in range(3)] == [""] * 3
    eventually(lambda: len(release) == 1)
    release[0]()
