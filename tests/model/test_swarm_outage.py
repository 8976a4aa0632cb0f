"""Leases in use outlive an outage of the swarm; see the step ``the_swarm_is_away``."""

from dataclasses import replace

import pytest

from tests.model.models.leased_model import at_rest


@pytest.mark.parametrize(
    ("kind", "standby"), [("dynamic", False), ("dynamic", True), ("pipeline", True)]
)
def test_leases_are_renewed_for_longer_than_their_ttl(kind: str, standby: bool) -> None:
    model = at_rest(["rollback", "pause"], kind=kind)
    model.the_swarm_is_away(70, standby)
    assert all(model.is_valid(version) for version in model.look().versions if version.leased)


def test_bridge_that_is_cut_off_leaves_a_shortened_lease_alone() -> None:
    model = at_rest(["rollback", "pause"])
    standby = model.process("standby")
    standby.stand_by()
    (former,) = model.look().versions_of("default", "db")
    model.rotate("db", "", "")
    while model.credential(former).granted > 10:
        model.time_passes(1)
    ends = model.credential(former).ends
    for _ in range(3):
        standby.renewer().renew()
        model.tick()
    assert model.credential(former).ends == ends


def test_leader_revokes_a_retired_lease_that_a_cut_off_bridge_keeps_renewing() -> None:
    """A lease that is shortened to a whole TTL looks like any other."""
    model = at_rest(["rollback", "pause"])
    secrets = [replace(s, lease=replace(s.lease, grace=60.0)) for s in model.desired.secrets]
    model.desired = replace(model.desired, secrets=tuple(secrets))
    model.restart()
    standby = model.process("standby")
    standby.stand_by()
    renewer = standby.renewer()
    (former,) = model.look().versions_of("default", "db")
    model.rotate("db", "", "")
    for _ in range(40):
        renewer.renew()
        model.time_passes(5)
    assert not model.is_valid(former)


@pytest.mark.parametrize("standby", [False, True])
@pytest.mark.parametrize("cycles", range(3))
def test_generation_without_a_task_is_renewed(cycles: int, standby: bool) -> None:
    model = at_rest(["rollback", "pause"])
    model.the_swarm_is_lost_during_a_rotation("db", cycles, standby)
    model.seconds_pass(30)
    newest = model.look().versions_of("default", "db")[0]
    assert (newest.identity.version, model.is_valid(newest)) == (2, True)
    assert model.is_reported_synced("db")
