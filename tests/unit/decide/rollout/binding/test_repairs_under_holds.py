"""Each way to break a spec, crossed with each hold, with the whole bridge on servers in memory."""

from dataclasses import replace

import pytest

from bridge.decide.status.advice import advice_steps_for
from bridge.model.advice.step import Command
from bridge.model.configuration.desired import (
    Content,
    FileFields,
    Format,
    Mapping,
)
from bridge.model.content.payload import Concealed
from bridge.model.reasons import Reason, State
from tests.support.fakes import POISON, Crash
from tests.unit.decide.rollout.repair_shop import Shop, retired_version, secret, window


def dropped_file(shop):
    shop.deploy()


def hand_made_secret(shop):
    shop.swarm.create_secret("db", Concealed(POISON.encode()), {})
    shop.deploy("db")


def removed_secret(shop):
    shop.swarm.remove_secret(shop.id_of("db_v1"))
    shop.swarm.roll_back(shop.api)


def newer_awaits_window(shop):
    window(shop)
    shop.rotate("p3")


def newer_awaits_approval(shop):
    shop.desired = replace(shop.desired, max_services=1)
    shop.rotate("p3")


def newer_awaits_wave(shop):
    shop.configure(bake=3600.0)
    shop.rotate("p3")


def newer_settles(shop):
    shop.configure(settle=3600.0, settle_max=3600.0)
    shop.rotate("p3")


def newer_is_deleted(shop):
    newer_awaits_approval(shop)
    shop.vault.delete("db", 3)
    shop.desired = replace(shop.desired, max_services=None)


def newer_failed_elsewhere(shop):
    shop.rotate(POISON)
    shop.runs()


def pause(shop):
    shop.operator.pause("db", "")


def newer_is_paused(shop):
    pause(shop)
    shop.rotate("p3")


def state_lost(shop):
    shop.swarm.remove_configs()


def drift_hold(shop):
    shop.configure(holds_drift=True)


def drift_hold_and_approval(shop):
    drift_hold(shop)
    newer_awaits_approval(shop)


DAMAGES = dropped_file, retired_version, removed_secret
REPAIRED = None
TABLE = {
    window: (REPAIRED, REPAIRED, REPAIRED),
    newer_awaits_window: (REPAIRED, REPAIRED, REPAIRED),
    newer_awaits_approval: (REPAIRED, REPAIRED, REPAIRED),
    newer_awaits_wave: (REPAIRED, REPAIRED, REPAIRED),
    newer_settles: (REPAIRED, REPAIRED, REPAIRED),
    newer_is_deleted: (REPAIRED, REPAIRED, REPAIRED),
    newer_failed_elsewhere: (REPAIRED, REPAIRED, REPAIRED),
    pause: (Reason.PAUSED, Reason.PAUSED, REPAIRED),
    newer_is_paused: (Reason.PAUSED, Reason.PAUSED, REPAIRED),
    state_lost: (Reason.STATE_LOST, Reason.STATE_LOST, REPAIRED),
    drift_hold: (REPAIRED, REPAIRED, REPAIRED),
    drift_hold_and_approval: (REPAIRED, REPAIRED, REPAIRED),
}


def assert_degraded(shop, cause):
    """Check several seconds, since a task is up between two crashes."""
    for _ in range(4):
        shop.seconds_pass(1)
        reported = shop.db.state, shop.db.reason, shop.db.cause
        assert reported == (State.DEGRADED, Reason.SERVICE_UNHEALTHY, cause)


@pytest.mark.parametrize("damage", DAMAGES)
@pytest.mark.parametrize("hold", TABLE)
def test_a_broken_spec_is_repaired_or_its_step_lifts_the_hold(hold, damage):
    shop = Shop()
    hold(shop)
    damage(shop)
    broken = shop.spec
    cause = TABLE[hold][DAMAGES.index(damage)]
    if cause is REPAIRED:
        shop.runs()
        assert shop.spec == shop.running == {"db_v2"}
        assert shop.swarm.writes.count(f"update {shop.api}") == 3  # two rollouts, and one repair
        return
    shop.swarm.sick.add("api")  # tasks in memory do not miss a file
    shop.seconds_pass(12)
    assert_degraded(shop, cause)
    assert shop.spec == broken
    assert isinstance(advice_steps_for(shop.db)[0].action, Command)
    shop.swarm.sick.clear()
    shop.follow_the_step()
    assert shop.spec == shop.running == {"db_v3" if hold is newer_is_paused else "db_v2"}


ALWAYS_REPAIRED = [hold for hold, causes in TABLE.items() if not any(causes)]


@pytest.mark.parametrize("damage", DAMAGES)
@pytest.mark.parametrize("hold", ALWAYS_REPAIRED)
def test_an_alias_does_not_prevent_a_repair_and_stays_on_the_good_version(hold, damage):
    shop = Shop(aliases=(("", "db"),))
    hold(shop)
    damage(shop)
    shop.runs()
    assert shop.spec == shop.running == {"db_v2"}
    assert shop.swarm.value(shop.id_of("db")) == "p2"


@pytest.mark.parametrize("kept", [(), ("db_copy_v1",)])
@pytest.mark.parametrize("hold", ALWAYS_REPAIRED)
def test_one_broken_file_of_several_is_repaired(hold, kept):
    raw = Content(format=Format.RAW, field="password")
    files = FileFields("main", file="main"), FileFields("db", file="copy")
    shop = Shop(
        content=Content(format=Format.FILES, files=(("main", raw), ("copy", raw))),
        services=(Mapping("canary", files), Mapping("api", files)),
    )
    hold(shop)
    shop.deploy(*kept)
    shop.swarm.sick.add("api")  # tasks in memory do not miss a file
    for _ in range(25):
        shop.seconds_pass(1)
        if "db_copy_v2" in shop.spec:
            shop.swarm.sick.clear()
    assert shop.spec == shop.running == {"db_main_v2", "db_copy_v2"}


@pytest.mark.parametrize("damage", DAMAGES)
@pytest.mark.parametrize("hold", [newer_awaits_approval, newer_awaits_wave])
def test_a_good_credential_repairs_and_the_held_one_is_not_forced(hold, damage):
    shop = Shop(leased=True)
    hold(shop)
    damage(shop)
    shop.runs()
    assert shop.spec == shop.running == {"db_v2"}


def test_a_credential_is_restored_while_vault_is_down():
    shop = Shop(leased=True)
    shop.vault.away = True
    shop.restart()
    dropped_file(shop)
    shop.runs()
    assert shop.running == {"db_v2"}


def test_a_service_that_is_not_listed_is_not_forgotten_with_its_removed_secret():
    shop = Shop()
    shop.desired = replace(shop.desired, secrets=(secret("db"),))
    newer_awaits_window(shop)
    removed_secret(shop)
    shop.runs()
    assert shop.running == {"db_v2"}


def test_a_replaced_hand_made_secret_counts_as_retired():
    shop = Shop()
    window(shop)
    hand_made_secret(shop)
    shop.runs()
    assert shop.running == {"db_v2"}


@pytest.mark.parametrize("crashes", [False, True])
def test_a_new_service_gets_the_good_version_only_if_it_fails_without(crashes):
    shop = Shop()
    newer_awaits_window(shop)
    shop.swarm.remove_service(shop.api)
    if crashes:
        shop.swarm.sick.add("api")
    shop.api = shop.swarm.deploy("api", 1, "pause")
    shop.seconds_pass(70)  # only a full read shows the tasks of a service at rest
    assert shop.spec == ({"db_v2"} if crashes else set())


@pytest.mark.parametrize("damage", [retired_version, removed_secret])
@pytest.mark.parametrize("withdraw", ["delete", "destroy"])
def test_no_repair_goes_to_a_withdrawn_value(withdraw, damage):
    shop = Shop()
    newer_awaits_approval(shop)
    getattr(shop.vault, withdraw)("db", 2)
    damage(shop)
    shop.seconds_pass(25)
    assert shop.spec == {"db_v1"}
    assert_degraded(shop, Reason.NEEDS_APPROVAL)
    assert "db_v1" in shop.db.message
    shop.follow_the_step()
    assert shop.running == {"db_v3"}


def test_no_repair_goes_to_a_retired_value():
    shop = Shop()
    shop.vault.delete("db", 2)
    dropped_file(shop)
    shop.runs()
    assert not shop.spec


def test_a_window_hides_no_crash_loop_on_an_intact_spec():
    shop = Shop()
    newer_awaits_window(shop)
    shop.swarm.rejected.add("p2")
    shop.seconds_pass(12)
    assert_degraded(shop, None)
    assert advice_steps_for(shop.db)[0].action.only_shows
    shop.follow_the_step()
    assert shop.running == {"db_v3"}


def test_a_repair_outlasts_a_crash_after_its_record_and_the_held_version_follows():
    shop = Shop()
    newer_awaits_approval(shop)

    def die(write, _done):
        if write.startswith("update"):
            raise Crash

    dropped_file(shop)
    shop.swarm.trouble = die
    with pytest.raises(Crash):
        shop.runs()
    shop.no_trouble()
    shop.restart()
    shop.runs()
    assert (shop.running, shop.db.reason) == ({"db_v2"}, Reason.NEEDS_APPROVAL)
    assert shop.look().version_by_id[shop.id_of("db_v2")].has_baked(shop.api)
    shop.follow_the_step()
    assert (shop.running, shop.db.state) == ({"db_v3"}, State.SYNCED)


@pytest.mark.parametrize("has_value", [True, False])
def test_a_removed_secret_keeps_no_credential_away_or_is_named(has_value):
    shop = Shop()
    shop.vault.leases.set_role("mq", 1e4, 1e5)
    secrets = (*shop.desired.secrets, secret("mq", "api", leased=True))
    shop.desired = replace(shop.desired, secrets=secrets)
    shop.runs()
    newer_is_paused(shop)
    shop.deploy("db_v1")
    shop.deploy("db_v2")
    removed_secret(shop)
    if not has_value:
        shop.vault.destroy("db", 2)
    shop.vault.leases.revoke_as_admin(shop.look().version_by_id[shop.id_of("mq_v1")].leased.lease)
    shop.restart()
    shop.seconds_pass(30)
    if has_value:
        assert shop.running == {"db_v2", "mq_v2"}
        return
    mq = shop.plan.conditions[1]
    assert (mq.state, mq.cause) == (State.DEGRADED, Reason.SWARM_REFUSED)
    assert "db_v1" in mq.message
    assert advice_steps_for(mq)[0].action.words == ("vault-bridge", "status", "db")
    shop.follow_the_step()
    assert shop.running == {"db_v3", "mq_v2"}
