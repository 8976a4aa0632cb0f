"""Exit code 255 means a lost machine only with a sign that no crash gives."""

from dataclasses import replace

import pytest

from bridge.model.swarm.finished_tasks import task_ids_lost_in_reboot
from bridge.model.swarm.service import Task


def task(name, created, ended=None, *, code=255, secret="v2", **fields):
    """Return a task of one slot; one that has not ended runs."""
    seen = created + 1 if ended is None else ended
    running = Task(
        id=name,
        service_id="api",
        state="running",
        desired_state="running",
        secret_ids=frozenset([secret]),
        node="n1",
        slot=1,
        created=created,
        state_at=seen,
        written=seen,
    )
    if ended is None:
        return replace(running, **fields)
    error = f"task: non-zero exit ({code})"
    return replace(running, state="failed", desired_state="shutdown", error=error, **fields)


LOST = task("lost", 1000, 1010)
NEXT = task("next", 1010)
OLD = task("old", 0, 1000, code=0, secret="v1")
OLD_REPORTED_AGAIN = replace(OLD, written=1009)
BRIDGE = task("bridge", 0, 1010, secret="token", service_id="bridge")
STOPPING = replace(task("old", 0, 1014, secret="v1"), state="shutdown", error="", exit_code=255)

CASES = {
    "alone": ([LOST, NEXT], set()),
    "an earlier task is left alone": ([OLD, LOST, NEXT], set()),
    "the node has connected again": ([OLD_REPORTED_AGAIN, LOST, NEXT], {"lost"}),
    "no successor": ([OLD_REPORTED_AGAIN, LOST], {"lost"}),
    "another exit code": ([OLD_REPORTED_AGAIN, task("lost", 1000, 1010, code=1), NEXT], set()),
    "another node has connected": ([replace(OLD_REPORTED_AGAIN, node="n2"), LOST, NEXT], set()),
    "a task has survived": ([OLD_REPORTED_AGAIN, LOST, NEXT, task("db", 0, slot=2)], set()),
    "connected before it": ([task("old", 0, 900, code=0, written=999), LOST, NEXT], set()),
    "connected long after it": (
        [replace(OLD, written=1100), replace(LOST, written=1100), NEXT],
        set(),
    ),
    "replaced while the node was down": (
        [task("lost", 1000, 1100), task("next", 1020, node="n2")],
        {"lost"},
    ),
    "replaced by an update": ([task("lost", 1000, 1100), task("next", 1020, secret="v3")], set()),
    "a long-running task fell with it": ([BRIDGE, LOST, NEXT], {"lost"}),
    "that task crashed at another time": (
        [replace(BRIDGE, state_at=1005, written=1005), LOST, NEXT],
        set(),
    ),
    "the task that it replaces fell with it": ([STOPPING, LOST, NEXT], {"lost"}),
    "that task has stopped as it should": ([replace(STOPPING, exit_code=143), LOST, NEXT], set()),
    "two services crash in step": ([replace(BRIDGE, created=1000), LOST, NEXT], set()),
    "two replicas lose their password": (
        [task("one", 0, 1010), task("two", 0, 1010, slot=2)],
        set(),
    ),
}


@pytest.mark.parametrize("skew", [0, -3600, 3600])
@pytest.mark.parametrize("case", CASES)
def test_the_signs_of_a_reboot(case, skew):
    """A wrong clock on the node may hide a reboot, but a plain crash stays one."""
    tasks, expected = CASES[case]
    found = task_ids_lost_in_reboot(
        [replace(each, state_at=each.state_at + skew) for each in tasks]
    )
    if not skew:
        assert found == expected
    elif case != "connected long after it":
        assert found <= expected


def test_a_crash_loop_outlasts_a_reconnect():
    loop = [task(f"t{number}", 1000 + 6 * number, 1006 + 6 * number) for number in range(5)]
    assert task_ids_lost_in_reboot([OLD_REPORTED_AGAIN, *loop]) == {"t0", "t1"}
