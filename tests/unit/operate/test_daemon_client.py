"""A command plans with a local bridge's snapshot, if that comes from the same Vault."""

import os
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from types import SimpleNamespace
from typing import Any, cast

import pytest

from bridge.config import Configuration
from bridge.health import endpoint
from bridge.health.endpoint import serving_queries
from bridge.loop.controller import Loop
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import DockerSettings, Settings, VaultSettings
from bridge.model.cycle.memory import Backoff, Memory
from bridge.model.reasons import Reason
from bridge.model.reporting.vitals import Health
from bridge.model.stored.leased import Gone
from bridge.model.text.times import timestamp
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import VANISHED
from bridge.model.versions.source import Source
from bridge.operate import daemon_client
from bridge.operate.daemon_client import plan_from_local_snapshot, snapshot_for_command
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    NOW,
    custody,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    life,
    secret_of,
    seen,
    service_of,
    wanted,
    world_of,
)

PATHS = [KvPath("", "kv", f"p{n}") for n in range(3)]
WATCHED = VaultView(as_of=NOW, paths=dict.fromkeys(PATHS, document(1)))
SWARM = world_of({}, [secret_of(1, name="s1", path=PATHS[1])]).swarm
MISSING = Unreadable(Reason.PATH_MISSING, "nothing there")


def _configuration(paths: Sequence[Source] = PATHS, **vault: Any) -> Configuration:
    settings = {"address": "https://v", "auth": TokenFile("t"), **vault}
    secrets = [wanted(f"s{n}", path=cast("KvPath", path)) for n, path in enumerate(paths)]
    desired = desired_of(secrets=secrets)
    return Configuration(
        desired, Settings(vault=VaultSettings(**settings), docker=DockerSettings("unix:///d"))
    )


@pytest.fixture(autouse=True)
def _swarm(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(daemon_client, "Swarm", lambda _: SimpleNamespace(close=lambda: None))
    monkeypatch.setattr(daemon_client, "read_swarm_view", lambda *_, **__: SWARM)
    monkeypatch.setattr(daemon_client, "CONFIRMATION_DELAY", 0.0)
    # Bridges of tests that run at the same time on this machine have other addresses.
    monkeypatch.setattr(endpoint, "_socket_address", lambda name: f"\0{name}-{os.getpid()}")


@contextmanager
def _running(
    get_snapshot: Callable[[float, Sequence[Source]], VaultView | None], memory: Memory = Memory()
) -> Iterator[None]:
    configuration = _configuration()
    loop = cast("Loop", SimpleNamespace(vault_snapshot=get_snapshot, memory=memory))
    vault = configuration.settings.vault
    instance = configuration.desired.instance
    with serving_queries(
        instance, lambda: Health(True, ""), lambda again: snapshot_for_command(loop, vault, again)
    ):
        yield


def _never(_sources: Sequence[Source]) -> VaultView:
    raise AssertionError("Vault was asked")


def test_snapshot_is_used_if_the_bridge_watches_all_configured_paths() -> None:
    assert plan_from_local_snapshot(_configuration(), _never) is None
    with _running(lambda *_: WATCHED):
        result = plan_from_local_snapshot(_configuration(PATHS[:2]), _never)
        assert result is not None
        _, planned, snapshot = result
        assert {c.vault_version for c in planned.conditions} == {1}
        assert (set(snapshot.view.paths), snapshot.extra_reads, snapshot.oldest) == (
            set(PATHS[:2]),
            0,
            NOW,
        )


@pytest.mark.parametrize(
    "other", [_configuration(address="https://other"), _configuration(namespace="team")]
)
def test_snapshot_of_another_vault_is_not_used(other: Configuration) -> None:
    with _running(lambda *_: WATCHED):
        assert plan_from_local_snapshot(other, _never) is None


def test_missing_snapshot_or_one_of_another_release_is_not_used(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    with _running(lambda *_: None):
        assert plan_from_local_snapshot(_configuration(), _never) is None
    with _running(lambda *_: WATCHED):
        monkeypatch.setattr(daemon_client, "write_snapshot", lambda *_: {"view": {"paths": 7}})
        assert plan_from_local_snapshot(_configuration(), _never) is None


def test_few_unwatched_paths_are_read_from_vault() -> None:
    few = [KvPath("", "kv", f"new{n}") for n in range(2)]
    own = VaultView(as_of=NOW + 1, paths=dict.fromkeys(few, document(7)))
    queried: list[Sequence[Source]] = []

    def read_vault(sources: Sequence[Source]) -> VaultView:
        queried.append(sources)
        return own

    with _running(lambda *_: WATCHED):
        result = plan_from_local_snapshot(_configuration([*PATHS, *few]), read_vault)
        assert result is not None
        assert (queried, result[2].extra_reads) == ([few], 2)
        assert [c.vault_version for c in result[1].conditions] == [1, 1, 1, 7, 7]
        # it watches none of them
        assert plan_from_local_snapshot(_configuration(few), _never) is None
        slow = _configuration([*PATHS, *few], max_rps=0.5)
        # reading all paths itself is no slower
        assert plan_from_local_snapshot(slow, _never) is None


def test_missing_path_is_confirmed_by_another_read() -> None:
    refreshes: list[Sequence[Source]] = []

    def get_snapshot(_timeout: float, refresh: Sequence[Source]) -> VaultView:
        refreshes.append(refresh)
        paths = {**WATCHED.paths, PATHS[1]: MISSING}
        return VaultView(as_of=NOW + len(refreshes), paths=paths)

    with _running(get_snapshot):
        result = plan_from_local_snapshot(_configuration(), _never)
    assert refreshes == [[], [PATHS[1]]]
    assert result is not None
    assert [hold.reason for hold in result[1].holds] == [Reason.PATH_MISSING]


def test_a_lease_that_the_bridge_knows_to_be_gone_is_not_doubted(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    """The bridge pauses after repeated losses, and looks the lease up only now and then."""
    twice = ",".join(timestamp(NOW - ago) for ago in (3000, 10))
    lost = generation_secret(3, labels={VANISHED: twice})
    world = leased_world([lost], [service_of("api", "db_v3")], {"db_v3": seen(Gone(), Gone())})
    monkeypatch.setattr(daemon_client, "read_swarm_view", lambda *_, **__: world.swarm)
    monkeypatch.setattr(
        daemon_client, "time", SimpleNamespace(time=lambda: NOW, sleep=lambda _: None)
    )
    configuration = replace(_configuration(), desired=desired_of(secrets=[leased("api")]))
    with _running(lambda *_: world.vault, Memory(vanished={"id-db_v3": NOW - 5})):
        result = plan_from_local_snapshot(configuration, _never)
    assert result is not None
    assert result[1].conditions[0].reason == Reason.LEASE_UNSTABLE


def test_failed_renewal_is_reported_as_a_hold(monkeypatch: pytest.MonkeyPatch) -> None:
    """Vault refuses to renew a lease, which only the running bridge knows."""
    secret = generation_secret(1)
    views = {"db_v1": seen(life(450.0, 150.0), custody())}
    world = leased_world([secret], [service_of("api", "db_v1")], views)
    monkeypatch.setattr(daemon_client, "read_swarm_view", lambda *_, **__: world.swarm)
    monkeypatch.setattr(
        daemon_client, "time", SimpleNamespace(time=lambda: NOW, sleep=lambda _: None)
    )
    configuration = replace(_configuration(), desired=desired_of(secrets=[leased("api")]))
    refused = Backoff(tries=3, until=NOW + 5, message="no such role", passes=False)
    memory = Memory(backoffs={"renew the lease db_v1": refused})
    with _running(lambda *_: world.vault, memory):
        result = plan_from_local_snapshot(configuration, _never)
    assert result is not None
    (hold,) = [hold for hold in result[1].holds if hold.reason == Reason.RENEWAL_FAILED]
    assert "no such role" in hold.message
