"""A database loses a user while another secret is rolled out, and only crashes show the loss."""

import json

import pytest

from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    LeaseRules,
    Mapping,
    Rollout,
)
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath
from bridge.sources.static.source import StaticRoles
from tests.model.judges.promises import Promises
from tests.support.fakes import POISON
from tests.support.fakes.application import Application

SECOND = 10**9
SLOW_CHECK = {"Test": ["CMD", "p"], "Interval": SECOND, "Timeout": 90 * SECOND, "Retries": 30}
"""With this health check, tasks count as having stayed up only after ten minutes."""


class Books(Promises):
    """``books`` and ``worker`` share a secret, and ``books`` also needs the dynamic user ``db``."""

    def __init__(self, kind, order, connections, services=("worker", "books")):
        super().__init__()
        self.leases = self.vault.leases
        self.leases.set_role("db", 3600.0, 1e6)  # no renewal shows the loss
        for role in "ab":
            self.vault.statics.set_role(role, 1e7)
        for path in ("shared", "db"):
            self.vault.write(path, "first")
        sources = {"kv": KvPath("", "kv", "shared"), "static": StaticRoles("", "db", ("a", "b"))}
        secrets = (
            self.secret("shared", sources[kind], *services),
            self.secret("db", DatabaseRole("", "db", "db"), "books"),
        )
        rollout = Rollout(bake=2.0, timeout=30.0, starts_with_one=True)
        self.desired = Desired(instance="default", secrets=secrets, rollout=rollout)
        self.swarm.applications["worker"] = Application(logs_in=lambda _: True)
        self.swarm.deploy("worker", 1, "rollback")
        self.swarm.applications["books"] = Application(logs_in=self.works, connections=connections)
        update = {"Parallelism": 1, "Monitor": SECOND, "Order": order}
        container = {"Image": "i", "Env": [], "Secrets": [], "Healthcheck": SLOW_CHECK}
        restart = {"Condition": "any", "Delay": 2 * SECOND}
        self.books = self.swarm.create(
            {
                "Name": "books",
                "Labels": {},
                "TaskTemplate": {"ContainerSpec": container, "RestartPolicy": restart},
                "Mode": {"Replicated": {"Replicas": 1}},
                "UpdateConfig": {**update, "FailureAction": "rollback"},
                "RollbackConfig": {**update, "FailureAction": "pause"},
            }
        )
        self.cycles_come_to_rest()

    @staticmethod
    def secret(name, source, *services):
        is_kv = isinstance(source, KvPath)
        return DesiredSecret(
            name=name,
            source=source,
            content=Content(format=Format.RAW, field="password"),
            services=tuple(Mapping(service, (FileFields(name),)) for service in services),
            lease=LeaseRules(grace=3.0, rotate_on=None if is_kv else KvPath("", "kv", name)),
        )

    def works(self, values):
        users = [user for user, password in self.leases.users.items() if password in values]
        return POISON not in values and all(map(self.leases.valid, users))

    def newest(self, name):
        return self.look().versions_of("default", name)[0]

    def tries(self):
        """Return how often ``books`` was rolled to the second version of the shared secret."""
        lines = map(json.loads, self.said.getvalue().splitlines())
        rolls = (line for line in lines if line["event"] == "rolling")
        return [(r["secret"], r["service"], r["version"]) for r in rolls].count(
            ("shared", "books", 2)
        )

    def books_gets(self, value):
        """Rotate the shared secret, and return as soon as the spec of ``books`` has it."""
        self.vault.write("shared", value)
        for _ in range(30):
            self.seconds_pass(1)
            if self.tries():
                return
        raise AssertionError(self.plan.holds)

    def loses_its_user(self):
        self.leases.drop_user(self.newest("db").leased.lease)


@pytest.mark.parametrize("kind", ["static", "kv"])
@pytest.mark.parametrize(
    ("order", "connections"), [("start-first", 0), ("start-first", 4), ("stop-first", 0)]
)
def test_the_version_comes_again_once_another_user_has_cured_the_service(kind, order, connections):
    model = Books(kind, order, connections)
    model.books_gets("second")
    model.loses_its_user()
    model.vault.write("db", "rotate")
    model.seconds_pass(60)
    assert model.tries() == 2
    assert model.is_reported_synced("shared"), model.plan.conditions
    assert model.is_reported_synced("db")


def test_tries_during_the_outage_do_not_delay_the_one_after_the_cure():
    model = Books("kv", "stop-first", 0)
    model.books_gets("second")
    model.leases.database_away = True  # so no new user can be issued yet
    model.loses_its_user()
    model.seconds_pass(100)
    assert model.tries() > 1
    model.leases.database_away = False
    model.seconds_pass(120)
    assert model.is_reported_synced("shared"), model.plan.conditions


def test_a_typo_that_met_a_lost_user_fails_for_good_in_its_next_try():
    model = Books("kv", "start-first", 4)
    model.books_gets(POISON)
    model.loses_its_user()
    for turn in range(3):
        model.vault.write("db", f"rotate {turn}")
        model.seconds_pass(40)
    assert model.tries() == 2
    assert model.books in model.newest("shared").failed_service_ids
    assert model.is_reported_synced("db")


@pytest.mark.parametrize("order", ["start-first", "stop-first"])
def test_the_rotation_of_a_user_that_works_brings_no_typo_back(order):
    model = Books("kv", order, 0)
    model.books_gets(POISON)
    model.vault.write("db", "rotate")
    model.seconds_pass(60)
    assert model.tries() == 1
    assert model.is_reported_synced("db")


def test_a_user_that_is_lost_much_later_brings_no_typo_back():
    """No task starts after the typo, so its verdict is not final."""
    model = Books("kv", "start-first", 60, services=["books"])
    model.books_gets(POISON)
    model.seconds_pass(20)
    model.clock.now += 900
    model.leases.revoke_as_admin(model.newest("db").leased.lease)
    model.seconds_pass(40)
    assert model.newest("db").identity.version == 2
    assert model.tries() == 1
