"""Whatever contains a held or failed value waits with it, and is released with it."""

import pytest

from bridge.model.reasons import Reason
from tests.model.harness.field_shop import ALL, FieldShop, entry_for
from tests.support.fakes.application import Application
from tests.unit.decide.aliases.stack import make_database

OLD, NEW = "first-password", "second-password"
each_form = pytest.mark.parametrize(
    "secrets", [(ALL,), (entry_for("PW"), entry_for("URL"), entry_for("KEY"))], ids=["all", "each"]
)


def url(password):
    return f"postgres://shop:{password}@db/shop"


def new_shop(secrets):
    first = {"PW": OLD, "URL": url(OLD), "KEY": "first-api-key"}
    return FieldShop(secrets, first, {"db": ("PW",), "web": ("URL",), "pay": ("KEY",)})


@each_form
def test_a_url_waits_for_the_database_that_holds_its_password(secrets):
    shop = new_shop(secrets)
    shop.swarm.edit(shop.ids["db"], make_database)
    shop.settle()
    shop.patch(PW=NEW, URL=url(NEW), KEY="second-api-key")
    shop.deploy("web")
    assert (shop.files("web"), shop.aliases()["URL"]) == ({"URL": url(OLD)}, url(OLD))
    assert shop.files("pay") == {"KEY": "second-api-key"}

    shop.operator.approve("shop_PW", "")
    shop.settle()
    assert (shop.files("db"), shop.files("web")) == ({"PW": NEW}, {"URL": url(NEW)})


@each_form
def test_a_url_waits_with_a_password_that_has_failed(secrets):
    shop = new_shop(secrets)
    refused = {NEW}
    shop.swarm.applications["db"] = Application(logs_in=refused.isdisjoint)
    shop.patch(PW=NEW)
    shop.patch(URL=url(NEW))
    assert shop.files("web") == {"URL": url(OLD)}
    (condition,) = (c for c in shop.plan.conditions if c.name == "shop_URL")
    assert condition.reason == Reason.FAILED_ELSEWHERE

    refused.clear()
    shop.operator.retry("shop_PW", "")
    shop.settle()
    assert (shop.files("db"), shop.files("web")) == ({"PW": NEW}, {"URL": url(NEW)})
