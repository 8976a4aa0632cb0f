"""Servers that stay up on a bad value until the engine stops them, and then exit with 0."""

import pytest

from bridge.model.configuration.desired import ServiceKind, ServiceRule
from bridge.model.reasons import Reason
from bridge.model.stored.outages import read_restarts
from bridge.model.text.times import timestamp
from bridge.report.next_step import next_step
from tests.support.fakes import FLAWED, Failing
from tests.support.one_service import OneService

CHECK_IN_SPEC = {"failing": Failing.HEALTH_STOP}
CHECK_IN_IMAGE = {"kind": ServiceKind.SERVER}


def rotate(scene, *, stopped_after=None):
    scene.vault.write("db", "db2")
    scene.until(lambda: scene.up == ["db2"], 20)
    if stopped_after:
        scene.swarm.workers["api"] = stopped_after


@pytest.mark.parametrize(
    ("server", "seconds"),
    [(CHECK_IN_SPEC, 15), (CHECK_IN_SPEC, 95), (CHECK_IN_IMAGE, 15), ({}, 15)],
)
def test_the_first_stop_in_the_bake_is_rolled_back(server, seconds):
    scene = OneService(**server)
    rotate(scene, stopped_after=seconds)
    scene.until(lambda: scene.spec == "db1", seconds + 6)
    assert not scene.version(2).good
    assert not scene.version(1).declared_unused_at


@pytest.mark.parametrize("server", [CHECK_IN_SPEC, CHECK_IN_IMAGE, {}])
def test_stops_after_the_bake_withdraw_success(server):
    scene = OneService(bake=5.0, **server)
    rotate(scene, stopped_after=20)
    scene.until(lambda: scene.version(1).unused, 18)
    scene.seconds_pass(50)
    for _ in range(6):
        scene.seconds_pass(5)
        code, condition = scene.status()
        assert code
        assert "kind" in condition.message
        assert not scene.version(1).unused


@pytest.mark.parametrize(
    ("settings", "seconds"),
    [({}, 192), ({"timeout": 60.0}, 192), ({"bake": 60.0}, 192), ({"bake": 20.0}, 20)],
)
def test_the_proof_outlasts_the_health_check_unless_the_bake_is_shortened(settings, seconds):
    scene = OneService(**CHECK_IN_SPEC, **settings)
    rotate(scene)
    assert abs(scene.until(lambda: scene.version(2).good, 200) - seconds) <= 4


def test_a_longer_bake_shows_its_cause_and_its_end():
    scene = OneService(**CHECK_IN_SPEC)
    rotate(scene)
    (task,) = (task for task in scene.look().tasks if task.running)
    scene.seconds_pass(40)
    _, condition = scene.status()
    assert condition.reason == Reason.BAKING
    assert "health check" in condition.message
    assert timestamp(task.state_at + 192) in condition.message


def test_a_rollback_gets_no_longer_bake():
    scene = OneService(**CHECK_IN_SPEC)
    scene.swarm.runs["api"] = [10]
    rotate(scene)
    scene.until(lambda: scene.up == ["db1"], 30)
    scene.until(lambda: scene.version(1).finished_rollout_to(scene.api), 36)


@pytest.mark.parametrize("outage", [2, 30])
@pytest.mark.parametrize("is_bad", [False, True])
def test_an_outage_makes_no_worker_of_a_server(outage, is_bad):
    scene = OneService(**CHECK_IN_SPEC, bake=29.0)
    scene.swarm.workers["api"] = 8
    scene.seconds_pass(outage)
    scene.swarm.workers.clear()
    scene.seconds_pass(10)
    rotate(scene, stopped_after=25 if is_bad else None)
    scene.seconds_pass(36)
    assert (scene.spec, bool(scene.version(2).good)) == (
        ("db1", False) if is_bad else ("db2", True)
    )


@pytest.mark.parametrize("guesses", [False, True])
def test_a_worker_with_a_health_check_confirms_nothing_until_it_has_its_kind(guesses):
    scene = OneService(**CHECK_IN_SPEC, bake=29.0, guesses_workers=guesses)
    scene.swarm.workers["api"] = 12
    scene.seconds_pass(100)
    assert "`kind: worker`" in scene.status()[1].message
    rotate(scene)
    scene.seconds_pass(90)
    assert not scene.version(2).good
    assert "api: {kind: worker}" in next_step(scene.status()[1])
    scene.configure_rollout(services=(ServiceRule("api", ServiceKind.WORKER),))
    scene.until(lambda: scene.version(1).unused, 240)


@pytest.mark.parametrize("server", [CHECK_IN_SPEC, {}])
@pytest.mark.parametrize("hours", [0, 8])
def test_stops_on_one_bad_value_do_not_excuse_those_on_the_next(server, hours):
    scene = OneService(bake=5.0, **server)
    rotate(scene, stopped_after=12)
    if hours:
        scene.seconds_pass(50)
        scene.clock.now += hours * 3600
    scene.seconds_pass(100)
    scene.vault.write("db", "db3")
    scene.seconds_pass(60)
    assert scene.status()[0]
    assert not scene.version(2).unused


def test_a_worker_with_a_health_check_is_judged_by_the_end_of_its_run():
    scene = OneService(**CHECK_IN_SPEC, bake=5.0, kind=ServiceKind.WORKER)
    scene.swarm.workers["api"] = 20
    scene.seconds_pass(130)
    scene.swarm.fail_by(Failing.CRASH)
    scene.vault.write("db", FLAWED)
    scene.until(lambda: scene.version(2).quarantined, 40)
    assert not scene.version(1).declared_unused_at


def crash(scene, *, then):
    scene.swarm.rejected.add("db1")
    scene.tick()
    scene.swarm.rejected.clear()
    scene.seconds_pass(then)


def test_a_restart_of_the_engine_revives_no_old_crashes():
    scene = OneService()
    crash(scene, then=10)
    crash(scene, then=10)
    scene.clock.now += 28 * 60
    scene.swarm.report_ended_tasks_again()
    assert scene.status()[0] == 0


@pytest.mark.parametrize("history", [0, 1, 2])
def test_crashes_that_swarm_forgets_are_reported_and_blame_nothing(history):
    scene = OneService()
    scene.swarm.keep_history(history)
    crash(scene, then=70)
    assert scene.status()[0] == 0
    crash(scene, then=70)
    for _ in range(3):
        crash(scene, then=45)
        code, condition = scene.status()
        assert (code, condition.reason) == (3, Reason.SERVICE_UNHEALTHY)
    assert not scene.version(1).quarantined
    scene.clock.now += 600
    assert scene.status()[0] == 0


def test_forgotten_runs_of_a_worker_are_no_loop():
    scene = OneService(kind=ServiceKind.WORKER)
    scene.swarm.keep_history(1)
    writes = len(scene.swarm.writes)
    scene.swarm.workers["api"] = 20
    scene.seconds_pass(140)
    assert scene.swarm.writes[writes:] == []


@pytest.mark.parametrize("text", ["", "[]", '{"1": 5}', '{"1": ["x"]}'])
def test_a_damaged_label_holds_no_restarts(text):
    assert read_restarts(text) == {}
