"""No value is listed as unused or revocable while a task has it, under whatever name."""

from dataclasses import replace

import pytest

from bridge.model.configuration.desired import Retain
from tests.model.harness import several_fields
from tests.model.harness.several_fields import (
    FIRST,
    RAW,
    assert_frees_nothing,
    each_form,
    revocable,
    secret,
)

DB = secret("db", RAW["DB_PASSWORD"], "worker")


class App(several_fields.App):
    def delete(self, number):
        self.vault.delete("app", number)
        self.settle()

    def published(self):
        verdicts = self.answers(replace(self.goal(), until_unused=False))
        return [verdict.status for verdict in verdicts.values() if verdict.status]


@each_form
def test_swapped_values_are_not_freed(form):
    app = App(form)
    app.rotate("app", JWT_SECRET="stripe-1", STRIPE_KEY="jwt-1")
    assert_frees_nothing(app.wait())
    assert app.wait()["fields"]["moved"] == ("JWT_SECRET", "STRIPE_KEY")
    assert app.revocable == set()
    assert app.published()
    for status in app.published():
        assert "unused" not in (status.former, *status.summary.split())
        assert not any(outcome.freed or outcome.state == "done" for outcome in status.outcomes)

    app.delete(1)
    app.rotate("app", note="the swap can no longer be read")
    assert app.revocable == set()


@pytest.mark.parametrize("form", ["dotenv", "all"])
def test_a_moved_value_is_freed_once_its_new_field_is_replaced(form):
    app = App(form)
    app.rotate("app", STRIPE_OLD="stripe-1", STRIPE_KEY="stripe-2", DB_PASSWORD="db-2")
    assert_frees_nothing(app.wait("STRIPE_KEY"))
    assert revocable(app.wait("DB_PASSWORD")) == app.revocable == {("DB_PASSWORD", 1)}

    app.rotate("app", STRIPE_OLD="none")
    assert revocable(app.wait()) == {("STRIPE_OLD", 2)}
    assert ("STRIPE_KEY", 1) in app.revocable


def test_files_show_a_move_from_a_version_that_cannot_be_read():
    app = App("all")
    app.delete(1)
    app.rotate("app", STRIPE_OLD="stripe-1", STRIPE_KEY="stripe-2")
    assert_frees_nothing(app.wait("STRIPE_KEY"))
    assert app.revocable == set()


@pytest.mark.parametrize("form", ["dotenv", "all"])
def test_a_renamed_field_is_not_freed(form):
    app = App(form)
    app.put(DB_PASSWORD="db-1", JWT_SECRET="jwt-1", STRIPE="stripe-1")
    if form != "all":  # there the other fields need no approval
        app.run("approve app --wait")
    app.settle()
    assert app.revocable == set()


def test_a_pruned_version_frees_only_its_own_replaced_values():
    app = App("json", DB)
    app.configure(retain=Retain(1, 0.0))
    app.run("pause db")
    app.rotate("app", DB_PASSWORD="db-2")
    app.rotate("app", JWT_SECRET="jwt-3")
    app.put(**FIRST)
    app.run("approve app")  # it looks like a write from an old copy
    app.settle()
    assert revocable(app.wait()) - {("DB_PASSWORD", 2)} == {("DB_PASSWORD", 3), ("JWT_SECRET", 3)}


def test_a_field_that_another_secret_knows_to_be_unchanged_is_not_replaced():
    app = App("dotenv", DB)
    app.delete(1)
    app.rotate("app", STRIPE_KEY="stripe-2")
    assert_frees_nothing(app.wait("DB_PASSWORD"))
    assert ("DB_PASSWORD", 1) not in revocable(app.wait())

    result = app.wait("STRIPE_KEY")
    assert (result["exit_code"], result["fields"]["not_compared"]) == (0, ("STRIPE_KEY",))
    assert "counts as replaced" in result["text"]
    assert "No task has" not in result["text"]


def test_a_value_that_returns_from_an_unreadable_version_is_not_freed():
    app = App("dotenv")
    app.rotate("app", STRIPE_KEY="stripe-2")
    app.delete(1)
    app.rotate("app", STRIPE_KEY="stripe-1", DB_PASSWORD="db-2")
    app.run("approve app")  # it looks like a write from an old copy
    app.settle()
    assert ("STRIPE_KEY", 1) not in app.revocable
    assert ("STRIPE_KEY", 2) in app.revocable


def test_a_version_too_old_to_be_compared_is_not_freed(monkeypatch):
    monkeypatch.setattr("bridge.apply.content_dates._MAX_VERSIONS_COMPARED", 1)
    app = App("dotenv")
    app.rotate("app", STRIPE_KEY="stripe-2")
    app.delete(1)
    app.rotate("app", STRIPE_KEY="stripe-1", DB_PASSWORD="db-2")
    app.run("approve app")  # it looks like a write from an old copy
    app.settle()
    assert app.revocable == {("STRIPE_KEY", 2), ("DB_PASSWORD", 2)}


def test_a_value_that_came_back_is_not_freed_while_a_paused_secret_has_it():
    app = App("field", DB, skips=False)
    app.configure(retain=Retain(1, 0.0))
    app.run("pause db")
    for write in ({"DB_PASSWORD": "db-3"}, {"note": "n"}, {"DB_PASSWORD": "db-1"}):
        app.rotate("app", **write)
    app.rotate("app", DB_PASSWORD="db-2")
    assert "db-1" in app.values
    assert ("DB_PASSWORD", 4) not in app.revocable


@pytest.mark.parametrize("form", ["field", "dotenv"])
@pytest.mark.parametrize("rest", ["", "="])
def test_a_value_that_was_typed_as_a_name_is_not_recorded(form, rest):
    typed = "c2VjcmV0LXZhbHVlLTEyMzQ1Njc4OTA"
    app = App(form)
    app.rotate("app", **{typed: rest}, DB_PASSWORD="db-2")
    result = app.wait()
    assert_frees_nothing(result)
    assert result["fields"]["added"]
    assert typed not in str(result)

    app.put(**FIRST)
    assert typed not in str([app.wait(), *(v.fields for v in app.look().versions)])


def test_a_write_is_not_confirmed_if_the_former_names_are_unknown():
    app = App("dotenv")
    app.forget_records()
    app.delete(1)
    app.rotate("app", STRIPE_KYE="stripe-2")
    assert_frees_nothing(app.wait())
    assert app.wait("STRIPE_KEY")["fields"]["not_compared"] == ("STRIPE_KEY",)
