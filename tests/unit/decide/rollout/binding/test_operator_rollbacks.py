"""The version to which an operator went back is no damage, unless it is known not to work."""

import pytest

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


@pytest.mark.parametrize("meanwhile", [nothing, scale, retired_version])
def test_resume_waits_for_the_window(meanwhile):
    shop = rolled_back_outside_the_window()
    meanwhile(shop)
    resume(shop)
    assert (shop.running, shop.db.reason) == ({"db_v1"}, Reason.WINDOW_CLOSED)
    shop.configure(windows=())
    shop.runs()
    assert shop.running == {"db_v2"}


def test_resume_repairs_a_service_that_crashes_on_the_chosen_version():
    shop = rolled_back_outside_the_window()
    shop.swarm.rejected.add("p1")
    shop.runs()
    resume(shop)
    assert shop.running == {"db_v2"}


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
