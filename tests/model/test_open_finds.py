"""Finds of the long models that are not mended, each with the seed of its example.

Each needs several independent faults, and none is a false success or a silent outage. They are
strict expected failures: once one passes, move it to ``test_found_examples.py``.
"""

import pytest

from tests.model.harness.runs import run
from tests.model.models.advised_models import Advised
from tests.model.models.deploy_models import LeasedDeploys
from tests.model.models.kinds import Kinds
from tests.model.models.kv_model import Model
from tests.model.models.leased_model import LeasedModel

pytestmark = pytest.mark.acceptance


def open_find(seed, reason):
    return pytest.mark.xfail(reason=f"seed {seed}: {reason}", raises=AssertionError, strict=True)


@open_find(
    1510612, "its new tasks fail, so its update is a repair, although an old task still works"
)
def test_a_service_with_an_old_task_on_a_returned_node_keeps_max_in_flight():
    model = Advised()
    model.begin(
        actions=("pause", "pause", "continue"),
        replicas=(3, 3, 3),
        in_flight=2,
        everybody=False,
        lags=False,
        keep=1,
        waves=(),
        verified=False,
        settle=0.0,
        holds_drift=False,
        failing="never healthy",
    )
    model.deadlines_are_suspended()
    model.time_passes_unseen(times=1)
    model.cannot_be_started(name="b", image=True)
    model.answers_of_vault_come_late(late=("former", "new", "former", "none", "new", "none"))
    model.answers_of_vault_come_late(late=("none", "former", "none", "former", "none", "new"))
    model.falls_ill(name="b")
    model.a_whole_rotation(path="key", kind="poison")
    model.away(times=1)
    model.all_deployed_again_after_a_rollback(path="db", replicas=1, same=True)
    model.a_failed_service_is_removed(path="db", away=1)
    model.a_whole_rotation(path="db", kind="poison")
    model.a_late_crash(path="key", after=0, seconds=4)
    model.time_passes(times=2, choice=11)
    model.an_image_goes_missing(name="c")
    model.an_old_file_is_deployed(name="a", which=0, back=1)
    model.a_node_dies(node="n3")
    model.a_failed_service_is_removed(path="db", away=8)
    model.teardown()


@open_find(1510601, "an ill service gets a fourth credential while Vault denies all renewals")
def test_a_rotation_that_fails_without_renewals_keeps_its_budget():
    model = LeasedDeploys()
    model.begin(
        actions=("pause", "pause"),
        replicas=(3, 1),
        in_flight=2,
        everybody=True,
        lags=True,
        default=60.0,
        longest=100000.0,
        every=90.0,
        verified=False,
        kind="dynamic",
        crashes=False,
        settle=3.0,
        holds_drift=True,
        waves=(),
        max_services=None,
        failing="never healthy",
    )
    model.deadlines_are_suspended()
    model.a_node_dies(node="n3")
    model.the_swarm_is_lost_during_a_rotation(name="db", cycles=1, standby=True)
    model.the_database_is_away(times=30)
    model.falls_ill(name="a")
    model.rolled_back_by_hand(name="a")
    model.time_passes(times=4)
    model.a_lease_operation_is_denied(paths=("sys/leases/renew",), lasts=130, seconds=70)
    model.teardown()


@open_find(
    1510616, "only the paused secret has the alarm; status calls the other lost and Degraded"
)
def test_both_lost_credentials_of_a_service_have_an_alarm():
    model = LeasedModel()
    model.begin(
        actions=("pause", "rollback"),
        replicas=(2, 1),
        in_flight=2,
        everybody=True,
        lags=True,
        default=20.0,
        longest=120.0,
        every=None,
        verified=False,
        kind="pipeline",
        crashes=False,
        settle=8.0,
        holds_drift=False,
        waves=(("a",),),
        max_services=None,
        failing="never healthy",
    )
    model.deadlines_are_suspended()
    model.pause(name="mq")
    model.somebody_keeps_revoking(name="db", times=3, gap=8)
    model.the_swarm_is_lost_during_a_rotation(name="mq", cycles=3, standby=False)
    model.ill_during_a_rotation(name="b", seconds=90)
    model.teardown()


@pytest.mark.parametrize(
    "seed",
    [
        pytest.param(seed, marks=open_find(seed, reason))
        for seed, reason in {
            1510628: "a failing service returns to the deleted version that its deploy named",
            1510630: "a service without a node returns briefly to a deploy that lacks a file",
            1510649: "one more old version is kept than `retain` asks for",
        }.items()
    ],
)
def test_a_whole_example(seed):
    run(Model, seed, steps=40, is_fresh=True)


@open_find(
    1660918, "after `retry` both lack the file, so the later wave does not wait for one at 0"
)
def test_a_retried_first_version_waits_for_an_earlier_wave_without_tasks():
    model = Advised()
    model.begin(
        actions=("rollback", "pause", "rollback"),
        replicas=(0, 1, 1),
        in_flight=2,
        everybody=True,
        lags=True,
        keep=1,
        waves=(("[ac]",), ("b",)),
        verified=True,
        settle=8.0,
        holds_drift=False,
        failing="crash",
    )
    model.deadlines_are_suspended()
    model.the_engine_restarts(after=2, unseen=3)
    model.a_whole_rotation(path="db", kind="poison")
    model.time_passes(times=8, choice=2)
    model.teardown()


@open_find(1660973, "the default target of `rollback` stays beside two newer, untried versions")
def test_no_more_versions_stay_than_retain_allows():
    model = Model()
    model.begin(
        actions=("continue", "rollback", "rollback"),
        replicas=(1, 0, 1),
        in_flight=3,
        everybody=True,
        lags=False,
        keep=2,
        waves=(("[ac]",), ("b",)),
        verified=False,
        settle=3.0,
        holds_drift=False,
        failing="crash",
    )
    model.deadlines_are_suspended()
    model.a_whole_rotation(path="db", kind="poison")
    model.rotate(path="db", kind="good")
    model.a_rotation_that_cannot_be_started(name="c", times=1)
    model.rolled_back_to(name="db", back=1)
    model.a_failed_service_is_removed(path="db", away=1)
    model.teardown()


@open_find(1660901, "a new task with too short a history must stay up longer than the model waits")
def test_a_rotation_is_done_soon_after_a_server_has_exited_with_0():
    model = Kinds()
    model.begin(
        form="replicated job",
        scales=True,
        declared=True,
        action="continue",
        order="stop-first",
        replicas=(2, 1, 1),
        in_flight=2,
        everybody=False,
        lags=False,
        waves=(("b",),),
    )
    model.deadlines_are_suspended()
    model.a_rotation_that_cannot_be_started(name="a", times=1)
    model.a_server_exits_with_0(seconds=15)
    model.teardown()
