"""The conversion to a secret for each field, during a rollout and with a crash."""

import pytest

from tests.model.harness.field_shop import FIRST, MOUNTS
from tests.model.harness.former_fields import assert_converted, former_shop, freed, upgrade
from tests.support.fakes import Crash
from tests.support.fakes.cluster import POISON


@pytest.mark.parametrize("value", ["db-two-2", POISON])
@pytest.mark.parametrize("seconds", [2, 3, 5, 8, 12])
def test_a_rollout_under_way_ends_as_without_the_upgrade(seconds, value):
    shops = former_shop(), former_shop()
    for shop in shops:
        shop.write(DB=value)
        shop.seconds_pass(seconds)
    control, shop = shops
    upgrade(shop)
    control.settle()
    shop.settle()
    assert_converted(shop)
    assert [shop.files(name) for name in MOUNTS] == [control.files(name) for name in MOUNTS]
    assert len(shop.tasks()) <= len(control.tasks())
    answers = [(each.wait()["exit_code"], freed(each.wait()), each.aliases()) for each in shops]
    assert answers[0] == answers[1]


@pytest.mark.parametrize("writes", [0, 4, 9, 13, 14])
def test_a_crash_at_any_write_changes_nothing(writes):
    shop = former_shop()
    shop.patch(KEY="key-two-2")
    shop.patch(MAIL=POISON)
    tasks = shop.tasks()
    upgrade(shop)
    shop.cycle_with_trouble(writes, True, Crash())
    shop.settle()
    assert_converted(shop)
    assert (shop.tasks(), shop.aliases()) == (tasks, FIRST | {"KEY": "key-two-2"})
    assert (shop.wait()["exit_code"], freed(shop.wait(2))) == (5, {"KEY"})
