"""Versions with a file for each field become a secret for each field, by labels alone."""

from unittest.mock import patch

from bridge.model.reasons import State
from tests.model.harness.field_shop import FIRST
from tests.model.harness.former_fields import assert_converted, former_shop, freed, states, upgrade
from tests.support.fakes.cluster import POISON


def test_a_swarm_at_rest_keeps_its_tasks_and_its_answers():
    shop = former_shop()
    shop.patch(KEY="key-two-2")
    shop.patch(MAIL="mail-two-2")
    tasks, names = shop.tasks(), {secret.name for secret in shop.look().secrets}
    upgrade(shop)
    shop.settle()
    assert_converted(shop)
    assert (shop.tasks(), set(states(shop).values())) == (tasks, {State.SYNCED})
    assert {secret.name for secret in shop.look().secrets} <= names
    assert (freed(shop.wait()), freed(shop.wait(2))) == ({"MAIL"}, {"KEY"})
    unused = {v.secret for v in shop.look().versions if v.declared_unused_at}
    assert unused == {"shop_KEY", "shop_MAIL"}

    shop.patch(DB="db-two-2")
    assert (shop.aliases(), freed(shop.wait())) == (shop.fields, {"DB"})
    shop.operator.rollback("shop_MAIL", None, "")
    shop.settle()
    assert shop.files("mailer1") == {"USER": "user-1", "DB": "db-two-2", "MAIL": "mail-one-1"}


def test_a_failure_stays_with_the_field_that_has_caused_it():
    shop = former_shop()
    shop.patch(MAIL=POISON)
    tasks = shop.tasks()
    upgrade(shop)
    shop.settle()
    assert_converted(shop)
    assert shop.tasks() == tasks
    assert [name for name, state in states(shop).items() if state != State.SYNCED] == ["shop_MAIL"]
    assert (shop.wait()["exit_code"], shop.aliases()) == (5, FIRST)

    shop.patch(KEY="key-two-2")
    assert (freed(shop.wait()), shop.files("mailer2")["MAIL"]) == ({"KEY"}, "mail-one-1")


def test_a_rollback_stays_with_the_field_that_it_has_undone():
    shop = former_shop()
    shop.patch(MAIL="mail-wrong")
    shop.operator.rollback("shop", None, "")
    shop.settle()
    tasks = shop.tasks()
    upgrade(shop)
    shop.settle()
    assert (shop.tasks(), shop.aliases()) == (tasks, FIRST)
    shop.patch(DB="db-two-2")
    assert shop.aliases() == FIRST | {"DB": "db-two-2"}


def test_a_conversion_that_is_refused_holds_the_secret():
    shop = former_shop()
    upgrade(shop)
    with patch("bridge.loop.reconcile.convert_to_fields", return_value={"shop": "not granted"}):
        shop.seconds_pass(3)
    assert [(c.state, c.message) for c in shop.plan.conditions] == [(State.HELD, "not granted")]
