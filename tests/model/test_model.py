"""The whole bridge against servers in memory, with random steps in any order.

The real ``Reconciler`` runs its cycles; the servers are fakes. The invariants must hold after each
step, and once the faults stop, every service must come to rest on the current version.
"""

from unittest.mock import patch

import pytest

from tests.model.harness.runs import in_batches, run, run_batch
from tests.model.models.kv_model import Model
from tests.model.models.machine import TIMEOUT
from tests.model.models.releases import BrokenReleases
from tests.support.fakes import FIRST, LATE, POISON


@pytest.mark.parametrize("seed", range(12))
def test_a_few_random_examples(seed: int) -> None:
    run(Model, seed, steps=30)


@in_batches
def test_many_random_examples(batch: int) -> None:
    run_batch(Model, batch, examples=1000, steps=40)


class Releases(BrokenReleases, Model):
    """The model in which people also deploy releases that crash."""


@pytest.mark.parametrize("seed", range(4))
def test_a_few_random_examples_with_releases(seed):
    run(Releases, seed, steps=30)


@in_batches
def test_many_random_examples_with_releases(batch):
    run_batch(Releases, batch, examples=200, steps=30)


def before_a_release():
    model = Releases()
    model.begin(("pause",) * 3, (3, 1, 1), in_flight=3, everybody=False, lags=False, keep=2)
    model.cycles_come_to_rest()
    return model


def test_the_rotation_ends_without_an_operator_once_the_release_is_corrected():
    model = before_a_release()
    model.somebodys_broken_release("a", seconds=8, is_corrected=True)
    model.seconds_pass(30)
    assert not model.left_behind()


def test_the_model_notices_a_release_that_is_resumed():
    model = before_a_release()
    without_gate = patch(
        "bridge.decide.rollout.admitting.gates.hold_during_failed_release", return_value=None
    )
    with without_gate, pytest.raises(AssertionError, match="is resumed"):
        model.somebodys_broken_release("a", seconds=8, is_corrected=False)


# --- cases that few random examples may miss -----------------------------------------------------


@pytest.fixture
def model() -> Model:
    """A model at rest, with one service for each ``FailureAction``."""
    model = Model()
    model.begin(
        actions=("rollback", "pause", "continue"),
        replicas=(1, 1, 1),
        in_flight=3,
        everybody=False,
        lags=False,
        keep=1,
    )
    model.cycles_come_to_rest()
    return model


def test_an_update_whose_answer_is_lost_is_not_sent_again(model: Model) -> None:
    """I13."""
    for after in range(3):
        model.rotate("db", "good")
        model.one_cycle()
        model.an_answer_is_lost(after, done=True)
        model.cycles_come_to_rest()
    model.teardown()


def test_no_version_is_blamed_for_tasks_that_never_start(model: Model) -> None:
    """Whether Swarm rolls the service back, pauses, or waits for a node."""
    model.an_image_goes_missing("a")
    model.cannot_be_started("b", image=True)
    model.a_rotation_that_cannot_be_started("c", times=1)
    model.time_passes(int(TIMEOUT))
    model.nothing_is_blamed_that_never_started()
    model.teardown()


def test_an_operators_rollback_target_outlasts_its_services(model: Model) -> None:
    model.all_deployed_again_after_a_rollback("db", replicas=1, same=True)
    model.teardown()


@pytest.mark.parametrize("wait", [0, 1])
def test_a_bad_version_that_came_by_a_stack_deploy_gets_no_other_one_blamed(wait: int) -> None:
    """The service crashes on it, and is up or down when another secret is rotated."""
    model = Model()
    model.begin(
        actions=("pause", "continue", "pause"),
        replicas=(0, 3, 0),
        in_flight=1,
        everybody=True,
        lags=True,
        keep=1,
        waves=(("[ac]",), ("b",)),
        verified=True,
    )
    model.time_passes(8)
    model.rotate("key", POISON)
    model.time_passes(10)
    model.deployed_again("b", replicas=1, away=0, same=True)
    model.time_passes(wait)
    model.teardown()


def test_services_recover_once_a_bad_version_that_outlasted_bake_is_replaced() -> None:
    """It counts as good, so a version of the other secret must not seem to be the only cause."""
    model = Model()
    model.begin(
        everybody=True,
        waves=(("b",),),
        in_flight=3,
        actions=("continue", "continue", "pause"),
        keep=2,
        lags=False,
        replicas=(1, 1, 0),
        verified=False,
    )
    model.somebody_is_quicker(after=3)
    model.a_whole_rotation(kind=FIRST, path="db")
    model.cannot_be_started(image=True, name="b")
    model.edited(name="b", what="scale")
    model.rotate(kind="good", path="db")
    model.killed(after=2, done=False)
    model.another_bridge_acts()
    model.rotate(kind=LATE, path="key")
    model.a_whole_rotation(kind=LATE, path="db")
    model.an_image_goes_missing(name="b")
    model.teardown()


def test_a_version_is_tried_again_once_another_secret_has_cured_the_service() -> None:
    """The service was deployed with a bad ``key``, so it was unhealthy before each roll."""
    model = Model()
    model.begin(
        actions=("rollback", "rollback", "pause"),
        replicas=(0, 1, 3),
        in_flight=3,
        everybody=False,
        lags=False,
        keep=1,
        waves=(("b",),),
    )
    model.a_whole_rotation("key", FIRST)
    model.deployed_again("b", replicas=1, away=0, same=True)
    model.a_node_is_drained("n3")
    model.a_rotation_that_cannot_be_started("b", times=2)
    model.teardown()


def test_a_version_stays_for_a_task_on_a_node_that_is_down(model: Model) -> None:
    """I1; and I9, since it becomes removable just when Vault is unreachable."""
    for node in ("n2", "n3"):
        model.a_node_dies(node)
    for _ in range(3):
        model.a_whole_rotation("db", "good")
    for node in ("n2", "n3"):
        model.a_node_comes_back(node)
    model.away(3)
    model.teardown()


def test_a_version_stays_for_the_record_of_a_service_without_tasks(model: Model) -> None:
    """I1: no PreviousSpec has it any more."""
    for name in ("a", "b"):
        model.swarm.edit(model.ids[name], lambda s: s["Mode"]["Replicated"].update(Replicas=0))
    for _ in range(3):
        model.a_whole_rotation("db", "good")
    model.teardown()


def test_a_recreated_path_is_followed_while_another_is_missing(model: Model) -> None:
    """I8, I12."""
    model.a_whole_rotation("db", "good")
    model.gone("key", again=False)
    model.gone("db", again=True)
    model.teardown()


def test_a_suspect_on_a_sick_service_holds_no_healthy_one() -> None:
    """I8."""
    model = Model()
    model.begin(("pause",) * 3, (1, 1, 1), in_flight=1, everybody=False, lags=False, keep=1)
    model.cycles_come_to_rest()
    model.falls_ill("b")
    model.rotate("db", "good")
    model.rotate("key", "good")
    model.seconds_pass(100)
    assert {service for service, _ in model.left_behind()} == {"b"}


def test_an_update_keeps_its_place_when_an_operator_rolls_its_version_back():
    """I7: Swarm is still updating the last service."""
    model = Model()
    settings = {"in_flight": 1, "everybody": True, "lags": True, "keep": 2, "waves": (("b",),)}
    model.begin(("pause", "pause", "continue"), (1, 3, 1), **settings)
    model.one_cycle()
    model.all_deployed_again_after_a_rollback("key", replicas=3, same=True)
    model.teardown()


def test_the_retry_of_a_blocked_rollout_has_its_whole_timeout() -> None:
    """A task that was lost with its node must not keep the time of the first attempt running."""
    model = Model()
    settings = {"in_flight": 1, "everybody": True, "lags": True, "keep": 1, "verified": True}
    model.begin(("pause", "continue", "rollback"), (2, 2, 0), **settings)
    model.cannot_be_started("b", image=True)
    model.a_node_dies("n3")
    model.a_rotation_that_cannot_be_started("a", times=2)
    model.time_passes(12)
    model.away(1)
    model.the_engine_restarts(after=2, unseen=2)
    model.teardown()


def test_a_rollback_to_a_version_that_failed_for_all_takes_a_place():
    """I7."""
    model = Model()
    model.begin(
        actions=("rollback", "pause", "pause"),
        replicas=(1, 2, 2),
        in_flight=1,
        everybody=True,
        lags=True,
        keep=2,
        waves=(),
        verified=True,
    )
    model.pause(name="db")
    model.an_answer_is_lost(after=3, done=False)
    model.all_deployed_again_after_a_rollback(path="key", replicas=1, same=True)
    model.falls_ill(name="b")
    model.withdrawn_while_held(path="key", hold="approval", destroy=True, undelete=True)
    model.a_late_crash(path="db", after=20, seconds=14)
    model.time_passes(times=1)
    model.rotate(path="key", kind="late")
    model.one_cycle()
    model.deployed_again(name="c", replicas=2, away=1, same=True)
    model.the_engine_restarts(after=1, unseen=3)
    model.time_passes(times=5)
    model.teardown()
