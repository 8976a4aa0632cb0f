"""`wait --until unused` gives one answer to a write, however the path's fields are mapped."""

from dataclasses import replace
from itertools import pairwise

import pytest

from bridge.cli.wait.follow import poll_until_final
from bridge.model.configuration.desired import Content, Format, Retain
from bridge.model.versions.labels import FIELDS
from bridge.servers.label_writes import write_labels
from tests.model.harness.fields import current_version
from tests.model.harness.operated import entry
from tests.model.harness.several_fields import Waiting, assert_frees_nothing, revocable
from tests.support.rollout_rules import serial_rollout

FIRST = {"DB_PASSWORD": "db-1", "JWT_SECRET": "jwt-1", "STRIPE_KEY": "stripe-1"}
FILES = tuple((name, Content(format=Format.RAW, field=name)) for name in FIRST)
TEMPLATE = "{{ DB_PASSWORD }} {{ JWT_SECRET }} {{ STRIPE_KEY }}"
FORMS = {
    "field": [entry(name.lower(), "app", format=Format.RAW, field=name) for name in FIRST],
    "files": [entry("app", format=Format.FILES, files=FILES)],
    "files: all": [entry("app", format=Format.FILES, every_field=True)],
    "json": [entry("app", format=Format.JSON)],
    "dotenv": [entry("app", format=Format.DOTENV)],
    "template": [entry("app", format=Format.TEMPLATE, template=TEMPLATE)],
}


class App(Waiting):
    """The service ``api``, at rest on the first version of the path ``app``."""

    def __init__(self, form):
        super().__init__(app=FIRST)
        secrets = tuple(replace(secret, aliases=()) for secret in FORMS[form])
        self.configure(secrets=secrets, rollout=serial_rollout(bake=1.0))
        self.settle()

    def settle(self):
        self.cycles_come_to_rest()


@pytest.mark.parametrize("form", FORMS)
def test_a_first_version_a_typo_a_rotation_a_leak_and_a_dropped_field(form):
    app = App(form)
    assert_frees_nothing(app.wait())

    app.rotate("app", STRIPE_KYE="stripe-2")
    result = app.wait()
    assert_frees_nothing(result)
    assert result["text"].count("STRIPE_KYE was added") == 1
    assert_frees_nothing(app.wait("STRIPE_KEY"))

    app.rotate("app", STRIPE_KEY="stripe-2")
    result = app.wait()
    assert (result["exit_code"], result["fields"]["replaced"]) == (0, ("STRIPE_KEY",))
    assert {"DB_PASSWORD", "JWT_SECRET"} <= set(result["fields"]["unchanged"])
    assert revocable(result) == {("STRIPE_KEY", 2)}
    assert_frees_nothing(app.wait("STRIPE_KEY", "DB_PASSWORD"))

    app.vault.destroy("app", 2)
    app.settle()
    assert {name for name, _ in revocable(app.wait())} == {"STRIPE_KEY"}

    app.rotate("app", DB_PASSWORD="db-2", JWT_SECRET="jwt-2", MAIL_TOKEN="mail-1")
    result = app.wait()
    assert_frees_nothing(result)
    assert "`--field DB_PASSWORD --field JWT_SECRET`" in result["text"]
    result = app.wait("JWT_SECRET")
    assert (result["exit_code"], revocable(result)) == (0, {("JWT_SECRET", 3)})
    assert "DB_PASSWORD" not in result["text"]

    app.vault.put("app", {"DB_PASSWORD": "db-3"})
    app.settle()
    assert app.wait()["exit_code"] == 3


def test_a_value_that_cannot_be_compared_is_freed_only_by_name():
    app = App("dotenv")
    app.patch("app", STRIPE_KEY="stripe-2")
    app.vault.destroy("app", 1)
    app.settle()
    result = app.wait()
    assert_frees_nothing(result)
    assert result["fields"]["not_compared"] == tuple(FIRST)
    assert "not compared" in result["text"]
    assert "only what you have replaced of version 1" in app.wait("STRIPE_KEY")["text"]

    app.patch("app", STRIPE_KYE="stripe-3")
    app.vault.destroy("app", 2)
    app.settle()
    assert_frees_nothing(app.wait())


def test_a_field_that_a_patch_brings_back_is_no_misspelling():
    app = App("field")
    app.vault.put("app", {"DB_PASSWORD": "db-2", "JWT_SECRET": "jwt-1"})
    app.settle()
    app.rotate("app", STRIPE_KEY="stripe-1")
    result = app.wait()
    assert (result["exit_code"], revocable(result)) == (0, {("DB_PASSWORD", 1)})


@pytest.mark.parametrize(("form", "code"), [("dotenv", 3), ("template", 3), ("field", 0)])
def test_without_a_record_only_named_fields_can_be_judged(form, code):
    app = App(form)
    app.rotate("app", STRIPE_KEY="stripe-2")
    for version in app.look().versions:
        write_labels(app.swarm, version.id, {}, frozenset({FIELDS}))
    app.restart()
    app.settle()
    result = app.wait()
    assert result["exit_code"] == code
    assert bool(result["fields"]["not_compared"]) == (form == "template")


def test_an_added_field_is_no_rotation_once_its_version_is_pruned():
    app = App("dotenv")
    app.configure(retain=Retain(1, 0.0))
    app.rotate("app", STRIPE_KYE="stripe-2")
    typo = current_version(app, "app")
    for _ in range(3):
        app.rotate("app")
    assert_frees_nothing(app.wait(version=typo))


def test_progress_is_about_the_replaced_field_alone():
    app = App("field")
    app.patch("app", STRIPE_KEY="stripe-2")
    goal, lines, slept = app.goal(), [], []

    def poll():
        app.tick()
        app.cycle()
        polls.append(len(lines))
        return app.answers(goal)

    polls = []
    poll_until_final(poll, 300, lines.append, lambda: len(slept), slept.append)
    assert all(later - earlier <= 1 for earlier, later in pairwise(polls))
    assert lines[-1].startswith("default/stripe_key (STRIPE_KEY): ")
    print(*lines, app.wait()["text"], sep="\n")
