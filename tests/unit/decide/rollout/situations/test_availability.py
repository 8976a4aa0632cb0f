"""The label ``no_task``: each line of its table, when a start is late, and where it is kept."""

from dataclasses import replace

import pytest

from bridge.decide.preview.forecast import is_shown_as_change
from bridge.model.cycle.actions import Annotate
from bridge.model.reporting.events import Event
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import NO_TASK, WAS_UP
from bridge.report.status.exits import exit_code
from tests.support.builders import (
    NOW,
    actions_of,
    desired_of,
    document,
    plan_of,
    service_of,
    task_of,
    world_of,
)
from tests.unit.decide.rollout.candidate_scenes import GOOD, MOVES, rolled, versions

DESIRED = desired_of("api")
API = service_of("api", "db_v2", **MOVES, stops_first=True, unhealthy_after=55.0)
LABEL = NO_TASK + API.id
CRASHED = {"desired_state": "shutdown", "error": "task: non-zero exit (1)"}
DROPPED = {"db_v2": None}


def task(state, ago, age=None, **more):
    """Return a task that reached its state ``ago`` seconds ago, and was created then by default."""
    created = NOW - (age or ago)
    times = {"state_at": NOW - ago, "written": NOW - ago, "created": created}
    return task_of(API, "db_v2", number=int(created), state=state, slot=1, **times | more)


def replaced(ago, age):
    return task("shutdown", ago, age, desired_state="shutdown")


def gap(ago, state):
    return {LABEL: f"{timestamp(NOW - ago)} {state}"}


def was_up(ago, second_field):
    return {WAS_UP + API.id: f"{timestamp(NOW - ago)} {second_field}".strip()}


def decided(labels, *tasks, on_former=None, **service):
    secrets = versions("db", GOOD | (on_former or {}), GOOD | labels)
    return plan_of(DESIRED, world_of(document(2), secrets, [replace(API, **service)], tasks))


def notes(plan):
    return [note for note in actions_of(plan, Annotate) if LABEL in {*note.put, *note.drop}]


def written(plan):
    return {note.docker_name: note.put or None for note in notes(plan)}


def pages(plan):
    return bool(plan.rollouts["api"].down_after)


def test_a_brief_start_is_not_written():
    plan = decided({}, task("starting", 9))
    assert (written(plan), exit_code(plan), plan.wake_at) == ({}, 0, NOW + 1)


def test_up_becomes_starting_when_no_task_runs():
    plan = decided({}, task("starting", 10))
    assert (written(plan), exit_code(plan)) == ({"db_v2": gap(10, "starting")}, 0)


def test_a_replaced_task_does_not_restart_the_clock():
    plan = decided(gap(59, "starting"), replaced(2, 59), task("starting", 2))
    assert (written(plan), exit_code(plan), plan.wake_at) == ({}, 0, NOW + 1)


def test_starting_becomes_up_when_a_task_runs():
    assert written(decided(gap(30, "starting"), task("running", 0, 30))) == DROPPED


def test_starting_becomes_down_when_a_task_fails():
    plan = decided(gap(20, "starting"), task("failed", 1, 20, **CRASHED), task("ready", 1))
    assert written(plan) == {"db_v2": gap(20, "down")}
    assert exit_code(plan)


@pytest.mark.parametrize(
    ("seconds", "measured", "spec"),
    [
        (60, None, {}),
        (180, None, {"start_period": 180.0}),
        (350, None, {"probe_interval": 300.0}),
        (70, "20", {"start_period": 180.0}),
        (60, "", {}),
    ],
)
def test_starting_becomes_down_when_the_start_is_late(seconds, measured, spec):
    update = {} if measured is None else was_up(seconds, measured)
    in_time = decided(update | gap(seconds - 1, "starting"), task("starting", 5), **spec)
    assert (written(in_time), exit_code(in_time), pages(in_time)) == ({}, 0, False)
    late = decided(update | gap(seconds, "starting"), task("starting", 5), **spec)
    assert written(late) == {"db_v2": gap(seconds, "down")}
    assert exit_code(late)
    assert pages(late) == bool(update)


def test_down_outlasts_the_task_history():
    plan = decided(was_up(30, "140") | gap(20, "down"), task("ready", 1))
    assert not written(plan)
    assert exit_code(plan)
    assert pages(plan)


def test_down_becomes_up_when_a_task_has_run_for_a_minute():
    plan = decided(gap(200, "down"), task("running", 59))
    assert (written(plan), exit_code(plan), plan.wake_at) == ({}, 0, NOW + 1)
    assert written(decided(gap(200, "down"), task("running", 60))) == DROPPED


def test_the_gap_after_a_nodes_loss_does_not_begin_with_its_tasks_start():
    assert not written(decided({}, task("running", 900, lost=True)))


@pytest.mark.parametrize(
    ("ago", "lived", "is_down"), [(19, 100, False), (20, 100, True), (20, 116, False)]
)
def test_an_earlier_failure_counts_if_no_bridge_has_kept_the_label(ago, lived, is_down):
    failed = task("failed", ago + lived, 300, **CRASHED)
    plan = decided({}, failed, replaced(ago, ago + lived), task("starting", ago))
    assert bool(exit_code(plan)) == is_down


def test_a_task_on_a_lost_node_ends_no_gap():
    assert not written(decided(gap(200, "down"), task("running", 900, lost=True)))


@pytest.mark.parametrize(
    ("state", "ago", "age", "is_late"),
    [
        ("preparing", 300, 300, False),
        ("ready", 300, 300, False),
        ("starting", 59, 300, False),
        ("starting", 60, 300, True),
        ("preparing", 660, 660, True),
    ],
)
def test_a_pull_or_a_slow_stop_does_not_count_until_the_timeout(state, ago, age, is_late):
    plan = decided(was_up(age, "10") | gap(age, "starting"), task(state, ago, age))
    assert pages(plan) == bool(exit_code(plan)) == is_late


def test_a_service_that_was_just_scaled_up_is_not_late():
    assert not written(decided({}, replaced(900, 2000), written=NOW - 1))


@pytest.mark.parametrize(("ago", "is_late"), [(59, False), (60, True)])
def test_an_earlier_outage_pages_only_once_the_updates_own_start_is_late(ago, is_late):
    assert pages(decided(was_up(ago, "10") | gap(200, "down"), task("starting", ago))) == is_late


@pytest.mark.parametrize("state", ["starting", "down"])
@pytest.mark.parametrize(
    "former",
    [replaced(2, 900), task("running", 880, 900, desired_state="shutdown", written=NOW - 2)],
    ids=["stopped", "stopping"],
)
def test_a_gap_that_ended_without_a_bridge_makes_no_start_late(former, state):
    plan = decided(gap(900, state), former, task("starting", 2))
    assert (written(plan), exit_code(plan)) == (DROPPED, 0)


def test_the_label_follows_the_spec_and_leaves_all_versions():
    down = gap(200, "down")
    assert written(decided({}, task("starting", 1), on_former=down)) == {"db_v2": down}
    plan = decided(down, task("running", 60), on_former=down)
    assert written(plan) == {"db_v1": None, "db_v2": None}


@pytest.mark.parametrize("spec", [{"desired_tasks": 0}, {"runs_once": True}])
def test_a_service_that_needs_no_task_loses_the_label(spec):
    assert written(decided(gap(200, "down"), **spec)) == DROPPED


def test_a_removed_service_loses_the_label():
    world = world_of(document(2), versions("db", GOOD, GOOD | gap(200, "down")))
    assert written(plan_of(DESIRED, world)) == DROPPED


def test_an_inconsistent_read_changes_nothing():
    assert not written(decided(gap(200, "down"), task("running", 60), is_inconsistent=True))


@pytest.mark.parametrize("text", ["", "down", "never down"])
def test_a_damaged_label_is_replaced(text):
    assert written(decided({LABEL: text}, task("starting", 20))) == {"db_v2": gap(20, "starting")}


def test_the_write_is_only_bookkeeping():
    (note,) = notes(decided({}, task("starting", 10)))
    assert (note.log_event, is_shown_as_change(note)) == (Event.NOTED, False)


@pytest.mark.parametrize(
    ("labels", "tasks"),
    [
        (was_up(300, timestamp(NOW - 240)), [replaced(1, 100), task("ready", 1)]),
        (was_up(300, ""), [task("failed", 1, 20, **CRASHED), task("ready", 1)]),
        (was_up(300, ""), [task("starting", 100)]),
    ],
    ids=["overdue", "failed", "late"],
)
def test_an_outage_keeps_its_alarm_with_the_labels_of_release_0_7_0(labels, tasks):
    plan = decided(rolled("db_v1") | labels, *tasks)
    assert exit_code(plan)
    assert pages(plan)


@pytest.mark.parametrize(("failed_ago", "is_own_outage"), [(190, False), (2, True)])
def test_only_a_failure_since_the_service_was_last_up_pages(failed_ago, is_own_outage):
    """The former version keeps its label until the service has stayed up for a while."""
    failed = task("failed", failed_ago, failed_ago + 1, **CRASHED)
    plan = decided(was_up(5, ""), failed, task("starting", 1), on_former=was_up(200, ""))
    assert pages(plan) == is_own_outage
