"""The outcomes of tasks, and the questions that their history answers."""

from dataclasses import replace

import pytest

from bridge.model.configuration.desired import ServiceKind
from bridge.model.swarm.finished_tasks import with_finish_times_corrected
from bridge.model.swarm.health import health_from
from bridge.model.swarm.service import UpdateState
from bridge.model.swarm.task_history import TaskHistory, TaskOutcome, outcome_of
from tests.support.builders import NOW, service_of, task_of

API = service_of("api", "db_v2", update_started=NOW - 3600)
CRASH = {"state": "failed", "error": "task: non-zero exit (1)"}
STRANDED = {"state": "running", "lost": True}
NO_IMAGE = {"state": "rejected", "error": "No such image: shop"}


def ended(ago, **how):
    times = {"created": NOW - ago - 5, "state_at": NOW - ago, "written": NOW - ago}
    fields = {"slot": 1, "desired_state": "shutdown", **times, **how}
    return task_of(API, "db_v2", number=int(ago), **fields)


def health_of(service, tasks):
    return health_from(TaskHistory.of(service, tasks), NOW)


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


SERVER, WORKER, _, UNKNOWN = ServiceKind
STOPS = [ended(20, state="complete"), ended(10, state="complete")]
AFTER_AN_HOUR = [ended(20, state="complete", created=NOW - 3600), STOPS[1]]
REWRITTEN = [
    ended(1700, **CRASH, state_at=NOW - 6),
    ended(1690, **CRASH, state_at=NOW - 6),
    ended(1680, state="shutdown", state_at=NOW - 6),
]
HISTORIES = {
    # kind, ended tasks: whether to report, to delay success, and to blame
    "loop": (UNKNOWN, [ended(20, **CRASH), ended(10, **CRASH)], True, True, True),
    "no image": (UNKNOWN, [ended(20, **NO_IMAGE), ended(10, **NO_IMAGE)], True, True, False),
    "200 s ago": (UNKNOWN, [ended(210, **CRASH), ended(200, **CRASH)], True, False, True),
    "node down since": (
        UNKNOWN,
        [ended(20, **CRASH, lost=True), ended(10, **CRASH, lost=True)],
        True,
        True,
        False,
    ),
    "long ago": (UNKNOWN, [ended(710, **CRASH), ended(700, **CRASH)], False, False, False),
    "once": (UNKNOWN, [ended(10, **CRASH)], False, False, False),
    "no failure": (UNKNOWN, [STOPS[0], ended(10, state="shutdown")], False, False, False),
    "rewritten times": (UNKNOWN, REWRITTEN, False, False, False),
    "stops of a server": (SERVER, STOPS, True, True, True),
    "stops, node down since": (
        SERVER,
        [replace(t, lost=True) for t in STOPS],
        True,
        True,
        False,
    ),
    "a server's long run": (SERVER, AFTER_AN_HOUR, True, True, True),
    "rare exits": (SERVER, [ended(900, state="complete"), STOPS[1]], False, False, False),
    "runs of a worker": (WORKER, STOPS, False, False, False),
    "runs before any rollout": (UNKNOWN, STOPS, False, False, False),
}


@pytest.mark.parametrize("case", HISTORIES)
def test_only_crashes_blame_but_any_failure_leaves_a_doubt(case):
    kind, tasks, unhealthy, must_stay_up, blamed = HISTORIES[case]
    service = replace(API, counts_as=kind)
    health = health_of(service, with_finish_times_corrected([*tasks, running(5)]))
    assert bool(health.loop) == unhealthy
    assert any(health.repeated_failures) == must_stay_up
    assert health.blames_version("id-db_v2", 0.0) == blamed


@pytest.mark.parametrize(
    ("write", "is_explained"),
    [
        ({"written": NOW - 10}, False),
        ({"written": NOW - 31}, False),
        ({"written": NOW - 31, "last_write_scaled": True}, True),
        ({"written": NOW - 10, "last_write_scaled": True}, False),
        ({"written": NOW - 10, "update": UpdateState.COMPLETED}, True),
        ({"written": NOW - 10, "created": NOW - 31}, True),
    ],
    ids=["label after", "label before", "scaled", "scaled after", "updated", "created"],
)
def test_a_write_that_restarts_no_task_explains_none(write, is_explained):
    health = health_of(replace(API, **write), [running(30)])
    assert any(health.may_hide_crashes) != is_explained


@pytest.mark.parametrize("update", [UpdateState.ROLLBACK_STARTED, UpdateState.COMPLETED])
@pytest.mark.parametrize(("oldest", "is_explained"), [(12, False), (200, True)])
def test_an_update_may_have_displaced_the_crashes_before_a_single_one(update, oldest, is_explained):
    service = replace(API, update=update, written=NOW - 3)
    tasks = [ended(oldest, state="shutdown"), ended(4, **CRASH), running(2)]
    assert any(health_of(service, tasks).may_hide_crashes) != is_explained


@pytest.mark.parametrize(
    ("old", "since"),
    [
        ({**STRANDED, "written": NOW - 30}, []),
        ({**STRANDED, "written": NOW - 30}, [ended(4, **CRASH)]),
        ({"state": "shutdown"}, [ended(4, **CRASH)]),
    ],
    ids=["node down, limit of 2", "node down", "node back"],
)
def test_a_task_that_outlasts_its_successors_does_not_show_how_they_ended(old, since):
    tasks = [ended(1, created=NOW - 3600, **old), *since, running(2)]
    assert list(health_of(API, tasks).may_hide_crashes) == [running(2)]


def test_the_loss_of_two_nodes_explains_the_tasks_that_replace_theirs():
    first = ended(40, created=NOW - 3600, **STRANDED)
    second = ended(2, created=NOW - 40, **STRANDED)
    health = health_of(API, [first, second, running(2)])
    assert not any(health.may_hide_crashes)
    assert not any(health.unexplained_restarts)


def test_a_run_does_not_include_the_wait_for_the_task_that_it_replaces():
    replaced = replace(ended(20, state="shutdown"), created=NOW - 900)
    hasty = replace(ended(19, state="complete"), created=NOW - 30)
    (runs,) = TaskHistory.of(API, [replaced, hasty]).runs_by_slot()
    assert [run.seconds for run in runs] == [1.0]


@pytest.mark.parametrize("spec", [{"secret_ids": frozenset({"id-db_v3"})}, {"release": "new"}])
def test_a_task_that_outlived_a_failed_update_keeps_the_time_of_its_crash(spec):
    old = ended(10, **CRASH, created=NOW - 3600)
    beside = replace(ended(1800, **CRASH), **spec)
    assert with_finish_times_corrected([old, beside, running(9)])[0].state_at == NOW - 10


def test_a_run_of_an_update_counts_although_the_old_task_has_outlived_it():
    old = ended(10, state="complete", created=NOW - 60)
    beside = replace(ended(30, state="complete"), secret_ids=frozenset({"id-db_v3"}))
    (runs,) = TaskHistory.of(API, [old, beside, running(9)]).runs_by_slot()
    assert [run.task for run in runs] == [old, beside]


def test_a_replaced_task_ends_after_its_successor_was_created():
    assert (
        with_finish_times_corrected([ended(10, state="shutdown"), running(12)])[0].state_at
        == NOW - 10
    )


def test_crashes_before_an_update_are_no_loop_once_a_write_has_cleared_its_time():
    between = replace(ended(100, state="shutdown"), secret_ids=frozenset({"id-db_v1"}))
    tasks = [ended(210, **CRASH), ended(200, **CRASH), between, running(90)]
    service = replace(API, update=None, update_started=0.0)
    assert health_of(service, tasks).loop is None
