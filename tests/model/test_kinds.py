"""Jobs, timers and workers: every rotation ends, and none disturbs them."""

from dataclasses import replace

import pytest

from bridge.model.cycle.rollout import Phase
from bridge.model.reasons import Reason
from bridge.model.stored.marks import QuarantineCause
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS
from tests.model.harness.exits import at_rest, succeeds_within
from tests.model.harness.runs import EITHER, in_batches, run, run_batch
from tests.model.judges.promises import ids
from tests.model.models.kinds import FORMS, JOBS, WORKERS, KindDeploys, Kinds, LeasedKinds
from tests.support.fakes import DUD, FLAWED, POISON
from tests.support.fakes.store import count_of

MODELS = [Kinds, KindDeploys]


@pytest.mark.parametrize("seed", range(4))
@pytest.mark.parametrize("model", [*MODELS, LeasedKinds])
def test_a_few_random_examples(model, seed):
    run(model, seed, steps=20)


@in_batches
@pytest.mark.parametrize("model", [*MODELS, LeasedKinds])
def test_many_random_examples(model, batch):
    run_batch(model, batch, examples=100, steps=30)


# --- cases that few random examples may miss -----------------------------------------------------


def with_a(form, model_class=Kinds, **settings):
    model = model_class()
    model.begin(form, **settings)
    return model


def quarantines(model):
    return [mark for version in model.look().versions for mark in version.quarantines.values()]


@pytest.mark.parametrize("model_class", MODELS)
@pytest.mark.parametrize("form", JOBS)
def test_a_running_job_finishes_and_is_then_scaled_to_0_on_the_new_version(form, model_class):
    model = with_a(form, model_class)
    model.scale_a(0)
    model.time_passes(2)
    model.a_is_deployed()
    model.rotate("db", "good")
    assert succeeds_within(model, 80), model.plan.holds
    assert count_of(model.spec_of_a()) == 0
    (new,) = model.ledger.writes_to("db")[-1].values
    started = {secret for service, secret in model.swarm.started if service == model.ids["a"]}
    assert new not in model.ledger.values_of(started)

    model.a_is_deployed()
    model.time_passes(3)
    started = {secret for service, secret in model.swarm.started if service == model.ids["a"]}
    assert new in model.ledger.values_of(started)


@pytest.mark.parametrize("model_class", MODELS)
@pytest.mark.parametrize("form", ["migration", "replicated job"])
def test_a_finished_job_is_held_by_default(form, model_class):
    model = with_a(form, model_class, scales=False)
    model.the_job_is_held()
    assert Reason.WOULD_RERUN in {hold.reason for hold in model.plan.holds}
    assert count_of(model.spec_of_a()) == 1


@pytest.mark.parametrize("declared", EITHER)
@pytest.mark.parametrize("form", WORKERS)
def test_good_versions_stay_on_timers_and_workers_and_a_bad_one_does_not(form, declared):
    model = with_a(form, declared=declared, waves=(("[ac]",), ("b",)))
    for _ in range(2):
        model.rotate("db", "good")
        assert succeeds_within(model, 60), model.plan.conditions
    assert not quarantines(model)
    model.rotate("db", POISON)
    assert not succeeds_within(model, 40)
    assert not model.crashes("a")


@pytest.mark.parametrize("form", WORKERS)
def test_a_worker_is_healthy_after_its_rollback(form):
    """With ``start-first``, a task that never runs leaves the former one to do the next run."""
    model = with_a(form, order="start-first", waves=(("[ac]",), ("b",)))
    model.rotate("db", "good")
    assert succeeds_within(model, 60), model.plan.conditions
    model.rotate("db", DUD)
    model.seconds_pass(90)
    assert model.plan.rollouts["a"].phase == Phase.IDLE
    assert [mark.by for mark in quarantines(model)] == [QuarantineCause.FAILURE]
    assert not model.plan.rollouts["a"].unhealthy


@pytest.mark.parametrize("limit", [1, 2])
def test_a_label_excuses_no_crash_with_a_short_task_history(limit):
    """I16: an update that restarts no task explains none."""
    model = at_rest()
    model.swarm.keep_history(limit)
    model.a_late_crash("db", after=10, seconds=14)
    for _ in range(20):
        for name in "ab":
            model.edited(name, "label")
        model.wait_writes_the_trigger("db")
        assert not model.wait_succeeds("db", until_unused=False)
        model.time_passes(1)
        assert not model.wait_succeeds("db", until_unused=False)


@pytest.mark.parametrize("limit", [2, 3])
def test_a_task_on_a_node_that_is_down_excuses_no_crash(limit):
    """I16: that task counts towards the history limit, and Swarm forgets the later ones."""
    model = at_rest(replicas=1)
    model.swarm.keep_history(limit)
    model.rotate("db", "good")
    assert succeeds_within(model, 120)
    model.seconds_pass(int(RECENT_FAILURE_SECONDS))
    (task,) = model.running(model.ids["a"])
    model.falls_ill("a")
    model.a_node_dies(task["NodeID"])
    model.seconds_pass(20)
    for _ in range(20):
        model.wait_writes_the_trigger("db")
        assert not model.wait_succeeds("db", until_unused=False)
        model.time_passes(1)


def leased_with_a(form):
    return with_a(form, LeasedKinds)


@pytest.mark.parametrize("form", [*JOBS, *WORKERS, "swarm-cronjob"])
def test_a_leased_rotation_ends_in_a_loop_of_deploys_and_no_task_fails(form):
    model = leased_with_a(form)
    for _ in range(2):
        model.a_rotation_ends_in_a_loop(every=45)
    assert not model.swarm.failed
    assert not quarantines(model)


@pytest.mark.parametrize("form", WORKERS)
def test_a_worker_stays_one_if_its_first_rollout_replaces_a_lost_credential(form):
    model = leased_with_a(form)
    model.seconds_pass(20)
    model.somebody_revokes("db", back=0, custody=False)
    model.seconds_pass(150)
    assert not quarantines(model)
    for _ in range(20):
        model.time_passes(1)
        assert model.is_reported_synced("db"), model.plan.conditions


def test_a_timer_whose_run_ends_as_its_update_begins_blames_no_version():
    """Swarm creates that run's successor with the new version, and lets it wait for an hour."""
    settings = {"declared": True, "action": "continue", "replicas": (2, 2, 2), "lags": True}
    model = with_a("hourly timer", KindDeploys, waves=(("[ac]",), ("b",)), **settings)
    model.a_node_is_drained(node="n3")
    model.a_whole_rotation(path="db", kind="late")
    model.teardown()


@pytest.mark.parametrize("every", [0, 9], ids=["undisturbed", "deploys cut its runs short"])
@pytest.mark.parametrize("value", ["good", FLAWED])
def test_a_timer_is_judged_by_the_end_of_a_whole_run(value, every):
    model = with_a("timer", KindDeploys, declared=True, replicas=(1, 1, 1))
    model.swarm.workers["a"] = 20
    model.seconds_pass(60)
    model.every = every
    model.rotate("db", value)
    assert succeeds_within(model, 90) == (value == "good"), model.plan.holds
    assert bool(quarantines(model)) == (value == FLAWED)
    assert FLAWED not in {file.value.text for file in model.ledger.aliases()}


def updated_as_its_run_ends(monkeypatch, **settings):
    """Return a model whose timer has ``db_v2`` only in a task that waits for the restart delay."""
    monkeypatch.setitem(FORMS, "timer", replace(FORMS["timer"], delay=60))
    model = with_a("timer", KindDeploys, declared=True, replicas=(1, 1, 1), lags=True, **settings)
    model.swarm.workers["a"] = 600
    model.seconds_pass(70)
    former = ids(model.spec_of_a())
    model.rotate("db", "good")
    for _ in range(20):
        model.time_passes(1)
        if ids(model.spec_of_a()) != former:
            break
    model.swarm.workers["a"] = model.form.run
    model.time_passes(12)
    (new,) = ids(model.spec_of_a())
    assert (model.ids["a"], new) not in model.swarm.started
    return model


def test_the_restart_delay_of_a_timer_does_not_count_towards_the_timeout(monkeypatch):
    model = updated_as_its_run_ends(monkeypatch)
    for _ in range(70):
        model.time_passes(1)
        assert not any(version.blocks or version.quarantines for version in model.look().versions)
    assert succeeds_within(model, 20), model.plan.conditions


def test_a_timer_that_has_only_waited_with_a_version_has_not_baked_on_it(monkeypatch):
    model = updated_as_its_run_ends(monkeypatch, in_flight=2, waves=(("a",), ("b",)))
    (new,) = ids(model.spec_of_a())
    model.deployed()
    for _ in range(15):
        model.time_passes(1)
        if (model.ids["a"], new) not in model.swarm.started:
            assert new not in ids(model.swarm.service(model.ids["b"])["Spec"])


def test_a_server_that_has_exited_with_0_lets_no_alias_take_an_unproven_version():
    model = with_a("migration", KindDeploys)
    model.rotate("db", "good")
    assert succeeds_within(model, 60)
    model.a_server_exits_with_0(seconds=15)  # the model checks each switch


def test_a_rollback_to_an_alias_that_was_switched_for_want_of_a_node_is_repaired():
    model = with_a("timer", KindDeploys, declared=True, in_flight=2, waves=(("b",),))
    model.a_rotation_that_cannot_be_started("a", times=2)
    previous = ids(model.swarm.service(model.ids["a"])["PreviousSpec"])
    assert not previous <= model.swarm.stored_secrets().keys()
    model.all_can_be_started()
    model.rolled_back_by_hand("a")
    assert succeeds_within(model, 120), model.plan.holds


def test_a_rotation_ends_after_a_job_that_outlasts_the_timeout():
    model = with_a("long migration", KindDeploys, replicas=(1, 1, 2), in_flight=2, everybody=True)
    model.deadlines_are_suspended()
    model.rotated_while_a_runs(seconds=5)
    model.deployed()
    model.teardown()


def test_later_waves_follow_a_server_that_looks_like_a_worker_through_deploys():
    settings = {"action": "continue", "replicas": (2, 1, 2), "in_flight": 3, "waves": (("b",),)}
    model = with_a("timer", KindDeploys, **settings)
    model.deadlines_are_suspended()
    model.deployed_in_a_loop(every=7)
    model.a_server_exits_with_0(seconds=3)
    model.teardown()
