"""A static pair whose new password was set aside while another credential did not work."""

import pytest

from bridge.model.configuration.desired import (
    Content,
    Desired,
    DesiredSecret,
    FileFields,
    Format,
    Mapping,
    Rollout,
)
from bridge.model.reasons import State
from bridge.model.stored.marks import By
from bridge.operate.requests import Operator
from bridge.sources.database.source import DatabaseRole
from bridge.sources.static.source import StaticRoles
from tests.model.harness.bench import Bench
from tests.support.fakes import POISON
from tests.support.fakes.cluster import Cluster
from tests.support.fakes.store import secrets_of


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
        rollout = Rollout(bake=5.0, timeout=30.0, max_in_flight=2)
        self.desired = Desired(instance="default", secrets=secrets, rollout=rollout)
        self.cycles_come_to_rest()

    def newest(self, name):
        return self.look().mirrors_of("default", name)[0]

    def rotate_during_an_outage(self):
        """Revoke the user of ``books``, and return the pair's versions that it then gets."""
        lost = self.newest("reports")
        self.vault.leases.revoked(lost.leased.lease)
        self.swarm.spoil(lost.id, POISON)
        self.books_fails_on |= {"reports_v1", "reports_v2"}
        operator = Operator(self.swarm, self.desired, clock=self.clock)
        operator.rotate("pair", "", at_once=False, first=False)
        had = ["pair_v1"]
        for _ in range(100):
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
    assert shop.newest("pair").is_quarantined_for(shop.books, By.FAILURE)
