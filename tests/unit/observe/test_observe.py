"""Reads of the servers: a path that fails or hangs blocks no other (I8)."""

from collections.abc import Collection
from types import SimpleNamespace
from typing import Any, cast

import pytest

from bridge.errors import VaultUnreachable
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.leased import lease_labels
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.documents import Document, Life, Unreadable
from bridge.model.versions.labels import identity_labels
from bridge.model.versions.source import ROLE_PATH_CREATED, Identity
from bridge.observe.swarm.read import observe_whole_swarm, read_swarm_view
from bridge.observe.vault.cache import MAX_TIMEOUTS_IN_A_ROW
from bridge.observe.vault.read import look_up_generation, parse_lifetime, read_vault_view
from bridge.servers.swarm import Swarm
from bridge.servers.vault import Vault
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath
from bridge.sources.units import ReadUnits
from tests.support.builders import NOW, created, desired_of, wanted
from tests.support.fakes import Clock, FakeSwarm, Json, NoFolders

DOCUMENT = {"created_time": "2026-11-01T00:00:00Z", "current_version": 0, "versions": {}}


class _Vault:
    """A Vault in which the given paths raise errors."""

    folders = NoFolders()

    def __init__(self, errors: dict[str, VaultUnreachable], *, up: bool) -> None:
        self.errors = errors
        self.up = up
        self.asked: list[str] = []

    def is_up(self) -> bool:
        return self.up

    @property
    def kv(self) -> _Vault:
        return self

    def metadata(self, path: KvPath, *, with_retries: bool = True) -> Any:
        self.asked.append(path.path)
        if path.path in self.errors:
            raise self.errors[path.path]
        return DOCUMENT


def _read_paths(vault: _Vault, count: int = 6) -> dict[str, Document | Unreadable]:
    secrets = [wanted(f"s{n}", path=KvPath("", "kv", f"p{n}")) for n in range(count)]
    view = read_vault_view(
        cast("Vault", vault), ReadUnits(desired_of(secrets=secrets).sources), 0.0
    )
    return {str(path): answer for path, answer in view.paths.items()}


@pytest.mark.parametrize("hung", [False, True])
def test_paths_that_fail_by_themselves_hold_no_other_up(hung: bool) -> None:
    error = VaultUnreachable("no answer", everywhere=True, hung=hung)
    answers = _read_paths(_Vault({"p0": error, "p1": error}, up=True))
    assert [isinstance(answer, Unreadable) for answer in answers.values()] == [True] * 2 + [
        False
    ] * 4
    assert not any(f.everywhere for f in answers.values() if isinstance(f, Unreadable))


def test_outage_skips_the_remaining_paths() -> None:
    """Every path is then unreadable, even those that were read before."""
    error = VaultUnreachable("no answer", everywhere=True)
    vault = _Vault({"p1": error}, up=False)
    answers = _read_paths(vault)
    assert vault.asked == ["p0", "p1"]
    assert [isinstance(answer, Unreadable) for answer in answers.values()] == [True] * 6


def test_read_gives_up_after_several_hanging_paths() -> None:
    error = VaultUnreachable("no answer in time", everywhere=True, hung=True)
    vault = _Vault({f"p{n}": error for n in range(9)}, up=True)
    _read_paths(vault, 9)
    assert len(vault.asked) == MAX_TIMEOUTS_IN_A_ROW + 1


def test_custody_token_of_another_configuration_is_still_looked_up() -> None:
    """Its lease is then known to be alive, and is kept."""
    role = DatabaseRole("", "database", "app")
    labels = identity_labels("default", "db", Identity(role, ROLE_PATH_CREATED, 1, created(1)))
    labels |= lease_labels(f"{role.lease_prefix}x", "accessor", "app")
    version = SecretVersion.read(DockerSecret("id-db_v1", "db_v1", NOW, labels))
    raw = {"ttl": 60, "issue_time": created(1), "expire_time": created(2)}
    leases = SimpleNamespace(lease=lambda _: raw, token=lambda _: raw, is_ours=lambda *_: False)
    assert version is not None
    view = look_up_generation(
        cast("Vault", SimpleNamespace(leases=leases, namespace="")), version, NOW
    )
    assert isinstance(view.lease, Life)
    assert isinstance(view.custody, Life)
    assert view.custody.foreign
    assert not view.lease.foreign


def test_token_without_an_expiry_is_parsed() -> None:
    """A KV version may name a root token, which has no ``issue_time`` either."""
    life = parse_lifetime({"ttl": 0, "expire_time": None, "creation_time": 1}, NOW)
    assert life.expires_at > NOW + 86400
    assert life.renewed


def test_service_in_only_one_of_the_two_listings_may_exist() -> None:
    """The service was created or removed during the read, so its state is unknown."""

    class Passing(FakeSwarm):
        """One service is created and another removed between the two listings."""

        def services(self, ids: Collection[str] = ()) -> list[Json]:
            raws = super().services(ids)
            self.remove_service(former)
            self.deploy("new", 1, "pause")
            self.services = super().services  # type: ignore[method-assign]
            return raws

    swarm = Passing(Clock())
    former = swarm.deploy("former", 1, "pause")
    stays = swarm.deploy("stays", 1, "pause")
    view = observe_whole_swarm(cast("Swarm", swarm), "default", NOW).view
    assert {service.id: service.is_inconsistent for service in view.services} == {
        former: True,
        stays: False,
    }
    assert view.unclear == {s["ID"] for s in swarm.services()} - {stays}


@pytest.mark.parametrize(("changes", "torn"), [(1, False), (2, False), (100, True)])
def test_a_command_repeats_an_inconsistent_read_but_not_for_ever(changes, torn):
    swarm = FakeSwarm(Clock())
    api, tasks, left = swarm.deploy("api", 1, "pause"), swarm.tasks, iter(range(changes))

    def changing(*ids):
        if next(left, None) is not None:
            swarm.edit(api, lambda spec: None)
        return tasks(*ids)

    swarm.tasks = changing
    assert read_swarm_view(swarm, "default", NOW).is_inconsistent == torn


@pytest.mark.parametrize(
    ("tasks", "count"),
    [
        ([("n1", "running", "running"), ("n2", "running", "running")], 2),
        ([("n1", "running", "shutdown"), ("n1", "ready", "ready")], 1),
        ([("n1", "failed", "shutdown"), ("n1", "ready", "ready")], 1),
        ([("n1", "failed", "shutdown"), ("n2", "failed", "shutdown")], 2),
        ([("n1", "failed", "shutdown"), ("n1", "shutdown", "shutdown")], 0),
        ([], 0),
    ],
    ids=["runs", "is replaced", "is started again", "has been given up", "was drained", "no node"],
)
def test_a_global_service_shall_have_a_task_on_each_of_its_nodes(
    tasks: list[tuple[str, str, str]], count: int
) -> None:
    """The engine itself counts none while all of them wait for their next start."""

    class Everywhere(FakeSwarm):
        """A swarm whose only service is a global one."""

        def services(self, ids: Collection[str] = ()) -> list[Json]:
            (raw,) = super().services(ids)
            raw["Spec"]["Mode"], raw["ServiceStatus"] = {"Global": {}}, {"DesiredTasks": 0}
            return [raw]

        def tasks(self, services: Collection[str] = ()) -> list[Json]:
            (raw,) = super().tasks(services)
            return [
                {
                    **raw,
                    "ID": f"t{number}",
                    "NodeID": node,
                    "DesiredState": desired,
                    "Status": {"State": state, "Timestamp": created(number)},
                }
                for number, (node, state, desired) in enumerate(tasks, 1)
            ]

    swarm = Everywhere(Clock(), nodes=2)
    swarm.deploy("agent", 1, "continue")
    (service,) = read_swarm_view(cast("Swarm", swarm), "default", NOW).services
    assert service.desired_tasks == count
