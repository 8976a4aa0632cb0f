"""I17: the database loses a user without Vault's knowledge, and only crashes show it."""

import pytest

from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    LeaseRules,
    Mapping,
)
from bridge.model.stored.marks import QuarantineCause
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath
from tests.model.judges.promises import Promises, ids
from tests.support.fakes import POISON
from tests.support.rollout_rules import serial_rollout

TIMEOUT = 20.0


class LostUser(Promises):
    """All services have the leased secret ``db``; ``api`` also has ``key`` from KV."""

    def __init__(self, failure_action, services=("api",)):
        super().__init__()
        self.ids = {name: self.swarm.deploy(name, 2, failure_action) for name in services}
        content = Content(format=Format.RAW, field="password")
        db = DesiredSecret(
            name="db",
            source=DatabaseRole("", "db", "db"),
            content=content,
            services=tuple(Mapping(name, (FileFields("db"),)) for name in services),
            lease=LeaseRules(grace=3.0),
        )
        key = DesiredSecret(
            name="key",
            source=KvPath("", "kv", "key"),
            content=content,
            services=(Mapping("api", (FileFields("key"),)),),
        )
        rollout = serial_rollout(bake=2.0, timeout=TIMEOUT)
        self.desired = Desired(instance="default", secrets=(db, key), rollout=rollout)
        self.vault.leases.set_role("db", 36000.0, 1e6)
        self.vault.write("key", "one")
        self.cycles_come_to_rest()

    def newest(self, name):
        return self.look().versions_of("default", name)[0]

    def lose_user(self):
        self.swarm.spoil(self.newest("db").id, POISON)

    def values(self):
        spec = self.swarm.service(self.ids["api"])["Spec"]
        return {self.swarm.value(secret_id) for secret_id in ids(spec)}


@pytest.mark.parametrize("failure_action", ["rollback", "pause"])
def test_a_version_that_failed_beside_a_lost_user_is_tried_after_the_recovery(failure_action):
    model = LostUser(failure_action)
    model.lose_user()
    model.vault.write("key", "two")
    model.seconds_pass(100)
    assert POISON not in model.values()
    assert "two" in model.values()
    assert all(map(model.is_reported_synced, ("db", "key"))), model.plan.conditions


def test_a_bad_version_gets_only_that_one_try():
    model = LostUser("rollback")
    model.lose_user()
    model.vault.write("key", POISON)
    model.seconds_pass(100)
    assert POISON not in model.values()
    assert model.newest("key").quarantines[model.ids["api"]].by == QuarantineCause.FAILURE


@pytest.mark.parametrize("failure_action", ["rollback", "pause"])
def test_a_service_recovers_although_the_new_generation_came_too_early(failure_action, monkeypatch):
    monkeypatch.setattr(
        "bridge.decide.credentials.replacing.CRASH_RETRY_DELAY", 80.0, raising=False
    )
    model = LostUser(failure_action)
    model.lose_user()
    model.swarm.sick.add("api")  # its database is still being restored
    model.seconds_pass(125)
    assert model.newest("db").identity.version == 2
    model.swarm.sick.clear()
    model.seconds_pass(50)
    assert POISON not in model.values()
