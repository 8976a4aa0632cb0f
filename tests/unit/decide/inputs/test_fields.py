"""With `files: all`, each field of a path is a file, and nobody lists them."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from bridge.decide.inputs.inferred import with_mirrored_tree_secrets
from bridge.errors import Exit
from bridge.model.configuration.desired import (
    MAX_FILES,
    Content,
    FileFields,
    Format,
    Mapping,
)
from bridge.model.content.payload import Concealed
from bridge.model.reasons import Reason, State
from bridge.model.stored.requests import AdoptionMatch
from bridge.operate.requests import Operator
from tests.model.harness.status import Status
from tests.support.pem import NEW, OLD, THIRD
from tests.unit.decide.inputs.fields_shop import ENTRY, TREE, Shop


def listing(*fields):
    files = tuple((field, Content(format=Format.RAW, field=field)) for field in fields)
    aliases = tuple((field, f"shop_api_{field}") for field in fields)
    return replace(ENTRY, content=Content(format=Format.FILES, files=files), aliases=aliases)


@pytest.fixture(params=[None, ENTRY], ids=["tree", "entry"])
def shop(request):
    return Shop(request.param)


@pytest.mark.parametrize("field", ["MAIL", "A_FIRST"])
def test_an_added_field_gets_its_alias_and_restarts_nothing(shop, field):
    before = shop.tasks("db"), shop.tasks("pay")
    shop.patch(**{field: "new"})
    assert shop.aliases() == {
        "shop_api_DB": "db-1",
        "shop_api_KEY": "key-1",
        f"shop_api_{field}": "new",
    }
    assert (shop.tasks("db"), shop.tasks("pay")) == before
    assert shop.states == {State.SYNCED}
    assert not shop.holds
    assert not shop.plan.notices


@pytest.mark.parametrize("added", [{}, {"MAIL": "new"}])
def test_a_rotation_restarts_only_the_services_that_mount_the_field(shop, added):
    before = shop.tasks("db")
    shop.patch(KEY="key-2", **added)
    assert shop.mounted("pay") == {"KEY": "key-2"}
    assert shop.aliases() == {f"shop_api_{field}": value for field, value in shop.fields.items()}
    assert shop.tasks("db") == before
    assert not shop.holds


def test_the_alias_of_an_added_field_waits_while_a_deploy_delays_the_switch(shop):
    shop.fields |= {"KEY": "key-2", "MAIL": "new"}
    shop.vault.put("swarm/api", shop.fields)
    while sum(version.is_rollout_complete for version in shop.look().versions) < 2:
        shop.tick()
        shop.cycle()
    shop.deploy("late", "KEY")
    shop.cycles_come_to_rest()
    assert shop.mounted("late") == {"KEY": "key-2"}
    assert shop.aliases() == {f"shop_api_{field}": value for field, value in shop.fields.items()}
    assert not shop.holds


def test_a_rollback_past_an_added_field_restores_the_other_aliases(shop):
    shop.patch(KEY="key-2", MAIL="new")
    Operator(shop.swarm, shop.desired, clock=shop.clock).rollback("shop_api", 1, "")
    shop.cycles_come_to_rest()
    assert shop.mounted("pay") == {"KEY": "key-1"}
    assert shop.aliases()["shop_api_KEY"] == "key-1"


@pytest.mark.parametrize("field", ["a b", "key", "x" * 50, "MAIL_"])
def test_a_field_without_a_usable_name_is_named_and_left_out(shop, field):
    before = shop.aliases()
    shop.patch(**{field: "new"})
    assert shop.condition().reason == Reason.FORMAT_CANNOT_HOLD
    assert repr(field) in shop.condition().message
    assert shop.aliases() == before

    del shop.fields[field]
    shop.patch(MAIL="new")
    assert shop.aliases() == before | {"shop_api_MAIL": "new"}


def test_a_null_that_a_patch_has_stored_removes_the_field(shop):
    """Without the right `patch`, the command reads and writes, and so stores its null."""
    before = shop.aliases()
    shop.patch(**{"a b": "new"})
    shop.patch(**{"a b": None})
    assert shop.states == {State.SYNCED}
    shop.patch(KEY="key-2")
    assert shop.aliases() == before | {"shop_api_KEY": "key-2"}


@pytest.mark.parametrize("value", ["", "="])
def test_a_value_that_was_typed_as_a_name_gets_into_no_name_or_message(shop, value):
    shop.patch(c2VjcmV0=value)  # as from `vault kv patch PATH c2VjcmV0==`
    assert shop.condition().reason == Reason.FORMAT_CANNOT_HOLD
    assert "c2VjcmV0" not in repr((shop.plan.conditions, shop.look().secret_by_id.values()))


def test_the_limit_of_fields_is_stated():
    shop = Shop()
    shop.patch(**{f"F{number}": "x" for number in range(MAX_FILES - 1)})
    assert f"at most {MAX_FILES}" in shop.condition().message


def test_a_field_and_a_path_keep_the_name_that_they_had_first():
    shop = Shop()
    shop.vault.put("swarm/api/KEY", {"X": "other"})
    shop.vault.put("swarm/api/mail", {"TOKEN": "other"})
    shop.cycles_come_to_rest()
    assert [hold.reason for hold in shop.plan.holds] == [Reason.NAME_CLASH]
    shop.patch(mail_TOKEN="new")
    assert "'mail_TOKEN'" in shop.condition().message
    assert shop.aliases()["shop_api_mail_TOKEN"] == "other"


def test_a_listed_service_gets_each_field_or_the_one_that_it_names():
    shop = Shop(ENTRY)
    for name in ("every", "one"):
        shop.swarm.deploy(name, 1, "rollback", secrets=[])
    services = (Mapping("every"), Mapping("one", (FileFields(target="key", file="KEY"),)))
    shop.desired = replace(shop.desired, secrets=(replace(ENTRY, services=services),))
    shop.patch(MAIL="new")
    assert shop.mounted("every") == shop.aliases()
    assert shop.mounted("one") == {"key": "key-1"}


def test_a_file_added_to_a_list_is_created_at_once_and_restarts_nothing():
    shop = Shop(listing("DB", "KEY"))
    shop.patch(MAIL="new")
    before = shop.tasks("db"), shop.tasks("pay")
    shop.desired = replace(shop.desired, secrets=(listing("MAIL", "DB", "KEY"),))
    shop.cycles_come_to_rest()
    assert shop.aliases()["shop_api_MAIL"] == "new"
    assert (shop.tasks("db"), shop.tasks("pay")) == before
    assert not shop.holds
    assert not shop.plan.notices


def test_a_listed_file_whose_field_is_missing_comes_with_the_field():
    shop = Shop(listing("DB", "KEY"))
    shop.desired = replace(shop.desired, secrets=(listing("DB", "KEY", "MAIL"),))
    shop.cycles_come_to_rest()
    assert shop.condition().reason == Reason.FIELD_MISSING
    before = shop.tasks("db"), shop.tasks("pay")
    shop.patch(MAIL="new")
    assert shop.aliases()["shop_api_MAIL"] == "new"
    assert (shop.tasks("db"), shop.tasks("pay")) == before


def test_sync_takes_an_alias_and_ends_once_that_exists(shop):
    assert (shop.sync("shop_api_KEY"), shop.sync("shop_api_MAIL")) == (Exit.DONE, Exit.USAGE)
    shop.vault.put("swarm/api", shop.fields | {"KEY": "key-2", "MAIL": "new"})
    shop.restart()  # so the next cycle reads Vault
    shop.cycle()
    while shop.sync("shop_api_MAIL") is None:
        shop.seconds_pass(1)
    assert shop.sync("shop_api_MAIL") == Exit.DONE
    assert shop.aliases()["shop_api_MAIL"] == "new"


def test_sync_takes_the_alias_of_a_listed_file():
    shop = Shop(listing("DB", "KEY"))
    assert (shop.sync("shop_api_KEY"), shop.sync("shop_api_MAIL")) == (Exit.DONE, Exit.USAGE)
    shop.patch(KEY="")
    assert shop.sync("shop_api_KEY") == Exit.HELD


def test_a_field_fails_sync_while_a_hand_made_secret_has_its_name(shop):
    shop.swarm.create_secret("shop_api_MAIL", Concealed(b"theirs"), {})
    shop.patch(MAIL="new")
    assert shop.sync("shop_api_MAIL") == Exit.HELD
    assert "shop_api_MAIL is not the bridge's alias" in shop.condition("shop_api_MAIL").message
    assert shop.swarm.value(shop.look().secret_by_lower_name["shop_api_mail"].id) == "theirs"


def shop_with_hand_made(name):
    """Return a shop whose service `web` gets all fields, and has another secret as `/etc/key`."""
    shop = Shop(ENTRY)
    shop.swarm.create_secret(name, Concealed(b"theirs"), {})
    secret_id = shop.look().secret_by_lower_name[name].id
    file = {"Name": "/etc/key", "UID": "0", "GID": "0", "Mode": 0o444}
    reference = {"SecretID": secret_id, "SecretName": name, "File": file}
    shop.swarm.deploy("web", 1, "rollback", secrets=[reference])
    map_to(shop, Mapping("web"))
    shop.patch(tls="written")
    return shop


def map_to(shop, mapping):
    (entry,) = shop.desired.secrets
    shop.desired = replace(shop.desired, secrets=(replace(entry, services=(mapping,)),))
    shop.cycles_come_to_rest()


@pytest.mark.parametrize("name", ["shop_api_tls", "shop_api_tls_v7"])
def test_a_field_does_not_take_the_place_of_a_hand_made_secret(name):
    shop = shop_with_hand_made(name)
    assert shop.mounted("web")["/etc/key"] == "theirs"
    assert shop.sync("shop_api") == Exit.HELD
    (hold,) = (hold for hold in shop.plan.holds if hold.service == "web")
    assert "the field of shop_api_tls" in hold.message

    del shop.fields["tls"]
    shop.patch(web_tls="written")
    assert shop.mounted("web")["/etc/key"] == "theirs"
    assert shop.mounted("web")["shop_api_web_tls"] == "written"


def test_a_field_that_the_mapping_names_replaces_a_hand_made_secret():
    shop = shop_with_hand_made("shop_api_tls_v7")
    map_to(shop, Mapping("web", (FileFields(file="tls"),)))
    assert shop.mounted("web")["/etc/key"] == "written"
    assert shop.sync("shop_api") == Exit.DONE


def test_a_field_replaces_a_hand_made_secret_once_that_is_adopted(monkeypatch):
    # The guard allows no adoption into `files: all`, so this is a bridge without one.
    monkeypatch.setattr("bridge.guard.rules.GuardRules.check_labels", lambda *_: None)
    shop = shop_with_hand_made("shop_api_tls")
    match = AdoptionMatch(shop.look().secret_by_lower_name["shop_api_tls"].id, may_remove=True)
    Operator(shop.swarm, shop.desired, clock=shop.clock).adopt({"shop_api_tls": [match]}, "")
    shop.cycles_come_to_rest()
    shop.patch(tls="written again")
    assert shop.mounted("web")["/etc/key"] == shop.aliases()["shop_api_tls"] == "written again"
    assert shop.sync("shop_api") == Exit.DONE


@pytest.mark.parametrize("paths", [5, pytest.param(500, marks=pytest.mark.acceptance)])
def test_a_tree_makes_no_more_requests_at_rest_for_more_fields(paths):
    def requests_at_rest(fields):
        shop = Shop()
        shop.desired = replace(shop.desired, trees=(replace(TREE, max_secrets=paths + 1),))
        for number in range(paths):
            shop.vault.put(f"swarm/p{number}", {f"F{n}": "x" for n in range(fields)})
        shop.cycles_come_to_rest()
        assert len(shop.aliases()) == 2 + paths * fields
        shop.restart()  # both counts then begin at the same point between two full reads
        shop.seconds_pass(10)
        vault, swarm = shop.vault, shop.swarm
        calls = Mock(wraps=vault.metadata), Mock(wraps=vault.folders.documents)
        vault.metadata, vault.folders.documents = calls  # a read of values asks the first too
        before = len(swarm.asked) + len(swarm.writes)
        shop.seconds_pass(100)
        counts = sum(c.call_count for c in calls), len(swarm.asked) + len(swarm.writes) - before
        assert all(counts)
        return counts

    assert requests_at_rest(10) == requests_at_rest(1)


def test_a_service_keeps_a_field_that_is_gone(shop):
    before = shop.tasks("pay")
    del shop.fields["KEY"]
    shop.patch(DB="db-2")
    assert shop.condition("shop_api_KEY").reason == Reason.FIELD_MISSING
    assert shop.mounted("db") == {"DB": "db-2"}
    assert shop.tasks("pay") == before
    assert shop.sync("shop_api") == Exit.HELD


def test_render_knows_the_mirrored_fields(shop):
    secrets = with_mirrored_tree_secrets(shop.desired, shop.look()).secrets
    assert {secret.name for secret in secrets} == {"shop_api_DB", "shop_api_KEY"}


@pytest.mark.parametrize("entry", [ENTRY, listing("DB", "KEY", "MAIL")], ids=["all", "listed"])
def test_each_replaced_field_needs_a_test_even_if_no_service_mounts_it(entry):
    shop = Shop(ENTRY if entry is ENTRY else listing("DB", "KEY"))
    shop.patch(MAIL="mail-1", KEY=OLD.cert + OLD.key)
    shop.desired = replace(shop.desired, secrets=(entry,))
    shop.configure_rollout(skips_unchanged=False)
    shop.patch(DB="db-2")  # the first version with these files

    def tested_after(**fields):
        """Return the fields whose former values are freed after a test."""
        shop.patch(**fields)
        status = Status(shop.desired, shop.former, shop.plan).documents["secrets/shop_api"]
        outcome = status.current_outcome
        assert outcome.is_finished
        return {name for value in outcome.freed for name in value.fields if outcome.tested}

    assert tested_after(KEY=NEW.cert + NEW.key) == {"KEY"}
    assert not tested_after(MAIL="mail-2")
    assert not tested_after(KEY=THIRD.cert + THIRD.key, MAIL="mail-3")
