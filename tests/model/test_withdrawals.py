"""I15 in typical scenarios. The models check each update as it is sent."""

import pytest

from tests.model.models.files_model import Files
from tests.model.models.kv_model import Model
from tests.support.fakes import LATE, POISON

SETTINGS = {"in_flight": 1, "everybody": False, "lags": False, "keep": 2}


def at_rest(**more):
    model = Model()
    model.begin(("rollback",) * 3, (1, 1, 1), **(SETTINGS | more))
    model.cycles_come_to_rest()
    return model


def versions_of_db(model):
    """Return the version that each service of ``db`` has in its spec."""
    files = model.ledger.files
    return {
        name: files[secret_id].write.number
        for name, service_id in model.ids.items()
        for secret_id in model.ledger.specs.get(service_id, ())
        if files[secret_id].write.path == "db"
    }


@pytest.mark.parametrize("destroy", [False, True])
@pytest.mark.parametrize("hold", ["pause", "approval", "window"])
def test_a_version_that_is_withdrawn_while_it_waits_reaches_no_service(hold, destroy):
    model = at_rest()
    model.withdrawn_while_held("db", hold, destroy, undelete=False)
    model.seconds_pass(20)
    assert versions_of_db(model) == {"a": 1, "b": 1}
    assert not model.ledger.marked_unused
    model.teardown()


@pytest.mark.parametrize("destroy", [False, True])
def test_a_version_that_is_withdrawn_on_the_canary_stays_there_and_goes_no_further(destroy):
    model = at_rest()
    model.withdrawn_while_held("db", "wave", destroy, undelete=False)
    model.seconds_pass(20)
    assert versions_of_db(model) == {"a": 1, "b": 2}
    assert not model.ledger.marked_unused
    model.teardown()


@pytest.mark.parametrize("hold", ["pause", "approval", "window", "wave"])
def test_undelete_lets_a_rollout_continue(hold):
    model = at_rest()
    model.withdrawn_while_held("db", hold, destroy=False, undelete=True)
    model.seconds_pass(20)
    assert versions_of_db(model) == {"a": 2, "b": 2}
    assert model.wait_succeeds("db")


def test_a_restart_while_vault_is_away_does_not_forget_a_deletion():
    model = at_rest()
    model.withdrawn_while_held("db", "pause", destroy=False, undelete=False)
    model.restarted()
    model.away(8)
    assert versions_of_db(model) == {"a": 1, "b": 1}


def test_no_rollback_goes_to_a_destroyed_version():
    """With ``pause``, Swarm does not roll back by itself."""
    model = Model()
    model.begin(("pause",) * 3, (1, 1, 1), **SETTINGS)
    model.cycles_come_to_rest()
    model.destroyed("db", back=0)
    model.a_whole_rotation("db", POISON)
    model.teardown()


def test_a_rollback_returns_to_a_version_that_is_merely_deleted():
    model = Model()
    model.begin(("pause",) * 3, (1, 1, 1), **SETTINGS)
    model.cycles_come_to_rest()
    model.deleted("db", back=0)
    model.a_whole_rotation("db", POISON)
    assert versions_of_db(model) == {"a": 1, "b": 1}


def test_a_new_service_gets_no_unused_version_even_if_no_other_is_left():
    """The newest one is destroyed, so the one before is all that Vault still has."""
    model = at_rest()
    model.a_whole_rotation("db", "good")
    model.cycles_come_to_rest()
    assert model.wait_succeeds("db")
    model.destroyed("db", back=0)
    model.deployed_again("a", replicas=1, away=1, same=False)
    model.seconds_pass(20)
    assert versions_of_db(model) == {"b": 2}
    model.teardown()


def test_a_service_that_fails_on_a_good_version_does_not_get_an_unused_one():
    model = at_rest()
    model.a_whole_rotation("db", "good")
    model.cycles_come_to_rest()
    assert model.wait_succeeds("db")
    model.falls_ill("a")
    model.deployed_again("a", replicas=1, away=1, same=False)
    model.seconds_pass(60)
    assert versions_of_db(model).get("a") != 1
    model.teardown()


@pytest.mark.parametrize("destroy", [False, True])
def test_an_operator_may_roll_back_to_an_unused_or_destroyed_version(destroy):
    model = at_rest()
    model.a_whole_rotation("db", "good")
    model.cycles_come_to_rest()
    if destroy:
        model.destroyed("db", back=1)
        model.time_passes(2)  # the operator can be warned only of what the bridge has recorded
    model.rolled_back_to("db", back=1)
    model.seconds_pass(30)
    assert versions_of_db(model) == {"a": 1, "b": 1}
    assert not model.ledger.marked_unused


def test_a_verdict_outlives_the_canary():
    model = at_rest(waves=(("b",),))
    model.a_failed_service_is_removed("db", away=8)
    model.restarted()
    model.seconds_pass(30)
    assert 2 not in versions_of_db(model).values()
    assert not model.is_reported_synced("db")
    model.teardown()


def test_retry_lifts_the_verdict_of_a_removed_canary():
    model = at_rest(waves=(("b",),))
    model.a_failed_service_is_removed("db", away=8)
    model.wish("db", "retry")
    model.seconds_pass(10)
    newest = model.look().versions_of("default", "db")[0]
    assert (model.ids["b"], newest.id) in model.swarm.started


@pytest.mark.parametrize("first_file", ["user", "password"])
def test_a_skipped_service_keeps_no_destroyed_password_in_the_swarm(first_file):
    """``a`` takes only the user name, and is never restarted."""
    model = Files()
    settings = SETTINGS | {"skips": True, "apart": True}
    model.begin(actions=("rollback",) * 3, replicas=(1, 1, 1), **settings)
    model.configured_anew(reverse=first_file == "password")
    model.cycles_come_to_rest()
    spec_of_a = model.ledger.specs[model.ids["a"]]
    model.rotate("db", "good")
    model.cycles_come_to_rest()
    model.the_rotation_is_done("db")
    model.destroyed("db", back=1)
    model.edited("b", "label")  # its previous spec no longer has the password
    model.cycles_come_to_rest()
    names = {model.ledger.files[secret_id].name for secret_id in model.ledger.present}
    assert "db_password_v1" not in names
    assert model.ledger.specs[model.ids["a"]] == spec_of_a
    assert model.wait_succeeds("db")
    model.teardown()


# --- cases that few random examples may miss -----------------------------------------------------


def test_no_rollback_gives_a_new_service_a_version_that_failed_on_a_removed_one():
    model = Model()
    settings = SETTINGS | {"in_flight": 2, "lags": True, "waves": (("b",),), "verified": True}
    model.begin(("pause", "continue", "pause"), (3, 3, 1), **settings)
    model.a_failed_service_is_removed("db", away=8)
    model.a_whole_rotation("db", POISON)
    model.teardown()


def test_resume_restores_a_rolled_back_version_that_failed_on_a_removed_service():
    model = Model()
    settings = {"in_flight": 2, "everybody": True, "lags": False, "keep": 1, "verified": True}
    model.begin(("rollback", "rollback", "continue"), (1, 0, 3), **settings)
    model.a_late_crash("db", after=20, seconds=5)
    model.a_whole_rotation("db", LATE)
    model.deployed_again("b", replicas=1, away=0, same=True)
    model.all_deployed_again_after_a_rollback("key", replicas=1, same=True)
    model.teardown()


def test_a_rollback_does_not_cover_a_deletion_that_follows_it():
    model = Files()
    settings = {"in_flight": 2, "everybody": True, "lags": True, "keep": 1, "waves": (("b",),)}
    actions = ("rollback", "continue", "continue")
    model.begin(actions=actions, replicas=(1, 3, 0), skips=True, **settings)
    model.time_passes(7)
    model.rotate("key", "good")
    model.time_passes(1)
    model.wish("key", "rollback")
    model.gone("key", again=False)
    model.teardown()
