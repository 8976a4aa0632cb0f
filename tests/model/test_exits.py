"""Workers that exit with 0 by design, and a swarm that keeps no task history."""

from dataclasses import replace

import pytest

from bridge.model.reasons import Reason
from bridge.model.stored.marks import QuarantineCause
from tests.model.harness.exits import RUN, at_rest, succeeds_within
from tests.model.harness.runs import in_batches, run_batch, step
from tests.model.models.deploy_models import Deploys
from tests.model.models.kv_model import Model
from tests.model.models.machine import NAMES
from tests.support.fakes import DUD, FATAL, HASTY, LATE, POISON


class Exits(Model):
    """The model for KV secrets, with steps in which tasks exit by design or are forgotten."""

    @step(name=list(NAMES), kind=["good", "good", POISON, LATE], seconds=[4, 30])
    def a_worker_is_rotated(self, name, kind, seconds):
        self.configure_rollout(guesses_workers=True)
        self.swarm.workers[name] = RUN
        self.time_passes_unseen(2 * RUN)
        self.rotate(NAMES[name][0], kind)
        self.time_passes(seconds)
        self.swarm.workers.clear()

    @step(path=["db", "key"], kind=["good", POISON])
    def a_rotation_without_history(self, path, kind):
        """Without history, Swarm's rollback for a missing image looks like one for a crash."""
        self.all_can_be_started()
        self.swarm.keep_history(0)
        self.a_whole_rotation(path, kind)
        self.swarm.keep_history(5)


@in_batches
def test_many_random_examples(batch):
    run_batch(Exits, batch, examples=100, steps=30)


def with_a_worker(*args, **kwargs):
    """Return such a model in which ``a`` has begun to exit by design, and is guessed to do so."""
    model = at_rest(*args, **kwargs)
    model.configure_rollout(guesses_workers=True)
    model.swarm.workers["a"] = RUN
    model.edited("a", "env")
    model.time_passes_unseen(7 * RUN)  # until the tasks that stayed up are forgotten
    return model


def newest(model):
    return model.look().versions_of("default", "db")[0]


def blame_of(model, name="a"):
    mark = newest(model).quarantines.get(model.ids[name])
    return mark and mark.by


@pytest.mark.parametrize("replicas", [1, 3])
def test_a_good_version_bakes_on_a_worker_and_stays_synced(replicas):
    model = with_a_worker(replicas=replicas)
    model.rotate("db", "good")
    assert succeeds_within(model, 40), model.plan.conditions
    model.restart()
    for _ in range(2 * RUN):
        model.time_passes(1)
        assert model.is_reported_synced("db")
        assert model.wait_succeeds("db")


@pytest.mark.parametrize("value", [HASTY, LATE, POISON])
def test_a_worker_that_fails_or_exits_much_sooner_is_rolled_back(value):
    model = with_a_worker("continue")
    model.desired = replace(model.desired, rollout=replace(model.desired.rollout, timeout=300.0))
    model.swarm.edit(model.ids["b"], lambda spec: spec["Mode"]["Replicated"].update(Replicas=0))
    model.rotate("db", value)
    assert not succeeds_within(model, 40)
    assert blame_of(model) in (QuarantineCause.FAILURE, QuarantineCause.SERVICE)
    assert value not in {v.text for v in model.ledger.values_of(model.ledger.specs[model.ids["a"]])}
    model.rotate("db", "good")
    assert succeeds_within(model, 60), model.plan.conditions


def test_a_short_bake_still_sees_a_worker_exit_too_soon():
    model = with_a_worker("continue", 1)
    model.swarm.edit(model.ids["b"], lambda spec: spec["Mode"]["Replicated"].update(Replicas=0))
    model.desired = replace(model.desired, rollout=replace(model.desired.rollout, bake=0.0))
    model.rotate("db", HASTY)
    assert not succeeds_within(model, 20)
    assert blame_of(model)


def test_a_server_that_begins_to_exit_with_0_is_no_worker():
    model = at_rest()
    model.rotate("db", "good")
    model.time_passes(3)
    model.swarm.workers["a"] = RUN
    assert not succeeds_within(model, 40)
    # it exits after its rollback too
    assert blame_of(model) in (QuarantineCause.FAILURE, QuarantineCause.SERVICE)


def with_a_long_monitor(action):
    model = with_a_worker(action)
    model.swarm.edit(model.ids["a"], lambda spec: spec["UpdateConfig"].update(Monitor=12 * 10**9))
    model.rotate("db", "good")
    return model


def test_an_update_that_swarm_pauses_for_a_regular_exit_is_resumed():
    assert succeeds_within(with_a_long_monitor("pause"), 60)


def test_swarms_rollback_for_a_regular_exit_blocks_and_blames_nothing():
    model = with_a_long_monitor("rollback")
    assert not succeeds_within(model, 25)
    assert not blame_of(model)
    assert newest(model).blocks[model.ids["a"]].reason == Reason.CANNOT_START
    model.swarm.edit(model.ids["a"], lambda spec: spec["UpdateConfig"].update(Monitor=10**9))
    assert succeeds_within(model, 60), model.plan.conditions


def test_a_worker_proves_a_version_between_deploys():
    model = with_a_worker(model_class=Deploys)
    model.deployed_in_a_loop(every=13)
    model.rotate("db", "good")
    assert succeeds_within(model, 120), model.plan.conditions


@pytest.mark.parametrize("value", [DUD, POISON, LATE])
def test_a_crash_loop_without_task_history_is_found_before_the_timeout(value):
    model = at_rest("continue")
    model.desired = replace(model.desired, rollout=replace(model.desired.rollout, timeout=300.0))
    model.swarm.keep_history(0)
    model.rotate("db", value)
    assert not succeeds_within(model, 20)
    assert blame_of(model) == QuarantineCause.FAILURE


@pytest.mark.parametrize("limit", [0, 1, 2])
def test_wait_does_not_succeed_in_a_late_crash_loop_with_a_short_task_history(limit):
    """I16."""
    model = at_rest()
    model.swarm.keep_history(limit)
    model.a_late_crash("db", after=10, seconds=14)
    for _ in range(30):
        model.time_passes(1)
        assert not model.wait_succeeds("db", until_unused=False)
    model.swarm.rejected.clear()
    model.seconds_pass(130)  # the quiet minute, and the full read after it
    assert model.wait_succeeds("db", until_unused=False)


def test_a_drained_node_without_task_history_blames_nothing():
    model = at_rest("continue")
    model.swarm.keep_history(0)
    model.rotate("db", "good")
    model.time_passes(6)
    model.a_node_is_drained("n2")
    assert succeeds_within(model, 40)


@pytest.mark.parametrize("action", ["rollback", "pause", "continue"])
def test_exit_code_255_on_an_overlay_network_fails_a_version(action):
    """Each crash rewrites the node, which a reboot does too."""
    model = at_rest(action, replicas=1)
    for name, service_id in model.ids.items():
        networks = [{"Target": name}]
        model.swarm.edit(
            service_id, lambda spec, n=networks: spec["TaskTemplate"].update(Networks=n)
        )
    model.cycles_come_to_rest()
    model.rotate("db", FATAL)
    model.time_passes(12)
    assert blame_of(model) == QuarantineCause.FAILURE
