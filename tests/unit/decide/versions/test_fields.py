"""The same writes to a path with several fields get the same answers, however it is mapped."""

from dataclasses import replace

import pytest

from bridge.model.configuration.desired import (
    Content,
    Format,
    Retain,
)
from bridge.model.reasons import Reason, State
from tests.model.harness.several_fields import FIRST, RAW, App, each_form, secret


@each_form
@pytest.mark.parametrize(
    ("write", "replaced", "added"),
    [
        pytest.param({"MAIL_TOKEN": "mail-1"}, set(), {"MAIL_TOKEN"}, id="add"),
        pytest.param({"STRIPE_KEY": "stripe-2"}, {"STRIPE_KEY"}, set(), id="rotate"),
        pytest.param({"STRIPE_KYE": "stripe-2"}, set(), {"STRIPE_KYE"}, id="misspell"),
    ],
)
def test_only_a_replaced_value_is_freed_and_counts_as_a_rotation(form, write, replaced, added):
    app = App(form)
    app.rotate("app", **write)
    assert (app.changed("replaced"), app.changed("added")) == (replaced, added)
    assert app.revocable == {(name, 1) for name in replaced}
    assert app.is_rotation == bool(replaced)
    assert app.wait_until_unused() == (0 if replaced else 3)
    # The other fields go on aging.
    assert (
        min(v.content_dates.created for v in app.newest())
        == app.vault.documents["app"]["versions"]["1"]["created_time"]
    )


@each_form
def test_a_dropped_field_is_held_and_the_advice_ends_the_hold(form):
    app = App(form)
    before = app.values
    app.put(DB_PASSWORD="db-1", STRIPE_KEY="stripe-1")
    (held,) = (condition for condition in app.plan.conditions if condition.state == State.HELD)
    assert "JWT_SECRET" in held.message
    assert "`vault kv rollback`" in app.advice(held.name)
    assert (app.values, app.revocable, app.wait_until_unused()) == (before, set(), 3)

    app.put(**FIRST)
    app.rotate("app", STRIPE_KEY="stripe-2")
    assert {condition.state for condition in app.plan.conditions} == {State.SYNCED}
    assert {name for name, _ in app.revocable} == {"STRIPE_KEY"}
    assert app.wait_until_unused() == 0


@each_form
@pytest.mark.parametrize("skips", [False, True])
def test_destroying_a_leaked_field_frees_no_other(form, skips):
    app = App(form, skips=skips)
    app.rotate("app", note="the leaked value is copied into this version")
    app.rotate("app", STRIPE_KEY="stripe-2")
    for number in (1, 2):
        app.vault.destroy("app", number)
    app.settle()
    assert {name for name, _ in app.revocable} <= {"STRIPE_KEY"}
    assert app.wait_until_unused() == 0
    app.rotate("app", owner="later")
    assert {name for name, _ in app.revocable} <= {"STRIPE_KEY"}


@pytest.mark.parametrize("has_record", [True, False])
def test_a_dropped_variable_is_freed_once_it_is_approved(has_record):
    app = App("dotenv")
    if not has_record:
        app.forget_records()
    app.put(DB_PASSWORD="db-1", STRIPE_KEY="stripe-1")
    assert app.condition("app").reason == Reason.CONTENT_DAMAGED
    app.run("approve app --wait")
    app.settle()
    assert (app.revocable, app.is_rotation) == ({("JWT_SECRET", 1)}, False)


@pytest.mark.parametrize("form", ["json", "dotenv"])
@pytest.mark.parametrize("is_readable", [True, False])
def test_a_field_that_was_always_empty_is_missed_but_not_named(form, is_readable):
    app = App(form)
    app.put(**FIRST, c2VjcmV0="")
    if not is_readable:
        app.vault.destroy("app", 2)
    app.put(**FIRST)
    assert app.condition("app").reason == Reason.CONTENT_DAMAGED
    assert "c2VjcmV0" not in repr((app.condition("app"), app.look().verdicts))


def test_an_empty_field_may_get_a_value_but_not_make_way_for_another():
    app = App("dotenv")
    app.put(**FIRST, PROXY="")
    app.put(**FIRST, MAIL_TOKEN="mail-1")
    assert app.condition("app").reason == Reason.CONTENT_DAMAGED
    app.put(**FIRST, PROXY="proxy-1")
    assert app.condition("app").reason != Reason.CONTENT_DAMAGED


def test_values_that_were_not_compared_count_as_replaced_but_are_not_listed():
    app = App("dotenv")
    app.vault.destroy("app", 1)
    app.put(**FIRST, MAIL_TOKEN="mail-1")
    assert app.changed("replaced") == app.changed("uncompared") == set(FIRST)
    assert (app.changed("added"), app.revocable) == ({"MAIL_TOKEN"}, set())


def test_a_version_without_a_record_is_compared_in_vault():
    app = App("dotenv")
    app.forget_records()
    app.rotate("app", STRIPE_KEY="stripe-2")
    assert app.revocable == {("STRIPE_KEY", 1)}
    app.forget_records()
    app.settle()
    assert app.revocable == set()


def test_a_password_is_not_unused_while_a_task_has_it_in_another_format():
    app = App("field")
    password, *others = app.desired.secrets
    app.configure(secrets=(replace(password, content=Content(format=Format.JSON)), *others))
    app.rotate("app", note="the same password")
    assert app.revocable == set()
    app.rotate("app", DB_PASSWORD="db-2")
    assert app.revocable == {("DB_PASSWORD", 1), ("DB_PASSWORD", 2)}

    app.run("pause db_password")
    app.move_by_hand(app.api, "db_password", 2)
    app.seconds_pass(10)
    assert "db-1" in app.values
    assert app.revocable == set()


def test_a_value_is_not_unused_while_another_secret_has_it_in_an_earlier_version():
    app = App("dotenv", secret("db", RAW["DB_PASSWORD"], "worker"), skips=False)
    app.run("pause db")
    app.rotate("app", STRIPE_KEY="stripe-2")
    app.rotate("app", DB_PASSWORD="db-2")
    assert "db-1" in app.values
    assert "DB_PASSWORD" not in {name for name, _ in app.revocable}


def test_a_freed_field_stays_so_during_the_rotation_of_another():
    app = App("dotenv")
    app.rotate("app", STRIPE_KEY="stripe-2")
    app.run("pause app")
    app.rotate("app", DB_PASSWORD="db-2")
    assert app.revocable == {("STRIPE_KEY", 1)}


@pytest.mark.parametrize("has_record", [True, False])
def test_a_destroyed_version_in_between_frees_no_equal_value(has_record):
    app = App("field", skips=False)
    app.configure(retain=Retain(5, 0.0))
    for number in (2, 3, 4):
        app.rotate("app", STRIPE_KEY=f"stripe-{number}")
    if not has_record:
        app.forget_records()
    app.vault.destroy("app", 2)
    app.settle()
    assert app.condition("db_password").unused == ()
    assert app.condition("stripe_key").unused == (1, 3)
