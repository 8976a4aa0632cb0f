"""Dual validity of leased credentials that a pipeline writes into KV."""

from collections.abc import Callable
from functools import partial

import pytest

from tests.support.lab import Lab
from tests.support.leases import PATH, LeasedDatabase
from tests.support.processes import eventually

pytestmark = pytest.mark.delivery

Make = Callable[..., LeasedDatabase]


@pytest.fixture
def make(leased_database: Make) -> Make:
    return partial(leased_database, pipeline=True)


@pytest.mark.parametrize("rotations", [1, pytest.param(10, marks=pytest.mark.acceptance)])
def test_a_pipelines_rotations_refuse_no_login(lab: Lab, make: Make, rotations: int) -> None:
    """Leases outlive their first TTL and the pipeline's token; former ones expire."""
    leased = make(default_ttl="15s")
    bridge = lab.start()
    bridge.wait_for("leads")
    leased.write()
    eventually(lambda: leased.newest() == 1)
    load = leased.load(replicas=1 if rotations == 1 else 2)
    leased.settle_on(1)
    for rotation in range(1, rotations + 1):
        former = leased.credential()
        fields = leased.write()
        leased.settle_on(rotation + 1)
        assert leased.credential() == (fields["username"], fields["password"])
        assert not leased.can_login(former)
    bridge.wait_for("lease_renewed")
    file = lab.swarm.read(lab.name("api"), "db")[0]
    assert "lease_id" not in file
    assert "accessor" not in file
    totals = load.totals()
    assert (totals.refused, totals.other) == (0, 0), load.refusals() + load.others()
    assert leased.users() == {leased.credential()[0]}


def test_foreign_lease_is_held_and_nothing_is_revoked(lab: Lab, make: Make) -> None:
    leased = make()
    leased.write()
    leased.issue_first_generation()
    leased.load(replicas=1, pause=1.0)
    lab.start()
    leased.settle_on(1)
    leased.database.role("other")
    stranger = leased.database.issue("other")
    leased.write(lease_id=stranger["lease_id"])
    eventually(lambda: lab.status(code=None)["db"]["reason"] == "ForeignLease")
    assert lab.versions("db") == {1}
    # The lease is of the role, but its token is root's and not a custody of this secret.
    root = lab.vault.get("auth/token/lookup-self")["accessor"]
    leased.write(accessor=root)
    eventually(lambda: lab.versions("db") == {1, 3})
    eventually(lambda: lab.status(code=None)["db"]["reason"] == "ForeignLease")
    assert lab.swarm.references(lab.name("api"))["db"] == lab.name("db_v1")
    assert leased.can_login((stranger["username"], stranger["password"]))
    assert lab.vault.get("auth/token/lookup-self")
    good = leased.write()
    eventually(lambda: "good" in leased.labels().get(4, {}))
    assert leased.credential()[0] == good["username"]
    assert leased.can_login((stranger["username"], stranger["password"]))


def test_lease_shared_by_two_versions_stays_valid(lab: Lab, make: Make) -> None:
    """Another field of the path was changed, and the credential was not."""
    leased = make()
    fields = leased.write()
    leased.issue_first_generation()
    leased.load(replicas=1, pause=1.0)
    lab.start()
    leased.settle_on(1)
    lab.vault.write(lab.mount, PATH, **fields, note="more")
    leased.settle_on(2)
    assert leased.can_login((fields["username"], fields["password"]))


@pytest.mark.acceptance
def test_revoked_lease_is_reported_until_the_pipeline_writes_again(lab: Lab, make: Make) -> None:
    leased = make()
    leased.write()
    leased.issue_first_generation()
    leased.load(replicas=1, pause=1.0)
    lab.start()
    leased.settle_on(1)
    leased.database.revoke(leased.lease(1))
    eventually(lambda: lab.status(code=None)["db"]["reason"] == "LeaseVanished")
    leased.write()
    leased.settle_on(2)
    assert leased.can_login(leased.credential())
