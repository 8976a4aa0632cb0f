"""An updater that hangs on a dead node is woken once, and the version is not blamed."""

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

import pytest

from bridge.model.cycle.actions import Annotate, WakeUpdater
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason
from bridge.model.swarm.service import Service, Task, UpdateState
from bridge.model.versions.labels import ROLL
from tests.support.builders import (
    after,
    desired_of,
    document,
    service_of,
    task_of,
    world_of,
)
from tests.unit.decide.services.hung_scenes import (
    API,
    AWAITED,
    GOOD,
    HUNG,
    MOVED,
    SECRETS,
    STALE,
)

TOKEN = "2027-01-15T08:00:00Z n1"
DESIRED = desired_of("api")
"""`bake` is 2 s and the timeout 600 s."""


def _after(
    seconds: Iterable[float], tasks: Iterable[Task] = HUNG, service: Service = API
) -> tuple[Plan, Memory]:
    world = world_of(document(2), SECRETS, [service], list(tasks))
    return after(DESIRED, world, *seconds)


def _wakes(plan: Plan) -> list[WakeUpdater]:
    return [a for chain in plan.chains for a in chain if isinstance(a, WakeUpdater)]


def test_updater_is_woken_when_no_task_makes_progress() -> None:
    (wake,) = _wakes(_after(range(1, 8))[0])
    assert wake.token == TOKEN
    assert wake.reason == Reason.NODE_LOST
    plan, _ = _after(range(1, 8))
    (condition,) = plan.conditions
    assert condition.reason == Reason.NODE_LOST
    assert (plan.rolling, plan.moving) == (True, True)


def test_updater_is_not_woken_within_monitor_and_delay() -> None:
    assert not _wakes(_after(range(1, 6))[0])
    slow = replace(API, delay=30.0)
    assert not _wakes(_after(range(1, 30), service=slow)[0])


def test_updater_is_woken_once_for_each_rollout_and_set_of_dead_nodes() -> None:
    assert not _wakes(_after(range(1, 60), service=replace(API, woken=TOKEN))[0])
    former = replace(API, woken="2026-12-24T08:00:00Z n1")
    assert _wakes(_after(range(1, 8), service=former)[0])
    another = (*HUNG, replace(AWAITED, id="x", node="n9"))
    (wake,) = _wakes(_after(range(1, 8), another, replace(API, woken=TOKEN))[0])
    assert wake.token == f"{TOKEN} n9"


@pytest.mark.parametrize(
    "more",
    [
        task_of(API, "db_v2", number=9, node="n2", state="starting"),
        task_of(API, "db_v2", number=9, state="pending"),
        task_of(API, "db_v1", number=9, node="n2", desired_state="shutdown"),
    ],
    ids=["starting", "pending", "ending"],
)
def test_starting_or_stopping_task_is_waited_for(more: Task) -> None:
    assert not _wakes(_after(range(1, 60), (*HUNG, more))[0])


def test_a_slow_roll_without_a_dead_node_is_left_alone() -> None:
    assert not _wakes(_after(range(1, 60), HUNG[:3])[0])


@pytest.mark.parametrize("changes", [{"update": None}, {}])
def test_hang_is_detected_without_an_update_state_too(changes: dict[str, Any]) -> None:
    """Somebody's write that changes nothing clears the update state, and wakes no updater."""
    assert _wakes(_after(range(1, 8), service=replace(API, **changes))[0])


def test_hang_is_detected_when_all_tasks_are_current_but_the_engine_still_waits() -> None:
    fine = (GOOD, MOVED, task_of(API, "db_v2", number=1, node="n2"), AWAITED)
    assert _wakes(_after(range(1, 8), fine)[0])
    done = replace(API, update=UpdateState.COMPLETED)
    assert not _wakes(_after(range(1, 60), fine, done)[0])


@pytest.mark.parametrize("back", [False, True], ids=["down", "back-again"])
def test_pause_for_a_task_lost_with_its_node_is_no_failure(back: bool) -> None:
    """The updater is woken at once, since any write resumes it."""
    lost_task = replace(AWAITED, id="t4")
    _, memory = _after([1], (STALE, GOOD, MOVED, lost_task))
    message = "update paused due to failure or early termination of task t4"
    paused = replace(API, update=UpdateState.PAUSED, update_message=message)
    fallen = replace(lost_task, state="failed", lost=False) if back else lost_task
    world = world_of(document(2), SECRETS, [paused], [STALE, GOOD, MOVED, fallen])
    for seconds in ([], [1], [1, 2, 3, 4, 5, 6, 7, 8]):
        plan, _ = after(DESIRED, world, *seconds, memory=memory)
        (wake,) = _wakes(plan)
        assert wake.token == "2027-01-15T08:00:00Z t4"
        assert not _notes(plan)
    guilty = replace(paused, update_message="update paused due to failure of task t2")
    plan, _ = after(DESIRED, world_of(document(2), SECRETS, [guilty], [STALE, GOOD, MOVED, fallen]))
    assert not _wakes(plan)
    assert [note.reason for note in _notes(plan)] == [Reason.ROLL_FAILED]


def _notes(plan: Plan) -> list[Annotate]:
    return [a for chain in plan.chains for a in chain if isinstance(a, Annotate)]


@pytest.mark.parametrize(("task", "reason"), [("t4", "NodeLost"), ("t2", "RollFailed")])
def test_a_rollback_for_a_machine_that_came_back_is_not_the_versions_fault(
    task: str, reason: str
) -> None:
    lost_task = replace(AWAITED, id="t4")
    _, memory = _after([1, 2], (STALE, GOOD, MOVED, lost_task))
    rolled_back = replace(
        service_of("api", "db_v1", desired_tasks=3, update_started=1_800_000_003.0),
        update=UpdateState.ROLLBACK_STARTED,
        update_message=f"update rolled back due to failure or early termination of task {task}",
    )
    stopped = replace(lost_task, lost=False, state="shutdown")
    inconsistent = world_of(
        document(2), SECRETS, [replace(rolled_back, is_inconsistent=True)], [STALE, stopped]
    )
    _, memory = after(DESIRED, inconsistent, 1, memory=memory)  # its event woke us in the middle
    world = world_of(document(2), SECRETS, [rolled_back], [STALE, stopped])
    plan, _ = after(DESIRED, world, memory=memory)
    (note,) = _notes(plan)
    assert note.reason == reason
    if reason == "NodeLost":
        assert note.drop == {f"{ROLL}id-api"}


TAKEN = {
    "drained": ("shutdown", ""),
    "removed": ("orphaned", ""),
    "label changed": ("rejected", "assigned node no longer meets constraints"),
    "engine restarted": ("failed", "No such container: api.3.rfq20kmj0kia16y7hb2hhaein"),
}
"""The states in which 20.10.24 shows a task whose node changed during a rollout."""

FAILED = {
    "ended": ("failed", "task: non-zero exit (3)"),
    "done": ("complete", ""),
    "not started": ("rejected", "No such image: shop:1"),
}


def _named(taken: tuple[str, str], update: UpdateState, spec: str) -> Plan:
    """Decide, without any memory, after the engine stopped an update and named a task."""
    state, error = taken
    message = f"{update}: due to failure or early termination of task t3"
    service = replace(
        service_of(API.name, spec, desired_tasks=3, update_started=1_800_000_003.0),
        update=update,
        update_message=message,
    )
    stopped = replace(MOVED, id="t3", state=state, error=error, desired_state="shutdown")
    return after(DESIRED, world_of(document(2), SECRETS, [service], [STALE, GOOD, stopped]))[0]


@pytest.mark.parametrize("taken", TAKEN.values(), ids=TAKEN)
def test_a_task_that_was_taken_from_its_node_did_not_fail(taken: tuple[str, str]) -> None:
    """This holds even if another bridge saw the rollout: it may have been drained with the task."""
    note, again = _notes(_named(taken, UpdateState.ROLLBACK_COMPLETED, "db_v1"))
    assert note.reason == Reason.NODE_LOST
    assert note.drop == {f"{ROLL}id-api"}
    assert again.reason == Reason.NEW_VERSION
    paused = _named(taken, UpdateState.PAUSED, "db_v2")
    assert not _notes(paused)
    assert [wake.token for wake in _wakes(paused)] == ["2027-01-15T08:00:00Z t3"]


@pytest.mark.parametrize("failed", FAILED.values(), ids=FAILED)
def test_task_that_exited_by_itself_is_not_blamed_on_its_node(failed: tuple[str, str]) -> None:
    for update, spec in ((UpdateState.ROLLBACK_COMPLETED, "db_v1"), (UpdateState.PAUSED, "db_v2")):
        plan = _named(failed, update, spec)
        assert not _wakes(plan)
        assert Reason.NODE_LOST not in {note.reason for note in _notes(plan)}


@pytest.mark.parametrize("taken", TAKEN.values(), ids=TAKEN)
def test_a_good_task_that_was_taken_from_its_node_did_not_fail(taken: tuple[str, str]) -> None:
    done = replace(API, update=UpdateState.COMPLETED, desired_tasks=2)
    running = world_of(document(2), SECRETS, [done], [GOOD, MOVED])
    _, memory = after(DESIRED, running, 1)
    state, error = taken
    stopped = replace(MOVED, state=state, error=error, desired_state="shutdown")
    elsewhere = task_of(API, "db_v2", number=5, node="n3")
    world = world_of(document(2), SECRETS, [done], [GOOD, stopped, elsewhere])
    assert not _notes(after(DESIRED, world, 1, memory=memory)[0])


def test_good_task_lost_with_its_node_did_not_fail() -> None:
    done = replace(API, update=UpdateState.COMPLETED, desired_tasks=2)
    local, remote = GOOD, replace(MOVED, node="n1")
    running = world_of(document(2), SECRETS, [done], [local, remote])
    _, memory = after(DESIRED, running, 1)
    lost = world_of(document(2), SECRETS, [done], [local, replace(remote, lost=True)])
    _, memory = after(DESIRED, lost, 1, memory=memory)
    fallen = replace(remote, state="failed", desired_state="shutdown")
    node_returned = world_of(document(2), SECRETS, [done], [local, fallen])
    assert not _notes(after(DESIRED, node_returned, 1, memory=memory)[0])
    unseen = after(DESIRED, running, 1)[1]
    assert _notes(after(DESIRED, node_returned, 1, memory=unseen)[0])
