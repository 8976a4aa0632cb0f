"""No task lacks a working value because somebody has revoked what an output allowed."""

from dataclasses import replace

import pytest

from tests.model.harness.providers import Mode
from tests.model.harness.runs import in_batches, run, run_batch
from tests.model.models.revoking import DB, KEY, OTHER, Revoking, secret, url_with
from tests.model.models.unreliable_providers import UnreliableProviders

STEPS = 6


@pytest.mark.parametrize("seed", range(6))
def test_a_team_does_what_the_bridge_says(seed):
    run(Revoking, seed, steps=STEPS)


@in_batches
def test_a_team_does_so_in_many_histories(batch):
    run_batch(Revoking, batch, examples=300, steps=STEPS)


@pytest.mark.parametrize("seed", range(6))
def test_no_provider_makes_it_lock_an_account_or_free_a_value_for_a_typo(seed):
    run(UnreliableProviders, seed, steps=STEPS)


@in_batches
def test_no_provider_does_so_in_many_histories(batch):
    run_batch(UnreliableProviders, batch, examples=200, steps=STEPS)


@pytest.mark.parametrize("mode", Mode)
def test_a_typo_and_its_correction_at_each_kind_of_provider(mode):
    model = UnreliableProviders()
    model.begin("template", mode)
    first = model.current("app")["KEY"]
    model.a_value_is_rotated("KEY", is_typo=True)
    model.the_operator_acts("approve")
    assert first not in model.revoked
    model.a_value_is_rotated("KEY", is_typo=False)
    model.the_periodic_tries_are_due(25)
    model.teardown()
    assert not model.providers.locked
    assert first in model.revoked or mode not in (Mode.SOUND, Mode.LOCKS)


def team(form, checks=(DB, KEY), embedding=0):
    model = Revoking()
    model.begin(form, checks, embedding)
    return model


each_form = pytest.mark.parametrize("form", ["all", "template", "json"])


@pytest.mark.parametrize("embedding", range(8))
def test_a_value_is_revoked_only_once_no_other_secret_contains_it(embedding):
    model = team("template", embedding=embedding)
    first = model.current("app")["DB"]
    model.a_value_is_written("DB", with_url=True, is_typo=False, waits=120)
    assert "OPTS of kv/other" in model.wait("app", has_tested=True)["text"]
    assert not model.revoked
    model.the_other_path_follows("DB")
    assert set(model.revoked) == {first}


@each_form
def test_a_misspelt_field_frees_nothing_in_any_output(form):
    model = team(form)
    model.the_other_path_follows(None)
    model.write("app", KEY=model.new_value(), KYE=model.new_value())
    model.teardown()
    assert model.wait("app")["exit_code"] == 3
    assert not model.freed_by_status()


@each_form
@pytest.mark.parametrize("restarts", [False, True])
def test_whatever_contains_a_refused_value_waits_and_is_released_with_it(form, restarts):
    model = team(form)
    model.a_value_is_written("DB", with_url=True, is_typo=True, waits=120)
    if restarts:
        model.the_bridge_restarts()
    typo = model.current("app")["DB"]
    model.embed(typo)
    model.settle()
    held = {c.name for c in model.plan.conditions if c.reason == "PrecheckFailed"}
    assert {"shop_URL", "shop_OPTS"} <= held

    model.refused.remove(typo)
    model.accepted.add(typo)
    model.seconds_pass(70)
    model.settle()
    assert {c.state for c in model.plan.conditions} == {"Synced"}
    assert model.needed() == {typo, model.current("app")["KEY"]}


def test_a_copy_of_a_typo_stays_held_when_the_typo_is_corrected():
    model = team("template")
    model.a_value_is_written("DB", with_url=False, is_typo=True, waits=120)
    model.embed(model.current("app")["DB"])
    model.settle()
    model.a_value_is_written("DB", with_url=True, is_typo=False, waits=120)
    held = {c.name for c in model.plan.conditions if c.state != "Synced"}
    assert held == {"shop_OPTS"}


@each_form
def test_a_patch_after_a_restore_brings_no_revoked_value_back(form):
    model = team(form, checks=(DB,))
    first = model.current("app")["KEY"]
    model.vault_is_restored_after_two_rotations()
    assert first in model.revoked
    assert model.current("app")["KEY"] in model.needed()


@pytest.mark.parametrize(
    ("form", "part", "change", "is_freed"),
    [
        ("all", "Env", "timeout", False),
        ("json", "Env", "twin", False),
        ("template", "Env", "follows", False),
        ("all", "Env", "follows and adopt", True),
        ("template", "Env", "follows and adopt", True),
        ("all", "Args", "timeout", False),
        ("json", "Args", "removed", True),
    ],
)
def test_a_recorded_place_has_the_value_until_it_is_gone_or_adopt_looks(
    form, part, change, is_freed
):
    model = team(form)
    first = model.current("app")["DB"]
    model.the_other_path_follows(None)
    model.a_legacy_service_is_adopted(part)
    model.a_value_is_written("DB", with_url=True, is_typo=False, waits=120)
    assert "legacy" in model.wait("app")["text"]
    model.the_legacy_stack_is_deployed(change)
    model.teardown()
    assert (first in model.revoked) == is_freed


def test_a_typo_stays_held_in_another_field_of_the_secret_with_the_precheck():
    model = team("json", checks=(DB,))
    model.a_value_is_written("DB", with_url=True, is_typo=True, waits=4)
    model.a_value_is_written("DB", with_url=False, is_typo=False, waits=120)
    model.a_value_is_written("KEY", with_url=False, is_typo=False, waits=120)
    assert not model.needed() & model.refused
    model.the_url_follows()
    assert {c.state for c in model.plan.conditions} == {"Synced"}


def test_a_copy_waits_for_a_precheck_that_itself_waits():
    model = team("json", checks=(KEY,))
    entries = (*model.desired.secrets, secret("DB", checks=(DB,)))
    model.desired = replace(model.desired, secrets=entries)
    model.restart()
    model.settle()
    password, key = (model.new_value(is_typo=True) for _ in range(2))
    model.write("app", DB=password, KEY=key, URL=url_with(key))
    model.settle()
    assert key not in model.needed()
    key = model.new_value()
    model.write("app", DB=model.new_value(), KEY=key, URL=url_with(key))
    model.settle()
    assert {c.state for c in model.plan.conditions} == {"Synced"}


def test_a_held_write_of_a_former_value_frees_no_place_that_has_it():
    model = team("template")
    first = dict(model.current("app"))
    model.the_other_path_follows(None)
    model.a_legacy_service_is_adopted("Env")
    model.a_value_is_written("DB", with_url=True, is_typo=False, waits=120)
    model.write("app", **first | {"KEY": model.new_value()})
    model.settle()
    model.adopt()
    model.settle()
    assert first["DB"] in model.needed() - model.revoked.keys()


def test_a_list_of_users_may_have_a_password():
    model = team("template")
    first = model.current("app")["DB"]
    model.the_other_path_follows(None)
    entries = (*model.desired.secrets, secret("SFTP_USERS", OTHER))
    model.desired = replace(model.desired, secrets=entries)
    model.write("other", SFTP_USERS=f"shop:{first}:1001")
    model.restart()
    model.settle()
    model.mounts["java"].append("SFTP_USERS")
    model.a_stack_is_deployed("java")
    model.a_value_is_written("DB", with_url=True, is_typo=False, waits=120)
    assert "SFTP_USERS of kv/other" in model.wait("app")["text"]


@pytest.mark.parametrize("checks", [(DB,), ()])
def test_adopt_finds_a_value_whose_field_is_not_named_like_a_credential(checks):
    model = team("json", checks=checks)
    model.a_value_is_written("DB", with_url=False, is_typo=False, waits=120)
    model.a_legacy_service_is_adopted("Env")
    model.a_value_is_written("DB", with_url=False, is_typo=False, waits=120)
    assert "legacy" in model.wait("app")["text"]


def test_a_place_keeps_in_use_whatever_contains_its_value():
    model = team("json", embedding=2)
    model.a_legacy_service_is_adopted("Args")
    model.the_other_path_follows(None)
    model.a_value_is_written("DB", with_url=True, is_typo=False, waits=120)
    assert "legacy" in model.wait("other")["text"]
