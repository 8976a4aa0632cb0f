"""Exits that are no evidence against a version: a worker's, and those of a lost machine."""

from dataclasses import replace

import pytest

from bridge.decide.context import Context
from bridge.decide.services.workers import usual_run_seconds, worker_exits_of
from bridge.model.cycle.actions import Annotate, WakeUpdater
from bridge.model.cycle.memory import Memory
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.service import UpdateState
from tests.support.builders import (
    NOW,
    actions_of,
    plan_of,
    service_of,
    task_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.services.worker_scenes import (
    API,
    BAKED,
    DESIRED,
    OPEN,
    condition,
    slot,
    world,
)


def context(tasks, record=BAKED):
    return Context(DESIRED, world(tasks, record), Memory(), NOW)


@pytest.mark.parametrize("record", [OPEN, BAKED])
def test_a_record_keeps_the_usual_run(record):
    assert RollRecord.read(record.write()).run == 25.0


@pytest.mark.parametrize(
    ("tasks", "record", "state"),
    [
        (slot(25), BAKED, State.SYNCED),
        (slot(25), None, State.DEGRADED),
        (slot(25), replace(BAKED, run=0.0), State.DEGRADED),
        (slot(25, 3), BAKED, State.DEGRADED),
        (slot(25, ago=16), BAKED, State.DEGRADED),
        (slot(25, ago=-60), BAKED, State.DEGRADED),
        (slot(25)[1:], BAKED, State.DEGRADED),
    ],
    ids=["rests", "no record", "server", "sooner", "slow", "clock ahead", "not restarted"],
)
def test_only_a_worker_between_two_regular_runs_is_synced(tasks, record, state):
    assert condition(world(tasks, record)).state == state


def test_a_task_that_was_never_seen_running_does_not_bake():
    """One that the engine stops for never becoming healthy exits with 0 too."""
    resting = world(slot(25), OPEN)
    running = world([replace(slot(25)[1], state="running", desired_state="running")], OPEN)
    assert condition(resting, resting).reason == Reason.ROLLING
    assert condition(running, resting).reason == Reason.BAKING


@pytest.mark.parametrize(
    ("runs", "reason"),
    [((3,), Reason.ROLLING), ((3, 3), Reason.ROLL_FAILED), ((25, 3, 3), Reason.ROLLING)],
)
def test_two_short_runs_without_a_regular_one_fail_a_rollout(runs, reason):
    assert condition(world(slot(*runs), OPEN)).reason == reason


def test_a_reconnecting_node_lengthens_no_run():
    """It rewrites its finished tasks."""
    scene = context(slot(3, ago=90, written=NOW))
    exits = worker_exits_of(scene.swarm.services[0], scene)
    assert exits.exited
    assert not exits.regular


@pytest.mark.parametrize(
    ("tasks", "record", "measure", "expected"),
    [
        (slot(30, 20, 40), None, True, 20.0),
        (slot(2, 2), None, True, 2.0),
        (slot(20, last="running", ago=60), None, True, 0.0),
        (slot(last="running"), BAKED, True, 25.0),
        (slot(8), BAKED, False, 25.0),
    ],
    ids=["shortest", "short runs", "stays up since", "no exit yet", "version in doubt"],
)
def test_the_usual_run(tasks, record, measure, expected):
    scene = context(tasks, record)
    assert usual_run_seconds(scene.swarm.services[0], scene, measure=measure) == expected


def stopped_for_an_exit(update, *secrets):
    message = "update paused due to failure or early termination of task t1"
    service = service_of("api", *secrets, update=update, update_message=message)
    tasks = [replace(task, id=f"t{number}") for number, task in enumerate(slot(25))]
    return plan_of(DESIRED, world(tasks, OPEN, service))


def test_an_update_that_swarm_paused_for_a_regular_exit_is_resumed():
    (wake,) = actions_of(stopped_for_an_exit(UpdateState.PAUSED, "db_v2"), WakeUpdater)
    assert wake.reason == Reason.ROLLING


def test_swarms_rollback_for_a_regular_exit_blocks():
    plan = stopped_for_an_exit(UpdateState.ROLLBACK_COMPLETED, "db_v1")
    assert [note.reason for note in actions_of(plan, Annotate)] == [Reason.CANNOT_START]


def alone(number, **more):
    return world([task_of(API, "db_v2", number=number, slot=1, state="ready", **more)], OPEN)


def test_the_second_task_that_vanishes_from_a_slot_fails_a_rollout():
    assert condition(alone(1), alone(2)).reason == Reason.ROLLING
    assert condition(alone(1), alone(2), alone(3)).reason == Reason.ROLL_FAILED


def test_tasks_that_were_told_to_stop_do_not_count_as_vanished():
    told = [alone(number, desired_state="shutdown") for number in (1, 2)]
    assert condition(alone(1), told[0], alone(2), told[1], alone(3)).reason == Reason.ROLLING


@pytest.mark.parametrize(
    ("last", "ago", "rebooted", "reason"),
    [
        ("running", 1, True, Reason.UP_TO_DATE),
        ("running", 1, False, Reason.SERVICE_UNHEALTHY),
        ("starting", 1, True, Reason.NODE_LOST),
        ("starting", 3000, True, Reason.SERVICE_UNHEALTHY),
    ],
)
def test_tasks_that_ended_with_their_machine_are_no_crash_loop(last, ago, rebooted, reason):
    tasks = slot(60, 60, last=last, ago=ago, state="failed", rebooted=rebooted)
    desired = replace(DESIRED, rollout=serial_rollout(timeout=300.0))
    memory = Memory(met={(API.id, API.update_started): API.update_started})
    assert plan_of(desired, world(tasks), memory).conditions[0].reason == reason
