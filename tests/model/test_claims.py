"""I16 in typical scenarios. The models check each claim when it is made."""

import pytest

from bridge.report.vault_status.documents import SECRETS
from tests.model.judges.claims import DELAY
from tests.model.models.files_model import Files
from tests.model.models.kv_model import Model
from tests.support.fakes import FIRST, POISON

SETTINGS = {"in_flight": 1, "everybody": False, "lags": False, "keep": 2}


def at_rest(*, skips=True, **more):
    model = Files()
    model.begin(actions=("rollback",) * 3, replicas=(2, 2, 2), skips=skips, **SETTINGS, **more)
    model.cycles_come_to_rest()
    return model


def scale(model, name, replicas):
    model.swarm.edit(
        model.ids[name], lambda spec: spec["Mode"]["Replicated"].update(Replicas=replicas)
    )


@pytest.mark.parametrize("skips", [False, True])
@pytest.mark.parametrize("path", ["db", "key"])
def test_an_ordinary_rotation_ends_with_success(path, skips):
    model = at_rest(skips=skips)
    model.rotate(path, "good")
    model.one_cycle()
    assert not model.wait_succeeds(path, until_unused=False)
    model.cycles_come_to_rest()
    assert model.wait_succeeds(path)
    model.the_rotation_is_done(path)


@pytest.mark.parametrize("after", [0, 20, 90])
def test_success_is_withdrawn_soon_after_a_late_crash(after):
    model = at_rest()
    model.a_late_crash("key", after, seconds=int(DELAY) + 4)
    assert not model.wait_succeeds("key")
    assert not model.wait_succeeds("key", until_unused=False)
    assert not model.ledger.marked_unused
    model.teardown()


@pytest.mark.parametrize("after", [0, 700])
def test_a_trigger_is_answered_from_a_later_read(after):
    """The tasks crash one second before the trigger, soon or long after the rotation."""
    model = at_rest()
    model.a_late_crash("key", after, seconds=0)
    assert model.wait_succeeds("key")
    model.tick()
    model.wait_writes_the_trigger("key")
    assert model.is_answered()
    assert not model.wait_succeeds("key")


@pytest.mark.parametrize("until_unused", [False, True])
def test_a_skipped_service_proves_no_file(until_unused):
    """``a`` takes only the user name, and the service with the password is scaled to 0."""
    model = at_rest(apart=True)
    scale(model, "b", 0)
    model.rotate("db", "good")
    model.seconds_pass(30)
    assert not model.wait_succeeds("db", until_unused=until_unused)
    assert not model.ledger.marked_unused
    scale(model, "b", 1)
    model.seconds_pass(30)
    assert model.wait_succeeds("db", until_unused=until_unused)


@pytest.mark.parametrize("is_confirmed", [False, True])
@pytest.mark.parametrize("skips", [False, True])
def test_patches_of_another_field_belong_only_to_an_unconfirmed_rotation(skips, is_confirmed):
    model = at_rest(skips=skips)
    model.rotate("key", "good")
    model.one_cycle()
    if is_confirmed:
        model.cycles_come_to_rest()
    for _ in range(2):
        model.rotate("key", "good", "user")
        model.one_cycle()
    model.cycles_come_to_rest()
    assert model.wait_succeeds("key", back=2)
    assert model.wait_succeeds("key", back=1) != is_confirmed
    assert model.wait_succeeds("key") != is_confirmed


@pytest.mark.parametrize("skips", [False, True])
def test_a_patch_alone_frees_no_value(skips):
    model = at_rest(skips=skips)
    model.the_other_field_is_patched("key", "good", seconds=12)
    model.cycles_come_to_rest()
    assert model.wait_succeeds("key", until_unused=False)
    assert not model.wait_succeeds("key")


# --- cases that few random examples may miss -----------------------------------------------------


def test_the_rollout_of_another_secret_hides_no_crash():
    model = Model()
    settings = {"in_flight": 1, "everybody": True, "lags": False, "keep": 1, "waves": (("b",),)}
    model.begin(("continue", "continue", "pause"), (3, 2, 0), **settings)
    model.a_late_crash("key", after=0, seconds=14)
    model.a_whole_rotation("db", FIRST)
    model.teardown()


def test_a_version_that_waits_for_another_service_excuses_no_crash():
    """``b`` has baked on ``db``, which is not good only because ``a`` cannot be scheduled."""
    model = Files()
    settings = SETTINGS | {"in_flight": 2, "waves": (("b",),), "skips": True, "apart": True}
    model.begin(actions=("continue", "pause", "continue"), replicas=(2, 2, 0), **settings)
    model.cannot_be_started("a", image=False)
    model.a_late_crash("key", after=20, seconds=4)
    model.a_late_crash("key", after=0, seconds=18)
    model.teardown()


def test_a_skipped_service_without_tasks_holds_no_rotation():
    model = at_rest()
    scale(model, "c", 0)
    model.the_other_field_is_patched("key", "good", seconds=12)
    model.rotate("key", "good")
    model.cycles_come_to_rest()
    model.the_rotation_is_done("key")


def test_a_skipped_version_of_another_secret_excuses_no_crash():
    model = at_rest(apart=True)
    model.a_late_crash("db", after=0, seconds=14)
    model.the_other_field_is_patched("key", "good", seconds=3)
    model.teardown()


def test_a_secret_is_not_synced_when_swarm_has_rolled_it_back_with_another():
    model = Files()
    settings = SETTINGS | {"in_flight": 2, "lags": True, "verified": True, "skips": True}
    model.begin(actions=("rollback",) * 3, replicas=(1, 3, 1), **settings)
    model.pause("key")
    model.a_rotation_that_cannot_be_started("a", times=2)
    model.time_passes(6)
    model.all_can_be_started()
    model.a_whole_rotation("key", POISON)
    model.rolled_back_by_hand("b")
    model.teardown()


def test_a_version_quarantined_for_another_service_excuses_no_crash():
    model = Model()
    model.begin(("pause",) * 3, (1, 1, 1), **SETTINGS)
    model.cycles_come_to_rest()
    model.a_whole_rotation("key", "good")
    model.rolled_back_by_hand("c")
    model.time_passes(8)
    model.swarm.edit(model.ids["a"], lambda spec: spec["Mode"]["Replicated"].update(Replicas=0))
    model.a_late_crash("db", after=3, seconds=20)
    assert not [write for write in model.ledger.marked_unused if write.path == "db"]


def test_replacing_another_secret_is_no_evidence_that_crashes_stopped():
    model = Model()
    settings = SETTINGS | {"everybody": True}
    model.begin(("rollback", "pause", "rollback"), (0, 1, 3), **settings)
    model.time_passes(4)
    model.a_late_crash("key", after=0, seconds=14)
    model.deleted("key", back=0)
    model.deployed_again("c", replicas=0, away=0, same=True)
    model.a_rotation_that_cannot_be_started("a", times=2)
    model.teardown()


def test_a_crash_loop_is_seen_across_the_rollback_of_another_version():
    model = Model()
    settings = {"in_flight": 3, "everybody": True, "lags": False, "keep": 1, "verified": True}
    model.begin(("rollback", "rollback", "pause"), (3, 1, 3), **settings)
    model.a_late_crash("key", after=0, seconds=4)
    model.a_whole_rotation("db", FIRST)
    model.teardown()


def test_wait_names_the_crash_loop_that_it_sits_out():
    model = Model()
    model.begin(("pause",) * 3, (1, 1, 1), **SETTINGS)
    model.cycles_come_to_rest()
    model.a_late_crash("db", after=3, seconds=14)
    model.rotate("db", "good")
    model.cycles_come_to_rest()
    assert not model.wait_succeeds("key", until_unused=False)
    summary = model.status().documents[SECRETS + "key"].summary
    assert "tasks of b crashed repeatedly" in summary
    model.seconds_pass(125)
    assert model.wait_succeeds("key", until_unused=False)


def test_a_quarantined_version_that_a_service_keeps_excuses_no_crash():
    model = Model()
    settings = {"in_flight": 2, "everybody": True, "verified": True, "waves": (("b",),)}
    model.begin(("pause", "rollback", "rollback"), (0, 3, 3), **SETTINGS | settings)
    model.one_cycle()
    model.no_longer_passes("c")
    model.a_late_crash("db", after=3, seconds=14)
    model.a_late_crash("key", after=20, seconds=4)
    assert not [write for write in model.ledger.marked_unused if write.path == "db"]


def test_a_value_is_unused_although_the_next_life_of_its_path_has_its_number():
    """I12: version 2 repeats the value of version 1, and the new path starts at 1 again."""
    model = Model()
    model.begin(("pause",) * 3, (1, 1, 1), **SETTINGS)
    model.cycles_come_to_rest()
    model.ledger.write("key", {"password": model.current_value("key")})
    model.cycles_come_to_rest()
    model.gone("key", again=True)
    model.cycles_come_to_rest()
    assert model.wait_succeeds("key")


def test_a_failure_is_excused_a_minute_after_another_secret_was_replaced():
    model = Model()
    model.begin(("continue",) * 3, (1, 1, 1), **SETTINGS | {"keep": 3})
    model.a_whole_rotation("key", "good")
    model.a_late_crash("db", after=3, seconds=14)
    model.rotate("db", "good")
    model.seconds_pass(30)
    assert not model.wait_succeeds("key", until_unused=False)
    model.seconds_pass(95)
    assert model.wait_succeeds("key", until_unused=False)
