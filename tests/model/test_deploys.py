"""The models with aliases, and an unchanged stack that is deployed between all other steps."""

import pytest

from tests.model.harness.runs import in_batches, run, run_batch
from tests.model.models.deploy_models import (
    Deploys,
    FileDeploys,
    LeasedDeploys,
    leased_on_the_alias,
    on_the_alias,
)
from tests.support.fakes import LATE, POISON

MODELS = [Deploys, FileDeploys, LeasedDeploys]


@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize("model", MODELS)
def test_a_few_random_examples(model, seed):
    run(model, seed, steps=25)


@in_batches
@pytest.mark.parametrize("model", MODELS)
def test_many_random_examples(model, batch):
    run_batch(model, batch, examples=100, steps=40)


# --- cases that few random examples may miss -----------------------------------------------------


def alias_version(model, secret):
    (version_id,) = model.versions_in_aliases(secret)
    return model.look().version_by_id[version_id].identity.version


def test_a_rotation_finishes_though_deploys_come_faster_than_the_bake():
    model = on_the_alias(bake=12.0)
    model.a_rotation_ends_in_a_loop(every=7)


@pytest.mark.parametrize("hold", ["pause", "approval", "window"])
def test_a_deploy_bypasses_no_hold(hold):
    model = on_the_alias()
    model.begin_hold("db", hold)
    model.rotate("db", "good")
    model.deployed_in_a_loop(every=4)
    model.time_passes(10)
    new = model.ledger.writes_to("db")[-1].values
    assert not new & model.ledger.tried()
    assert alias_version(model, "db") == 1


def test_a_deploy_spreads_no_version_that_fails_on_the_canary():
    model = on_the_alias(waves=(("b",),))
    model.deployed_in_a_loop(every=7)
    model.rotate("db", POISON)
    model.time_passes(40)
    (bad,) = model.ledger.writes_to("db")[-1].values
    assert (model.ids["a"], bad) not in model.ledger.had
    assert alias_version(model, "db") == 1


@pytest.mark.parametrize("path", ["db", "key"])
def test_services_and_alias_leave_a_bad_value_that_came_while_the_stack_was_removed(path):
    model = on_the_alias()
    model.a_bad_value_comes_while_the_stack_is_removed(path, replicas=2)
    assert alias_version(model, path) == 2
    model.seconds_pass(90)
    assert alias_version(model, path) == 1
    assert not any(map(model.crashes, model.ids))
    model.teardown()


def test_the_alias_follows_a_rollback():
    model = on_the_alias(keep=2)
    model.a_whole_rotation("db", "good")
    model.cycles_come_to_rest()
    assert alias_version(model, "db") == 2
    model.wish("db", "rollback")
    model.seconds_pass(30, rest=3)
    assert alias_version(model, "db") == 1


@pytest.mark.parametrize("write", range(6))
def test_aliases_return_after_a_crash_at_each_write_of_a_switch(write):
    model = on_the_alias(FileDeploys, skips=False)
    model.fields["db"]["user"] = "another user"
    model.rotate("db", "good")
    while not model.look().versions_of("default", "db")[0].good or len(model.ledger.mirrored()) < 3:
        model.time_passes(1)
    assert alias_version(model, "db") == 1
    model.killed(after=write + 1, done=True)
    model.one_cycle()
    assert len(model.aliases()) == 3
    model.cycles_come_to_rest()
    assert alias_version(model, "db") == 2


@pytest.mark.parametrize("kind", ["dynamic", "static"])
def test_a_leased_rotation_finishes_in_a_loop_of_deploys(kind):
    """The former static password is rotated too, though no previous spec has its Docker secret."""
    leased_on_the_alias(kind).a_rotation_ends_in_a_loop(every=7)


def test_a_rollback_without_a_target_removes_no_file():
    """I3: ``b`` got its first version and the next in a row, and the first is destroyed."""
    model = Deploys()
    settings = {"in_flight": 3, "everybody": True, "lags": False, "keep": 1, "verified": True}
    model.begin(("pause", "continue", "pause"), (0, 1, 3), waves=(("b",),), **settings)
    model.time_passes(5)
    model.all_deployed_again_after_a_rollback("db", replicas=3, same=False)
    model.time_passes(5)
    model.rotate("db", LATE)
    model.destroyed("db", back=2)
    model.time_passes(25)
    model.teardown()


def test_a_skipped_service_on_an_unchanged_alias_holds_no_switch():
    """``a`` takes only the user name; deploys send ``b`` back before the password is proven."""
    model = on_the_alias(FileDeploys, bake=6.0, skips=True, apart=True)
    model.a_rotation_ends_in_a_loop(every=4)
