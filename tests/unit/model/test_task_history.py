"""The outcomes of tasks, and the questions that their history answers."""

from __future__ import annotations

from dataclasses import replace

import pytest

from bridge.model.swarm.service import UpdateState
from bridge.model.swarm.task_history import TaskHistory, TaskOutcome, outcome_of
from tests.support.builders import NOW, service_of, task_of

API = service_of("api", "db_v2", update_started=NOW - 3600)
CRASH = {"state": "failed", "error": "task: non-zero exit (1)"}
NO_IMAGE = {"state": "rejected", "error": "No such image: shop"}


def ended(ago, **how):
    times = {"created": NOW - ago - 5, "seen": NOW - ago, "written": NOW - ago}
    fields = {"slot": 1, "desired_state": "shutdown", **times, **how}
    return task_of(API, "db_v2", number=int(ago), **fields)


def running(ago):
    return task_of(API, "db_v2", number=0, slot=1, created=NOW - ago)


@pytest.mark.parametrize(
    ("how", "outcome"),
    [
        ({"state": "running", "desired_state": "running"}, None),
        ({"state": "running", "desired_state": "running", "lost": True}, None),
        ({"state": "complete"}, TaskOutcome.COMPLETED),
        (CRASH, TaskOutcome.CRASHED),
        (NO_IMAGE, TaskOutcome.NOT_STARTED),
        ({"state": "failed", "error": "starting container failed: x"}, TaskOutcome.NOT_STARTED),
        ({"state": "running", "lost": True}, TaskOutcome.LOST),
        ({**CRASH, "rebooted": True}, TaskOutcome.LOST),
        ({"state": "orphaned"}, TaskOutcome.LOST),
        ({"state": "shutdown"}, TaskOutcome.REPLACED),
        ({**CRASH, "lost": True}, TaskOutcome.UNKNOWN),
    ],
)
def test_each_task_has_one_outcome(how, outcome):
    assert outcome_of(ended(1, **how)) == outcome


@pytest.mark.parametrize(
    ("tasks", "unhealthy", "must_stay_up", "blamed"),
    [
        ([ended(20, **CRASH), ended(10, **CRASH)], True, True, True),
        ([ended(20, **NO_IMAGE), ended(10, **NO_IMAGE)], True, True, False),
        ([ended(210, **CRASH), ended(200, **CRASH)], True, False, True),
        ([ended(20, **CRASH, lost=True), ended(10, **CRASH, lost=True)], True, True, False),
        ([ended(710, **CRASH), ended(700, **CRASH)], False, False, False),
        ([ended(10, **CRASH)], False, False, False),
        ([ended(20, state="complete"), ended(10, state="shutdown")], False, False, False),
    ],
    ids=["loop", "no image", "200 s ago", "node down since", "long ago", "once", "no failure"],
)
def test_only_crashes_blame_but_any_failure_leaves_a_doubt(tasks, unhealthy, must_stay_up, blamed):
    history = TaskHistory.of(API, [*tasks, running(5)])
    assert bool(history.failure_loop(NOW)) == unhealthy
    assert any(history.unrecovered_failures("id-db_v2", NOW)) == must_stay_up
    assert history.keeps_crashing("id-db_v2", 0.0, NOW) == blamed


@pytest.mark.parametrize(
    ("write", "is_explained"),
    [
        ({"written": NOW - 10}, False),
        ({"written": NOW - 31}, False),
        ({"written": NOW - 31, "scaled": True}, True),
        ({"written": NOW - 10, "scaled": True}, False),
        ({"written": NOW - 10, "update": UpdateState.COMPLETED}, True),
        ({"written": NOW - 10, "created": NOW - 31}, True),
    ],
    ids=["label after", "label before", "scaled", "scaled after", "updated", "created"],
)
def test_a_write_that_restarts_no_task_explains_none(write, is_explained):
    history = TaskHistory.of(replace(API, **write), [running(30)])
    assert any(history.unexplained_tasks(NOW)) != is_explained


@pytest.mark.parametrize("update", [UpdateState.ROLLBACK_STARTED, UpdateState.COMPLETED])
@pytest.mark.parametrize(("oldest", "is_explained"), [(12, False), (200, True)])
def test_an_update_may_have_displaced_the_crashes_before_a_single_one(update, oldest, is_explained):
    service = replace(API, update=update, written=NOW - 3)
    tasks = [ended(oldest, state="shutdown"), ended(4, **CRASH), running(2)]
    assert any(TaskHistory.of(service, tasks).unexplained_tasks(NOW)) != is_explained


def test_a_run_does_not_include_the_wait_for_the_task_that_it_replaces():
    replaced = replace(ended(20, state="shutdown"), created=NOW - 900)
    hasty = replace(ended(19, state="complete"), created=NOW - 30)
    (runs,) = TaskHistory.of(API, [replaced, hasty]).runs_by_slot()
    assert [run.seconds for run in runs] == [1.0]
