"""Static pairs with a ``rotation_schedule``, which only HashiCorp Vault has."""

import time

import pytest

from tests.support.processes import eventually


def _schedule(database, **schedules):
    for role, schedule in schedules.items():
        database.change_static_role(role, rotation_schedule=schedule)
        if "rotation_schedule" not in database.vault.get(f"{database.mount}/static-roles/{role}"):
            pytest.skip("this server has no `rotation_schedule`")


def test_the_deadline_is_vaults_and_one_schedule_for_both_is_an_error(
    lab, database, leased_database
):
    vault, _ = lab.through_proxies()
    leased_database(services=(), static=("a", "b"))
    hour = (time.gmtime().tm_hour + 12) % 24
    _schedule(database, a=f"0 {hour} * * *", b=f"0 {hour} * * *")
    assert "too close together" in lab.cli("check", code=3)
    _schedule(database, b=f"30 {hour} * * *")
    assert "the bridge switches roles before that" in lab.cli("check")
    (lease,) = lab.sync().conditions[0].leases
    ttl = lab.vault.get(f"{database.mount}/static-creds/a")["ttl"]
    assert lease.max_expiry == pytest.approx(time.time() + ttl, abs=10)

    def reads(endpoint):
        return sum(f"/{endpoint}/a" in exchange.path for exchange in vault.exchanges)

    polls, passwords = reads("static-roles"), reads("static-creds")
    lab.start()
    eventually(lambda: reads("static-roles") > polls + 5)
    assert reads("static-creds") == passwords + 1


@pytest.mark.acceptance
def test_services_leave_each_role_before_vault_rotates_it(lab, database, leased_database):
    leased = leased_database(static=("a", "b"), rollout={"timeout": "20s"})
    leased.issue_first_generation()
    load = leased.load(replicas=1, pause=0.25)
    lab.sync()
    eventually(lambda: time.time() % 60 < 20, 70)
    minute = int(time.time() // 60)
    _schedule(database, a=f"{(minute + 1) % 2}-59/2 * * * *", b=f"{minute % 2}-59/2 * * * *")
    bridge = lab.start()
    eventually(lambda: time.time() > (minute + 3) * 60 + 10, 200)
    totals = load.totals()
    assert (totals.refused, totals.other) == (0, 0), load.refusals() + load.others()
    assert len(bridge.lines("minted")) == 3
