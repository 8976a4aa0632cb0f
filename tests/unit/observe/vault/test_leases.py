"""The cache of leases: when they are looked up again, also after the clock was set."""

from dataclasses import replace
from functools import partial
from types import SimpleNamespace
from typing import Any, cast

import pytest

from bridge.model.configuration.desired import Desired
from bridge.model.reasons import Reason
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import Life, Unreadable
from bridge.model.versions.labels import ROLL
from bridge.observe.vault.leases import REQUESTS_PER_LOOKUP, LeaseLookups
from bridge.servers.vault import Vault
from tests.support.builders import (
    NOW,
    created,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    secret_of,
    service_of,
    task_of,
)


@pytest.mark.parametrize("by", [-7200.0, 7200.0])
def test_lease_expiry_is_unaffected_by_setting_the_clock(by: float) -> None:
    queried: list[str] = []
    raw = {"ttl": 60, "issue_time": created(1), "expire_time": created(2)}

    def look_up(handle: str) -> Any:
        queried.append(handle)
        return raw

    leases = SimpleNamespace(lease=look_up, token=look_up, is_ours=lambda *_: True)
    vault = cast("Vault", SimpleNamespace(leases=leases, namespace=""))
    lookups = LeaseLookups(vault, "default")
    secret = generation_secret(1)
    swarm, vault_view = (
        SwarmView(as_of=NOW, secrets=(secret,), services=(), tasks=()),
        VaultView(as_of=NOW, paths={}),
    )
    lookups.look_up_missing(swarm, vault_view, lambda: NOW)
    lookups.shift_times(by)
    lease = lookups.views[secret.id].lease
    assert isinstance(lease, Life)
    assert lease.expires_at == NOW + 60 + by
    lookups.look_up_missing(swarm, vault_view, lambda: NOW + by + 59)
    assert len(queried) == 2  # the lease and its custody, once
    lookups.look_up_missing(swarm, vault_view, lambda: NOW + by + 61)
    assert len(queried) == 4


def test_lease_expiry_stays_known_while_vault_is_sealed() -> None:
    """The on-call engineer's first question is how long the credentials remain valid."""
    raw = {"ttl": 60, "issue_time": created(1), "expire_time": created(2)}
    leases = SimpleNamespace(lease=lambda _: raw, token=lambda _: raw, is_ours=lambda *_: True)
    lookups = LeaseLookups(cast("Vault", SimpleNamespace(leases=leases, namespace="")), "default")
    world = leased_world([generation_secret(1)], [service_of("api", "db_v1")])
    lookups.look_up_missing(world.swarm, world.vault, lambda: NOW)
    lookups.next_lookup_at(NOW)
    sealed = Unreadable(Reason.VAULT_UNREACHABLE, "Vault is sealed", everywhere=True)
    sealed_view = replace(world.vault, paths=dict.fromkeys(world.vault.paths, sealed))
    for later in (NOW + 10, NOW + 20):
        lookups.drop_stale_answers(0.0)
        lookups.look_up_missing(world.swarm, sealed_view, partial(float, later))
        lookups.next_lookup_at(later)
    sealed_view = replace(sealed_view, generations=lookups.views)
    desired = Desired(instance="default", secrets=(leased("api"),))
    (condition,) = plan_of(desired, replace(world, vault=sealed_view)).conditions
    assert [lease.lease_expires_at for lease in condition.leases] == [NOW + 60]


def test_oldest_leases_are_looked_up_again_within_the_budget() -> None:
    """The budget follows the poll period, which is learnt while folders are read."""
    queried: list[str] = []
    raw = {"ttl": 600, "issue_time": created(1), "expire_time": created(2)}

    def look_up(handle: str) -> Any:
        queried.append(handle)
        return raw

    leases = SimpleNamespace(lease=look_up, token=look_up, is_ours=lambda *_: True)
    lookups = LeaseLookups(cast("Vault", SimpleNamespace(leases=leases, namespace="")), "default")
    secrets = tuple(generation_secret(number) for number in range(1, 6))
    swarm, vault_view = (
        SwarmView(as_of=NOW, secrets=secrets, services=(), tasks=()),
        VaultView(as_of=NOW, paths={}),
    )
    lookups.look_up_missing(swarm, vault_view, lambda: NOW)
    times = [NOW]
    for budget, count in ((4.0, 2), (6.0, 3), (0.0, 1)):
        queried.clear()
        times.append(times[-1] + 1)
        lookups.drop_stale_answers(budget)
        lookups.look_up_missing(swarm, vault_view, lambda: times[-1])
        assert len(queried) == REQUESTS_PER_LOOKUP * count
    assert NOW not in {view.as_of for view in lookups.views.values()}


def test_lost_lease_prompts_a_lookup_of_the_others_of_its_service() -> None:
    """I17: they may be lost too, and the budget would reach them only rounds later."""
    answer: list[Any] = [{"ttl": 600, "issue_time": created(1), "expire_time": created(2)}]
    leases = SimpleNamespace(
        lease=lambda _: answer[0], token=lambda _: answer[0], is_ours=lambda *_: True
    )
    lookups = LeaseLookups(cast("Vault", SimpleNamespace(leases=leases, namespace="")), "default")
    secrets = [generation_secret(1, name=name) for name in ("db", "mq", "other")]
    world = leased_world(
        secrets, [service_of("api", "db_v1", "mq_v1"), service_of("web", "other_v1")]
    )
    lookups.look_up_missing(world.swarm, world.vault, lambda: NOW)
    answer[0] = None
    lookups.forget(["id-db_v1"])
    lookups.look_up_missing(world.swarm, world.vault, lambda: NOW + 1)
    lost = {key for key, view in lookups.views.items() if not view.lease_and_token_alive}
    assert lost == {"id-db_v1", "id-mq_v1"}


@pytest.mark.parametrize("in_rollout", [True, False])
def test_a_task_that_fails_in_a_rollout_prompts_one_lookup_of_its_leases(in_rollout) -> None:
    raw = {"ttl": 600, "issue_time": created(1), "expire_time": created(2)}
    leases = SimpleNamespace(lease=lambda _: raw, token=lambda _: raw, is_ours=lambda *_: True)
    lookups = LeaseLookups(cast("Vault", SimpleNamespace(leases=leases, namespace="")), "default")
    record = {ROLL + "id-api": RollRecord(before=(), index=10, at="t").write()}
    secrets = [generation_secret(1), secret_of(2, name="key", labels=record if in_rollout else {})]
    service = service_of("api", "db_v1", "key_v2")
    failed = task_of(service, "db_v1", "key_v2", state="failed", state_at=NOW + 5)
    world = leased_world(secrets, [service], tasks=[failed])
    for now in (NOW, NOW + 1, NOW + 6, NOW + 7):
        lookups.look_up_missing(world.swarm, world.vault, partial(float, now))
    assert lookups.views["id-db_v1"].as_of == (NOW + 6 if in_rollout else NOW)
