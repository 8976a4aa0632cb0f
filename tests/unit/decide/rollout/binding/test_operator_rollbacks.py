"""The version to which an operator went back is no damage, unless it is known not to work."""

import pytest

from bridge.model.content.payload import Concealed
from bridge.model.reasons import Reason
from tests.unit.decide.rollout.repair_shop import Shop, retired_version, window


def rolled_back_outside_the_window(**settings):
    shop = Shop(**settings)
    shop.swarm.rejected.clear()
    window(shop)
    shop.swarm.roll_back(shop.api)
    shop.runs()
    return shop


def resume(shop):
    shop.operator.resume("db", "")
    shop.runs()


def nothing(_shop):
    pass


def scale(shop):
    shop.swarm.edit(shop.api, lambda spec: spec["Mode"]["Replicated"].update(Replicas=2))
    shop.restart()


def hold_drift(shop):
    shop.configure(holds_drift=True)


@pytest.mark.parametrize("meanwhile", [nothing, scale, retired_version])
def test_resume_waits_for_the_window(meanwhile):
    shop = rolled_back_outside_the_window()
    meanwhile(shop)
    resume(shop)
    assert (shop.running, shop.db.reason) == ({"db_v1"}, Reason.WINDOW_CLOSED)
    shop.configure(windows=())
    shop.runs()
    assert shop.running == {"db_v2"}


@pytest.mark.parametrize("meanwhile", [nothing, scale, hold_drift])
def test_a_service_that_crashes_on_the_chosen_version_gets_the_present_one(meanwhile):
    shop = rolled_back_outside_the_window()
    meanwhile(shop)
    assert shop.running == {"db_v1"}
    shop.swarm.rejected.add("p1")
    shop.runs()
    assert shop.running == {"db_v2"}
    assert not any(version.quarantined for version in shop.look().versions)


@pytest.mark.parametrize("attempts", [0, 1])
def test_a_rollback_to_a_revoked_value_is_undone_even_if_swarm_gives_up(attempts):
    shop = Shop()
    policy = {"MaxAttempts": attempts}
    shop.swarm.edit(shop.api, lambda spec: spec["TaskTemplate"]["RestartPolicy"].update(policy))
    shop.vault.write("db", "p3")
    shop.runs()
    shop.runs()
    shop.swarm.rejected.add("p2")
    shop.swarm.roll_back(shop.api)
    shop.runs()
    assert shop.running == {"db_v3"}


def test_a_single_crash_on_the_chosen_version_changes_nothing():
    shop = rolled_back_outside_the_window()
    (task,) = (t for t in shop.swarm.tasks([shop.api]) if t["Status"]["State"] == "running")
    shop.swarm.kill(task["ID"])
    shop.runs()
    assert shop.running == {"db_v1"}


def test_on_drift_hold_keeps_an_unused_version_that_works():
    shop = Shop()
    shop.swarm.rejected.clear()
    hold_drift(shop)
    retired_version(shop)
    shop.runs()
    assert (shop.running, shop.db.reason) == ({"db_v1"}, Reason.DRIFTED)


def test_a_rollback_to_a_revoked_hand_made_secret_is_undone():
    shop = Shop()
    shop.swarm.create_secret("db", Concealed(b"by hand"), {})
    shop.operator.pause("db", "")
    shop.deploy("db")
    shop.vault.write("db", "p3")
    shop.runs()
    resume(shop)
    shop.runs()
    shop.swarm.roll_back(shop.api)
    shop.runs()
    assert shop.running == {"db"}
    shop.swarm.rejected.add("by hand")
    shop.seconds_pass(70)  # only a full read shows the tasks of a service without a version
    assert shop.running == {"db_v3"}


def test_a_rollback_to_a_revoked_credential_is_repaired():
    assert rolled_back_outside_the_window(leased=True).running == {"db_v2"}


def test_the_choice_excuses_no_later_deploy_nor_the_rollback_of_its_repair():
    shop = rolled_back_outside_the_window()
    shop.swarm.roll_back(shop.api)
    shop.runs()
    retired_version(shop)
    shop.runs()
    assert shop.running == {"db_v2"}
    shop.swarm.roll_back(shop.api)
    shop.runs()
    assert shop.running == {"db_v2"}


def test_the_rollback_of_another_change_chooses_no_version():
    shop = Shop()
    shop.swarm.rejected.clear()
    window(shop)
    retired_version(shop)
    scale(shop)
    shop.swarm.roll_back(shop.api)
    shop.runs()
    assert shop.running == {"db_v2"}
