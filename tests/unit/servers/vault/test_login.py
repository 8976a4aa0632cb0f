"""Threads share one token: only one logs in, and none discards a fresh token."""

import threading
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any, cast

import pytest

from bridge.model.configuration.auth.approle import AppRole
from bridge.servers.vault.http import Http, HvacAdapter
from bridge.servers.vault.login import Login
from tests.support.processes import eventually

THREADS = 6


class _Http:
    """A Vault whose logins block until ``go_on`` is set."""

    def __init__(self) -> None:
        self.logins = 0
        self.lookups = 0
        self.go_on = threading.Event()

    def api(self, _token: str = "") -> HvacAdapter:
        return HvacAdapter(lambda method, *_: getattr(self, method)())

    def post(self, *_: Any) -> dict[str, Any]:
        self.logins += 1
        assert self.go_on.wait(60)
        return {"auth": {"client_token": f"token-{self.logins}", "lease_duration": 60}}

    def get(self) -> dict[str, Any]:
        self.lookups += 1
        return {"data": {}}


@pytest.fixture
def http() -> _Http:
    return _Http()


@pytest.fixture
def login(http: _Http, tmp_path: Path) -> Login:
    for name in ("role", "secret"):
        (tmp_path / name).write_text("x")
    auth = AppRole(str(tmp_path / "role"), str(tmp_path / "secret"))
    return Login(cast("Http", http), auth, lambda: 0.0)


def test_threads_that_find_no_token_log_in_once(login: Login, http: _Http) -> None:
    started = threading.Barrier(THREADS + 1)

    def get_token() -> str:
        started.wait()
        return login.token()

    with ThreadPoolExecutor(THREADS) as threads:
        futures = [threads.submit(get_token) for _ in range(THREADS)]
        started.wait()
        http.go_on.set()
        assert {future.result() for future in futures} == {"token-1"}
    assert http.logins == 1


def test_a_refused_token_counts_as_dead_once_it_is_replaced(login: Login, http: _Http) -> None:
    """A thread whose 403 arrives late sends no lookup, and does not discard the new token."""
    http.go_on.set()
    first = login.token()
    login.forget(first)
    second = login.token()
    http.lookups = 0  # each login tries its token
    assert login.is_token_invalid(first)
    assert http.lookups == 0
    login.forget(first)
    assert login.current_token == second
    assert not login.is_token_invalid(second)
    assert http.lookups == 1


def test_shutdown_does_not_wait_for_a_hung_login(login: Login, http: _Http) -> None:
    with ThreadPoolExecutor(2) as threads:
        hanging = threads.submit(login.token)
        eventually(lambda: http.logins == 1)
        try:
            threads.submit(login.revoke).result(10)
            assert not hanging.done()
        finally:
            http.go_on.set()
