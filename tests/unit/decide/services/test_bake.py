"""The bake overlaps the service's ``monitor``, and ends no sooner than Swarm's update."""

from dataclasses import replace

import pytest

from bridge.model.reasons import Reason
from bridge.model.text.times import parse_seconds
from tests.support.fakes import LATE
from tests.unit.decide.files_shop import Shop


def shop_with(bake, monitor, action="rollback"):
    shop = Shop()
    shop.write()
    shop.desired = replace(shop.desired, rollout=replace(shop.desired.rollout, bake=bake))
    settings = {"Monitor": monitor * 10**9, "FailureAction": action}
    shop.swarm.edit(shop.service, lambda spec: spec["UpdateConfig"].update(settings))
    shop.cycles_come_to_rest()
    return shop


def newest(shop):
    return shop.look().versions_of("default", "db")[0]


def seconds_up_when_good(shop):
    """Let the rollout end, and return for how long its task had run by then."""
    for _ in range(220):
        shop.seconds_pass(1)
        if newest(shop).good and newest(shop).identity.version == 2:
            break
    assert shop.swarm.service(shop.service)["UpdateStatus"]["State"] == "completed"
    (task,) = (task for task in shop.look().tasks if task.running)
    return parse_seconds(newest(shop).good) - task.state_at


@pytest.mark.parametrize(("bake", "monitor"), [(29, 29), (29, 5), (5, 29)])
def test_a_version_is_good_after_the_longer_of_bake_and_monitor(bake, monitor):
    shop = shop_with(bake, monitor)
    shop.vault.write("db", "p2")
    assert 29 <= seconds_up_when_good(shop) <= 32


@pytest.mark.parametrize(("check", "seconds"), [(None, 192), ({"Test": ["NONE"]}, 30)])
def test_the_image_is_assumed_to_have_a_health_check_unless_the_spec_disables_it(check, seconds):
    shop = shop_with(bake=30, monitor=5)
    if check:
        shop.swarm.edit(
            shop.service,
            lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Healthcheck=check),
        )
        shop.seconds_pass(10)
    shop.vault.write("db", "p2")
    assert seconds <= seconds_up_when_good(shop) <= seconds + 3


def test_no_version_is_good_while_swarm_has_yet_to_finish_the_update():
    shop = shop_with(bake=2, monitor=30)
    shop.vault.write("db", "p2")
    for _ in range(28):
        shop.seconds_pass(1)
        assert newest(shop).identity.version == 1 or not newest(shop).good
    assert shop.swarm.service(shop.service)["UpdateStatus"]["State"] == "updating"
    assert newest(shop).is_rolling_to(shop.service)


def test_a_task_that_is_replaced_within_monitor_starts_the_bake_again():
    shop = shop_with(bake=30, monitor=30, action="continue")
    shop.vault.write("db", LATE)
    shop.seconds_pass(90)
    assert not newest(shop).good
    assert shop.plan.conditions[0].reason == Reason.ROLL_FAILED
