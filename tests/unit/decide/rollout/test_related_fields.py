"""Fields of one path of which a test, a failure or a rollback concerns only some."""

import re
from dataclasses import replace

import pytest

from bridge.model.configuration.notification import Receiver
from bridge.model.configuration.probe import Engine, Precheck
from bridge.model.cycle.plan import CycleReport
from bridge.operate.refusal import RequestRefused
from bridge.report.notifications.problems import cycle_facts
from bridge.report.notifications.routing import INITIAL_RECEIVER_STATE, messages_of
from bridge.report.revocation import revocation_lines
from bridge.report.status.table import status_json
from tests.model.harness.field_shop import ALL, FIRST, FieldShop, listing
from tests.model.harness.providers import refusing_only_typos
from tests.support.fakes import POISON
from tests.support.fakes.application import Application
from tests.support.pem import ISSUER, make_pair

PASSWORD = Precheck(engine=Engine.REDIS, host="db", port=6379, user_field="", password_field="DB")
LOGIN = replace(PASSWORD, user_field="USER")


@pytest.fixture(autouse=True)
def every_precheck_passes():
    with refusing_only_typos():
        yield


def advice(shop):
    return " ".join(revocation_lines(shop.plan.conditions))


def test_a_tested_write_does_not_vouch_for_an_earlier_untested_one():
    secret = replace(listing("DB", "KEY"), prechecks=(PASSWORD,))
    shop = FieldShop((secret,), {"DB": "db-one-1", "KEY": "key-one-1"}, {"api": ("DB", "KEY")})
    shop.patch(DB="db-two-2")
    assert "You can revoke" in advice(shop)
    assert status_json(shop.plan.conditions)["secrets"][0]["tested"] is True

    shop.patch(KEY="key-wrong")
    shop.patch(DB="db-three-3")
    (status,) = status_json(shop.plan.conditions)["secrets"]
    answers = {(v["field"], v["replaced_by"], v["answer"]) for v in status["former"]}
    assert answers == {("DB", 2, "revoke"), ("KEY", 3, "test first"), ("DB", 4, "revoke")}
    assert status["tested"] is False
    for line in revocation_lines(shop.plan.conditions):
        assert ("You can revoke" in line, "untested" in line) == ("DB of" in line, "KEY of" in line)
    assert shop.wait(assumes_tested=False)["exit_code"] == 0


def test_an_untested_field_does_not_hold_the_tested_one_of_its_write():
    shop = FieldShop((replace(ALL, prechecks=(PASSWORD,)),), mounts={"api": ("DB", "KEY")})
    shop.patch(DB="db-two-2", KEY="key-two-2")
    result = shop.wait(fields=("DB",), assumes_tested=False)
    assert (result["exit_code"], result["tested"]) == (0, True)
    for fields in ((), ("KEY",)):
        result = shop.wait(fields=fields, assumes_tested=False)
        assert result["exit_code"] == 3
        assert "former value of KEY. The new one is untested" in result["text"]
        assert "Do not revoke the former value of KEY." in result["text"]


@pytest.mark.parametrize("request_", ["rollback", "pause"])
def test_no_service_gets_a_login_that_the_precheck_has_not_tried(request_):
    shop = FieldShop((replace(ALL, prechecks=(LOGIN,)),), mounts={"api": ("USER", "DB")})
    if request_ == "pause":
        shop.operator.pause("shop_USER", "")
    shop.patch(USER="user-2")
    if request_ == "rollback":
        shop.operator.rollback("shop_USER", None, "")
        shop.settle()

    shop.patch(DB="db-two-2")
    assert shop.files("api") == {"USER": "user-1", "DB": "db-one-1"}
    assert shop.wait()["exit_code"] == 3

    shop.operator.resume("shop_USER", "")
    shop.settle()
    assert shop.files("api") == {"USER": "user-2", "DB": "db-two-2"}


@pytest.mark.parametrize(("web", "checks"), [(("USER",), ()), (("USER", "DB"), (PASSWORD,))])
def test_a_service_that_has_baked_on_a_failed_write_leaves_all_of_it(web, checks):
    secret = replace(ALL, prechecks=checks)
    shop = FieldShop((secret,), mounts={"a_worker": ("USER", "DB"), "web": web})
    shop.configure_rollout(bake=15.0, starts_with_one=False)
    shop.swarm.applications["web"] = Application(logs_in=lambda v: "user-typo" not in v, start=8)
    shop.write(USER="user-typo", DB="db-two-2")
    shop.seconds_pass(150)
    assert shop.files("a_worker") == {"USER": "user-1", "DB": "db-one-1"}
    assert shop.aliases() == FIRST


@pytest.mark.parametrize("checks", [(), (LOGIN,)])
def test_half_of_a_resumed_write_does_not_reach_a_deploy(checks):
    shop = FieldShop((replace(ALL, prechecks=checks),), mounts={"api": ("USER", "DB")})
    shop.patch(USER="user-2", DB="db-two-2")
    shop.operator.rollback("shop", None, "")
    shop.settle()
    shop.operator.resume("shop_DB", "")
    shop.settle()
    shop.deploy("api")
    assert shop.files("api") == {"USER": "user-1", "DB": "db-one-1"}

    shop.operator.resume("shop_USER", "")
    shop.settle()
    assert shop.aliases() == FIRST | {"USER": "user-2", "DB": "db-two-2"}


def test_a_rollback_of_a_password_takes_its_user_along_and_nothing_else():
    shop = FieldShop((replace(ALL, prechecks=(LOGIN,)),), mounts={"api": ("USER", "DB", "KEY")})
    shop.patch(USER="user-2", DB="db-two-2", KEY="key-two-2")
    assert "shop_USER makes a pair" in shop.operator.rollback("shop_DB", None, "")
    shop.settle()
    assert shop.files("api") == {"USER": "user-1", "DB": "db-one-1", "KEY": "key-two-2"}


def test_a_rollback_of_a_user_does_not_bring_a_deleted_password_back():
    shop = FieldShop((replace(ALL, prechecks=(LOGIN,)),), mounts={"api": ("USER", "DB")})
    deleted = shop.patch(DB="db-two-2")
    shop.patch(USER="user-2", DB="db-three-3")
    shop.vault.delete("app", deleted)
    shop.settle()
    with pytest.raises(RequestRefused, match="shop_DB_v2, which is deleted in Vault"):
        shop.operator.rollback("shop_USER", None, "")
    shop.settle()
    assert shop.files("api") == {"USER": "user-2", "DB": "db-three-3"}


def test_a_success_says_of_which_write_nothing_may_be_revoked():
    shop = FieldShop()
    shop.patch(MAIL=POISON)
    shop.patch(KEY="key-two-2")
    result = shop.wait()
    assert result["exit_code"] == 0
    assert "An earlier write to shop_MAIL is not confirmed: revoke nothing" in result["text"]
    assert "Do not revoke the former value" not in result["text"]


def test_the_advice_during_a_pause_of_the_path_ends_it():
    shop = FieldShop()
    shop.operator.pause("shop", "")
    shop.patch(USER="user-2", DB="db-two-2")
    (name,) = set(re.findall(r"`vault-bridge resume (\w+)`", shop.wait()["text"]))
    shop.operator.resume(name, "")
    shop.settle()
    assert shop.wait()["exit_code"] == 0


@pytest.mark.parametrize(
    ("pattern", "is_told"), [("shop", True), ("shop_MAIL", True), ("sho", False)]
)
def test_a_receiver_for_a_path_hears_of_the_failure_of_its_field(pattern, is_told):
    shop, receiver = FieldShop(), Receiver(url_file="url", secrets=(pattern,))

    def notify(state, **report):
        facts = cycle_facts(CycleReport(at=shop.clock(), took=0.0, **report), "default")
        return messages_of(receiver, state, facts)

    _, state = notify(INITIAL_RECEIVER_STATE, world=shop.former, plan=shop.plan)
    shop.patch(MAIL=POISON)
    messages, state = notify(state, world=shop.former, plan=shop.plan)
    assert any("Roll failed: shop_MAIL" in message.title for message in messages) == is_told

    _, state = notify(state, error="the swarm does not answer")
    assert any(problem.subject.secret for problem in state.descriptions) == is_told


def test_a_certificate_that_has_expired_frees_neither_half_of_the_former_pair():
    old, new = make_pair("web", ISSUER, days=800), make_pair("web", ISSUER, days=400)
    shop = FieldShop(first={"cert": old.cert, "key": old.key}, mounts={"web": ("cert", "key")})
    shop.patch(cert=new.cert, key=new.key)
    assert shop.wait(assumes_tested=False)["exit_code"] == 0

    shop.clock.now = new.certificate.not_valid_after_utc.timestamp() + 1
    shop.settle()
    assert shop.wait(assumes_tested=False)["exit_code"] == 3
    assert "You can revoke" not in advice(shop)
