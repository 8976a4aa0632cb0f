"""`vault kv rollback` restores a whole path, so the advice must undo no write but the bad one."""

import re

import pytest

from tests.model.harness.several_fields import App
from tests.model.harness.status import Status
from tests.support.fakes.cluster import POISON

each_form = pytest.mark.parametrize(
    "form", ["field", "files", "all"]
)  # POISON must be a whole file


def advised_versions(app):
    documents = Status(app.desired, app.former, app.plan).documents.values()
    advice = " ".join(getattr(document, "to_do", "") for document in documents)
    assert "vault kv patch" in advice
    return set(re.findall(r"vault kv rollback -version=(\d+)", advice))


@each_form
@pytest.mark.parametrize("skips", [False, True])
def test_going_back_keeps_an_earlier_rotation_of_another_field(form, skips):
    app = App(form, skips=skips)
    app.rotate("app", STRIPE_KEY="stripe-2")
    app.rotate("app", DB_PASSWORD=POISON)
    assert advised_versions(app) == {"2"}


@each_form
def test_going_back_is_not_advised_once_it_would_undo_a_later_write(form):
    app = App(form)
    app.rotate("app", DB_PASSWORD=POISON)
    assert advised_versions(app) == {"1"}
    app.rotate("app", STRIPE_KEY="stripe-2")
    assert advised_versions(app) == set()
