"""A static pair whose new password was set aside for one of its two services."""

import json

import pytest

from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    Mapping,
)
from bridge.model.reasons import State
from bridge.model.stored.marks import QuarantineCause, quarantine_label_name
from bridge.model.text.times import parse_seconds
from bridge.operate.requests import Operator
from bridge.sources.database.source import DatabaseRole
from bridge.sources.static.source import StaticRoles
from tests.model.harness.bench import Bench
from tests.support.fakes import POISON
from tests.support.fakes.cluster import Cluster
from tests.support.fakes.store import secrets_of
from tests.support.rollout_rules import serial_rollout


def entry(name, source, *services):
    return DesiredSecret(
        name=name,
        source=source,
        content=Content(format=Format.RAW, field="password"),
        services=tuple(Mapping(service, (FileFields(name),)) for service in services),
    )


class Shop(Bench):
    """Both services have the pair, and ``books`` has a dynamic user too."""

    def __init__(self, failure_action):
        super().__init__()
        self.swarm.deploy("api", 1, failure_action)
        self.books = self.swarm.deploy("books", 1, failure_action)
        self.books_fails_on = set()
        for role in "ab":
            self.vault.statics.set_role(role, 1e7)
        self.vault.leases.set_role("reports", 3600.0, 1e6)
        secrets = (
            entry("pair", StaticRoles("", "db", ("a", "b")), "api", "books"),
            entry("reports", DatabaseRole("", "db", "reports"), "books"),
        )
        rollout = serial_rollout(bake=5.0, timeout=30.0, max_in_flight=2)
        self.desired = Desired(instance="default", secrets=secrets, rollout=rollout)
        self.cycles_come_to_rest()

    def newest(self, name):
        return self.look().versions_of("default", name)[0]

    def rotate_during_an_outage(self):
        """Revoke the user of ``books``, and return the pair's versions that it then gets."""
        lost = self.newest("reports")
        self.vault.leases.revoke_as_admin(lost.leased.lease)
        self.swarm.spoil(lost.id, POISON)
        self.books_fails_on |= {"reports_v1", "reports_v2"}
        self.operator().rotate("pair", "", at_once=False, first=False)
        return self.versions_within(100)

    def split(self, outage=25):
        """Let ``books`` fail on both passwords, until it has just recovered on the former one."""
        self.books_fails_on |= {"pair_v1", "pair_v2"}
        self.operator().rotate("pair", "", at_once=False, first=False)
        assert self.versions_within(outage)[-2:] == ["pair_v2", "pair_v1"]
        self.books_fails_on.clear()

    def operator(self):
        return Operator(self.swarm, self.desired, clock=self.clock)

    def versions_within(self, seconds):
        had = ["pair_v1"]
        for _ in range(seconds):
            self.seconds_pass(1)
            references = secrets_of(self.swarm.service(self.books)["Spec"]["TaskTemplate"])
            (name,) = (r["SecretName"] for r in references if r["File"]["Name"] == "pair")
            if name != had[-1]:
                had.append(name)
        return had


@pytest.fixture(params=["rollback", "pause"])
def shop(request, monkeypatch):
    shop = Shop(request.param)

    def fails(_cluster, task):
        names = {reference["SecretName"] for reference in secrets_of(task["Spec"])}
        return task["ServiceID"] == shop.books and bool(names & shop.books_fails_on)

    monkeypatch.setattr(Cluster, "_fails", fails)
    return shop


def test_the_rotation_ends_once_the_other_credential_is_replaced(shop):
    assert shop.rotate_during_an_outage()[-1] == "pair_v2"
    assert {condition.state for condition in shop.plan.conditions} == {State.SYNCED}


def test_a_password_that_fails_alone_too_gets_no_further_try(shop):
    shop.books_fails_on.add("pair_v2")
    had = shop.rotate_during_an_outage()
    assert had[-1] == "pair_v1"
    assert had.count("pair_v2") <= 3  # its rollout, a try in the outage, and one after that
    assert shop.newest("pair").is_quarantined_for(shop.books, QuarantineCause.FAILURE)


@pytest.mark.parametrize("max_in_flight", [1, 2])
def test_the_rotation_ends_after_an_outage_of_one_service(shop, max_in_flight):
    shop.configure_rollout(max_in_flight=max_in_flight)
    shop.split(outage=120)
    assert shop.versions_within(150) == ["pair_v1", "pair_v2"]
    assert {condition.state for condition in shop.plan.conditions} == {State.SYNCED}


def test_the_try_waits_for_resume(shop):
    shop.split()
    shop.operator().pause("pair", "")
    assert shop.versions_within(150) == ["pair_v1"]
    shop.operator().resume("pair", "")
    assert shop.versions_within(30) == ["pair_v1", "pair_v2"]


def test_the_try_waits_until_vault_confirms_the_password(shop):
    shop.split()
    shop.vault.away = True
    assert shop.versions_within(150) == ["pair_v1"]
    shop.vault.away = False
    assert shop.versions_within(100) == ["pair_v1", "pair_v2"]


def test_a_mark_of_an_earlier_release_starts_no_rollout(shop):
    shop.split()
    raw = shop.swarm.stored_secrets()[shop.newest("pair").id]
    labels = dict(raw["Spec"]["Labels"])
    (key,) = (key for key in labels if key.endswith(quarantine_label_name(shop.books)))
    labels[key] = json.dumps({"by": "service", "at": shop.clock.text, "why": "a task exited"})
    shop.swarm.set_secret_labels(raw["ID"], raw["Version"]["Index"], "pair_v2", labels)
    shop.restart()
    shop.operator().rotate("reports", "", at_once=False, first=False)
    assert shop.versions_within(200) == ["pair_v1"]


def test_a_password_that_no_service_keeps_gets_its_successor(shop, monkeypatch):
    old = {task["ID"] for task in shop.swarm.live_tasks()}

    def fails(_cluster, task):
        names = {reference["SecretName"] for reference in secrets_of(task["Spec"])}
        return task["ID"] not in old and "pair_v3" not in names

    monkeypatch.setattr(Cluster, "_fails", fails)
    shop.configure_rollout(timeout=120.0, max_in_flight=1)  # longer than the pause between tries
    shop.operator().rotate("pair", "", at_once=False, first=False)
    assert shop.versions_within(200)[-1] == "pair_v3"


def test_a_password_that_vault_has_issued_is_set_aside_only_where_it_failed(shop, monkeypatch):
    old = {task["ID"] for task in shop.swarm.live_tasks()}
    monkeypatch.setattr(Cluster, "_fails", lambda _cluster, task: task["ID"] not in old)
    shop.configure_rollout(timeout=120.0, max_in_flight=1, rolls_back_all=True)
    shop.operator().rotate("pair", "", at_once=False, first=False)
    for _ in range(40):
        shop.seconds_pass(1)
        assert not shop.newest("pair").is_quarantined_for_all
    assert shop.newest("pair").quarantined


def test_status_says_when_the_further_try_comes(shop):
    shop.operator().pause("reports", "")  # its update would replace the tasks, and delay the try
    check = {"Test": ["CMD", "probe"], "Interval": 20 * 10**9, "Timeout": 20 * 10**9, "Retries": 3}
    shop.swarm.edit(
        shop.books, lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Healthcheck=check)
    )
    shop.seconds_pass(20)
    shop.books_fails_on |= {"pair_v1", "pair_v2"}
    shop.operator().rotate("pair", "", at_once=False, first=False)
    had = []
    while had != ["pair_v1"] or not shop.newest("pair").awaits_retry_for_verdict(shop.books):
        had = shop.versions_within(1)
    shop.books_fails_on.clear()
    shop.seconds_pass(10)
    messages = set()
    while shop.versions_within(1) == ["pair_v1"] and len(messages) < 20:
        messages |= {each.message for each in shop.plan.conditions if each.name == "pair"}
    assert messages
    for message in messages:
        announced = parse_seconds(message.split()[-1].removesuffix("."))
        assert 0 <= shop.clock() - announced <= 2, message
