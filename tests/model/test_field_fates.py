"""Each field of `files: all` has its own fate, as if it had an entry of its own."""

import json
import os
import random
from contextlib import suppress

import pytest

from bridge.model.reasons import Reason, State
from bridge.operate.refusal import RequestRefused
from bridge.operate.requests import Operator
from tests.model.harness.field_shop import FIRST, FORMS, MOUNTS, FieldShop
from tests.support.fakes.cluster import POISON


@pytest.fixture(params=FORMS)
def shop(request):
    return FieldShop(FORMS[request.param])


def freed(result):
    assert result["exit_code"] == 0, result["text"]
    return {name for value in result["freed"] for name in value["fields"]}


def tasks_with(shop, value):
    values = ({shop.swarm.value(id_) for id_ in task.secret_ids} for task in shop.look().tasks)
    return sum(value in each for each in values)


def test_a_failed_typo_neither_comes_again_nor_holds_another_field(shop):
    typo = shop.patch(MAIL=POISON)
    tried = tasks_with(shop, POISON)
    assert tried

    shop.patch(DB="db-two-2")
    assert shop.files("mailer2") == {"USER": "user-1", "DB": "db-two-2", "MAIL": "mail-one-1"}
    assert freed(shop.wait()) == {"DB"}
    assert "An earlier write to shop_MAIL is not confirmed" in shop.wait()["text"]
    assert "from before v2" not in shop.wait()["text"]

    leak = shop.patch(KEY="key-two-2")
    shop.deploy("pay")
    assert shop.files("pay") == {"KEY": "key-two-2"}
    assert tasks_with(shop, POISON) <= tried
    assert shop.aliases()["MAIL"] == "mail-one-1"

    shop.patch(USER="user-2")
    assert freed(shop.wait(leak)) == {"KEY"}
    assert shop.wait(typo)["exit_code"] == 5


def test_the_same_typo_again_is_no_success(shop):
    shop.patch(MAIL=POISON)
    shop.patch(MAIL=POISON)
    assert shop.wait(until_unused=False)["exit_code"] == 5


def test_the_correction_of_one_half_brings_the_other_half_too(shop):
    shop.patch(USER=POISON, DB="db-two-2")
    shop.patch(KEY="key-two-2")
    assert shop.files("api") == {"USER": "user-1", "DB": "db-one-1", "KEY": "key-two-2"}
    shop.patch(USER="user-2")
    assert shop.files("api") == {"USER": "user-2", "DB": "db-two-2", "KEY": "key-two-2"}


@pytest.mark.parametrize("restarts", [False, True])
def test_half_of_a_write_stays_held_with_its_other_half_and_holds_nothing_else(restarts):
    shop = FieldShop()
    shop.patch(KEY="key-two-2")
    shop.patch(KEY="key-three-3")
    shop.patch(USER="user-2", DB="")
    shop.patch(KEY="key-five-5")
    if restarts:
        shop.restart()
        shop.settle()
    assert shop.files("api") == {"USER": "user-1", "DB": "db-one-1", "KEY": "key-five-5"}
    assert "rollback" not in shop.status().documents["secrets/shop"].to_do


@pytest.mark.parametrize("earlier", [{"OLD": None}, {"MAIL": ""}])
def test_a_rollback_of_the_path_takes_the_latest_write_and_no_other(earlier):
    shop = FieldShop(first=FIRST | {"OLD": "unmounted"})
    shop.patch(KEY="key-two-2")
    shop.patch(**earlier)
    shop.patch(DB="db-wrong")
    shop.operator.rollback("shop", None, "")
    shop.settle()
    assert shop.files("api") == {"USER": "user-1", "DB": "db-one-1", "KEY": "key-two-2"}


def test_a_write_that_only_added_a_field_cannot_be_rolled_back():
    shop = FieldShop()
    shop.patch(KEY="key-two-2")
    shop.patch(NEW="new-value")
    with pytest.raises(RequestRefused):
        shop.operator.rollback("shop", None, "")


def test_two_patches_within_one_poll_are_two_writes(shop):
    shop.write(MAIL=POISON)
    shop.patch(DB="db-two-2")
    assert shop.files("mailer1") == {"USER": "user-1", "DB": "db-two-2", "MAIL": "mail-one-1"}


def test_a_rollback_takes_only_its_field(shop):
    shop.patch(MAIL="mail-wrong")
    shop.patch(KEY="key-two-2")
    shop.operator.rollback("shop_MAIL", None, "")
    shop.settle()
    shop.patch(DB="db-two-2")
    assert shop.aliases() == FIRST | {"KEY": "key-two-2", "DB": "db-two-2"}
    assert (shop.files("mailer1")["MAIL"], shop.files("pay")["KEY"]) == ("mail-one-1", "key-two-2")


def test_integers_and_booleans_are_text(shop):
    shop.patch(KEY=8080, MAIL=True)
    assert (shop.files("pay")["KEY"], shop.files("mailer1")["MAIL"]) == ("8080", "true")
    shop.patch(KEY=2**53)
    assert (shop.files("pay")["KEY"], shop.wait()["exit_code"]) == ("8080", 3)


@pytest.mark.parametrize("unfit", [{"NOTE": ""}, {"RATE": 1.5}, {"x" * 60: "long"}, {"a b": "c"}])
def test_a_field_that_nobody_mounts_holds_no_other(unfit):
    shop = FieldShop()
    shop.patch(DB="db-two-2", **unfit)
    assert shop.files("api")["DB"] == "db-two-2"
    assert shop.wait(until_unused=False)["exit_code"] == 3
    shop.restart()
    shop.patch(KEY="key-two-2")
    assert freed(shop.wait()) == {"KEY"}
    assert shop.status().rows["shop"].state == State.HELD


def test_a_renamed_field_gets_its_alias_and_a_removed_one_blocks_no_wait():
    shop = FieldShop(first=FIRST | {"OLD": "unmounted"})
    shop.patch(OLD=None, NEW="unmounted", MAIL=None)
    assert shop.aliases()["NEW"] == "unmounted"
    assert (shop.files("mailer1")["MAIL"], shop.wait()["exit_code"]) == ("mail-one-1", 3)
    shop.patch(KEY="key-two-2")
    assert freed(shop.wait()) == {"KEY"}
    reasons = {condition.name: condition.reason for condition in shop.plan.conditions}
    assert (reasons["shop_MAIL"], reasons["shop_OLD"]) == (Reason.FIELD_MISSING, Reason.UNMAPPED)


def test_a_former_value_is_freed_once_no_other_field_has_it(shop):
    rotation = shop.patch(KEY="key-two-2", KEY_BEFORE="key-one-1")
    assert shop.wait(fields=("KEY",))["exit_code"] == 3
    shop.patch(KEY_BEFORE="none")
    assert "KEY" in freed(shop.wait(rotation, fields=("KEY",)))


def test_a_write_that_is_superseded_in_one_field_is_confirmed_only_by_field(shop):
    both = shop.patch(KEY="key-two-2", MAIL="mail-two-2")
    shop.patch(MAIL="mail-three-3")
    assert shop.wait(both)["exit_code"] == shop.wait(both, fields=("MAIL",))["exit_code"] == 3
    assert freed(shop.wait(both, fields=("KEY",))) == {"KEY"}


def test_a_path_has_one_status_document_and_one_line_in_wait():
    shop = FieldShop()
    shop.patch(KEY="key-two-2", DB="db-two-2")
    status, result = shop.status(), shop.wait()
    assert (set(status.documents), set(status.rows)) == ({"index", "secrets/shop"}, {"shop"})
    assert [each["secret"] for each in result["results"]] == ["shop"]
    assert (freed(result), result["fields"]["unchanged"]) == ({"DB", "KEY"}, ("MAIL", "USER"))
    assert (status.rows["shop"].vault_version, status.rows["shop"].running_version) == (2, 2)


def test_labels_and_writes_do_not_grow_with_the_other_fields():
    def cost(count):
        shop = FieldShop(first=FIRST | {f"F{n}": f"value-{n}" for n in range(count)})
        before = len(shop.swarm.writes)
        shop.patch(KEY="key-two-2")
        shop.restart()
        shop.settle()
        sizes = (len(json.dumps(dict(secret.labels))) for secret in shop.look().secrets)
        return len(shop.swarm.writes) - before, max(sizes)

    (few_writes, few_bytes), (writes, size) = cost(1), cost(40)
    assert writes == few_writes
    assert size < few_bytes * 1.05  # later ids are longer


def test_a_value_outlasts_the_write_that_brought_it():
    shop = FieldShop()
    shop.patch(KEY="key-two-2")
    shop.patch(KEY="key-three-3")
    tasks = shop.tasks()
    shop.vault.destroy("app", 1)
    shop.settle()
    assert not any(v.deletion for v in shop.look().versions_of("default", "shop_DB"))
    assert shop.look().versions_of("default", "shop_KEY")[-1].identity.version > 1
    shop.restart()
    shop.settle()
    assert shop.tasks() == tasks
    assert {condition.state for condition in shop.plan.conditions} == {State.SYNCED}


def test_an_alias_returns_to_a_value_whose_first_write_is_gone():
    shop = FieldShop()
    shop.patch(KEY="key-two-2")
    shop.patch(DB="db-wrong")
    shop.vault.destroy("app", 1)
    shop.settle()
    shop.operator.rollback("shop_DB", None, "")
    shop.settle()
    assert shop.aliases()["DB"] == shop.files("api")["DB"] == "db-one-1"


def test_the_name_of_the_path_stands_for_its_fields():
    shop = FieldShop()
    shop.patch(KEY="key-two-2")
    shop.operator.pause("shop", "")
    shop.patch(USER="user-2", DB="db-two-2")
    assert shop.files("api") == {"USER": "user-1", "DB": "db-one-1", "KEY": "key-two-2"}
    with pytest.raises(RequestRefused, match="all fields of shop are paused"):
        shop.operator.resume("shop_DB", "")
    shop.operator.resume("shop", "")
    shop.settle()
    assert shop.files("api") == {"USER": "user-2", "DB": "db-two-2", "KEY": "key-two-2"}

    before = len(shop.swarm.writes)
    Operator(shop.swarm, shop.desired, clock=shop.clock).rollback("shop", 2, "")
    assert len(shop.swarm.writes) == before + 1, "a cycle might see half of the request"
    shop.settle()
    assert shop.files("api") == {"USER": "user-1", "DB": "db-one-1", "KEY": "key-two-2"}
    shop.operator.resume("shop", "")
    shop.settle()
    assert shop.aliases() == shop.fields

    shop.operator.rollback("shop", None, "")
    shop.settle()
    assert shop.aliases() == FIRST | {"KEY": "key-two-2"}
    shop.operator.rollback("shop", 1, "")
    shop.settle()
    assert shop.aliases() == FIRST


def test_a_rollback_of_the_path_keeps_a_write_out_that_no_poll_has_seen():
    shop = FieldShop()
    shop.patch(KEY="key-two-2")
    shop.write(DB="db-wrong")
    shop.operator.rollback("shop", None, "")
    shop.settle()
    assert shop.aliases() == FIRST | {"KEY": "key-two-2"}


def test_retry_takes_the_fields_that_have_failed():
    shop = FieldShop()
    with pytest.raises(RequestRefused):
        shop.operator.retry("shop", "")
    shop.patch(MAIL=POISON)
    shop.operator.retry("shop", "")
    assert list(shop.look().operator_requests) == ["shop_MAIL"]


def _step(chance, number):
    """Return the name of a random step, and a function that plays it."""
    kind = chance.choice(("patch", "patch", "patch", "twice", "deploy", "rollback", "restart"))

    def fields(tag):
        names = chance.sample(sorted(FIRST), chance.choice((1, 1, 2)))
        return {n: POISON if chance.random() < 0.2 else f"{n}-{tag}{number}-new" for n in names}

    first, second = fields("a"), fields("b")
    service, field = chance.choice(sorted(MOUNTS)), chance.choice(sorted(FIRST))

    def play(shop):
        if kind == "twice":
            shop.write(**first)
        if kind in ("patch", "twice"):
            shop.write(**second)
        elif kind == "deploy":
            shop.deploy(service)
        elif kind == "rollback":
            with suppress(RequestRefused):
                shop.operator.rollback(f"shop_{field}", None, "")
        else:
            shop.restart()
        shop.settle()

    return (kind, first, second, service, field), play


def _seen(shop):
    answers = [shop.wait(until_unused=until_unused) for until_unused in (False, True)]
    return {
        "files": {name: shop.files(name) for name in MOUNTS},
        "aliases": shop.aliases(),
        "exit codes": [answer["exit_code"] for answer in answers],
        "freed": sorted({name for value in answers[1]["freed"] for name in value["fields"]}),
    }


@pytest.mark.parametrize("example", range(int(os.environ.get("BRIDGE_FIELD_EXAMPLES", "4"))))
def test_any_history_ends_alike_with_an_entry_for_each_field(example):
    chance = random.Random(f"{os.environ.get('BRIDGE_MODEL_SEED', '')}{example}")
    shops, history = [FieldShop(secrets) for secrets in FORMS.values()], []
    for number in range(7):
        name, play = _step(chance, number)
        history.append(name)
        for shop in shops:
            play(shop)
        assert _seen(shops[0]) == _seen(shops[1]), history
