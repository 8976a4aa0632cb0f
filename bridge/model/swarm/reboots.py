"""Distinguishes tasks that were lost in a reboot from tasks whose process exited with 255.

An engine that starts after a power cut reports each container that it has lost with exit code 255.
PHP has that code after a fatal error, and the two tasks look alike. The node does not help: Swarm
rewrites it when it registers again, but also whenever it joins or leaves an overlay network.

So the evidence must come from other tasks, and a crash must not be able to produce it. A task was
lost with its machine if

1. Swarm had replaced it well before it ended, as Swarm does on a node that is down; or
2. no other task of its node has survived it, and at that time the node either connected again or
   lost a task that had been up for long on other secrets.

Each sign applies only to the tasks that ended at that moment, so a crash loop is still detected.

A reboot that leaves no sign counts as one crash. That happens only if the node has no other task,
and is back before Swarm marks it as down.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Mapping, Sequence
from itertools import pairwise

from bridge.model.swarm.finished_tasks import slots_containing_tasks
from bridge.model.swarm.service import Task

_LOST_CODE = 255
_LOST_CONTAINER = f"task: non-zero exit ({_LOST_CODE})"

_LOSS_NOTICED_WITHIN = 3.0
"""Seconds within which a node notices that its running containers are lost."""

_STOPPED_WITHIN = 10.0
"""Seconds within which a rebooted node reports the lost containers that it was stopping."""

_REPLACED_BEFORE = 10.0
"""Seconds of overlap with its successor beyond which a task cannot simply have crashed."""

_REPORTED_WITHIN = 30.0
"""Seconds within which a node that connects reports all its tasks."""

_LONGER_THAN_CRASH_LOOP = 60.0
"""A lifetime in seconds that no task of a crash loop reaches."""


def may_be_lost_in_reboot(task: Task) -> bool:
    """Return whether a task failed with exit code 255, which the engine reports after a reboot."""
    return task.error == _LOST_CONTAINER


def task_ids_lost_in_reboot(tasks: Sequence[Task]) -> frozenset[str]:
    """Return the ids of the tasks that ended because their machine lost power or crashed.

    Args:
        tasks: All tasks of the swarm.
    """
    candidates = [task for task in tasks if may_be_lost_in_reboot(task)]
    if not candidates:
        return frozenset()
    slots = slots_containing_tasks(candidates, tasks)
    successors = {task.id: after for slot in slots for task, after in pairwise(slot)}
    by_node: defaultdict[str, list[Task]] = defaultdict(list)
    for task in tasks:
        by_node[task.node].append(task)
    return frozenset(
        task.id for task in candidates if _was_lost_in_reboot(task, successors, by_node[task.node])
    )


def _was_lost_in_reboot(
    task: Task, successors: Mapping[str, Task], neighbours: Sequence[Task]
) -> bool:
    """Return whether there is a sign that a task ended because its machine rebooted.

    Args:
        successors: The next task in the same slot, by task id.
        neighbours: All tasks of the same node.
    """
    # ``seen`` is by the node's clock, which may be wrong, and a reconnect moves ``written`` on.
    ended_at = min(task.state_at, task.written)
    if successor := successors.get(task.id):
        is_restart = successor.secret_ids == task.secret_ids  # an update may overlap with it too
        if is_restart and successor.created + _REPLACED_BEFORE < ended_at:
            return True
        ended_at = max(ended_at, successor.created)

    if any(
        other.running and other.state_at < task.state_at - _LOSS_NOTICED_WITHIN
        for other in neighbours
    ):
        return False
    return any(
        _shows_that_node_reconnected(other, task, ended_at)
        or _exited_with_255_at_same_time(other, task)
        for other in neighbours
    )


def _shows_that_node_reconnected(other: Task, task: Task, ended_at: float) -> bool:
    """Return whether another task of the node shows that the node reconnected as ``task`` ended.

    A node that connects reports all its tasks, even finished ones, and the swarm leader writes them
    again. Say that ``other`` finished at 09:00, and ``task`` ended at 10:00 (``ended_at``). If
    ``other`` was also written at about 10:00, the node reconnected then.
    """
    if other.live or other.written < task.created:
        return False
    # Both delays span the same two clocks, so their difference does not depend on either.
    was_rewritten = (other.written - other.state_at) - (
        task.written - task.state_at
    ) > _LOSS_NOTICED_WITHIN
    return was_rewritten and abs(other.written - ended_at) < _REPORTED_WITHIN


def _exited_with_255_at_same_time(other: Task, task: Task) -> bool:
    """Return whether ``other`` ended with exit code 255 at the same time as ``task``.

    ``other`` counts only if it had different secrets and had been up for a minute, so that the two
    tasks are unlikely to share a crash.
    """
    if other.secret_ids == task.secret_ids:
        return False
    if may_be_lost_in_reboot(other):
        tolerance = _LOSS_NOTICED_WITHIN
    elif other.state == "shutdown" and other.exit_code == _LOST_CODE:
        tolerance = _STOPPED_WITHIN  # an update was stopping it, so it has no error
    else:
        return False
    lifetime = min(other.state_at, other.written) - other.created
    return abs(other.state_at - task.state_at) <= tolerance and lifetime >= _LONGER_THAN_CRASH_LOOP
