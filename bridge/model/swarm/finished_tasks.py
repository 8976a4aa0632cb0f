"""Corrects what the engine reports misleadingly about tasks that have ended.

- An engine that restarts dates its finished tasks anew, so an old crash looks recent.
- A service whose tasks have all exited with 0 looks down, although it may be a finished job.
- A global service that crashes on every node looks as if it were scaled to 0.
- A task that was lost in a reboot looks like a process that crashed with exit code 255.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import pairwise
from operator import attrgetter

from bridge.model.swarm.service import Service, ServiceMode, Task

_WANTED_STATES = frozenset(("ready", "running"))


def with_finish_times_corrected(tasks: Sequence[Task]) -> list[Task]:
    """Return the tasks, correcting end times that a restart of the engine has moved forward.

    An engine that restarts reports its finished tasks again, with the present time. So a task that
    exited or failed is dated no later than the creation of its successor. A task that Swarm stopped
    keeps its time, since an update creates the successor before it stops the task.
    """
    finished = [task for task in tasks if _exited_or_failed(task)]
    if not finished:
        return list(tasks)

    dated = {}
    for slot in slots_containing_tasks(finished, tasks):
        for position, task in enumerate(slot[:-1]):
            if not _exited_or_failed(task):
                continue
            later = slot[position + 1 :]
            # A task may outlive those of a `start-first` update that failed beside it.
            restarts = (other for other in later if other.has_spec_of(task))
            successor = next(restarts, later[0])
            if task.created < successor.created < task.state_at:
                dated[task.id] = replace(task, state_at=successor.created)
    return [dated.get(task.id, task) for task in tasks]


def _exited_or_failed(task: Task) -> bool:
    return task.should_stop and (task.failed or task.exited_with_0)


def with_completed_services_marked(
    services: Sequence[Service | None], tasks: Iterable[Task]
) -> list[Service | None]:
    """Return the services, with ``completed`` set on those that have finished like a job.

    Such a service has ``may_complete``, and the latest task in each of its slots has exited with 0.
    Slots whose task was stopped from outside or lost with its node are ignored.
    """
    latest: dict[str, dict[tuple[int, str], Task]] = {
        s.id: {} for s in services if s and s.may_complete
    }
    relevant = (task for task in tasks if task.service_id in latest)
    for task in sorted(
        relevant, key=lambda task: (task.live and not task.is_stranded_on_lost_node, task.state_at)
    ):
        latest[task.service_id][task.slot_key] = task
    return [
        replace(s, completed=True)
        if s and _have_all_exited_with_0(latest.get(s.id, {}).values())
        else s
        for s in services
    ]


def _have_all_exited_with_0(latest: Iterable[Task]) -> bool:
    """Return whether the tasks have all exited with 0, and there is at least one.

    Tasks that were stopped from outside or lost with their node are ignored.
    """
    counted = (
        t
        for t in latest
        if t.exited_with_0 or not (t.was_stopped_externally or t.is_stranded_on_lost_node)
    )
    return {task.state for task in counted} == {"complete"}


def with_global_task_counts(
    services: Sequence[Service | None], tasks: Iterable[Task]
) -> list[Service | None]:
    """Return the services, with ``desired_tasks`` corrected for global services that crash.

    The engine counts only the tasks that it currently wants running. After a crash it leaves the
    node out during ``RestartPolicy.Delay``, and for good after ``MaxAttempts``. A service that
    crashes on every node would then seem to be scaled to 0. So the nodes are counted from the
    tasks.
    """
    global_services = {s.id: s for s in services if s and s.kind == ServiceMode.GLOBAL}
    global_tasks = [task for task in tasks if task.service_id in global_services]
    global_tasks.sort(key=lambda task: (task.desired_state in _WANTED_STATES, task.state_at))
    latest: defaultdict[str, dict[str, Task]] = defaultdict(dict)
    for task in global_tasks:
        latest[task.service_id][task.node or task.id] = task
    return [
        replace(s, desired_tasks=_count_nodes_to_run_on(s, latest[s.id].values()))
        if s and s.id in global_services
        else s
        for s in services
    ]


def _count_nodes_to_run_on(service: Service, latest: Collection[Task]) -> int:
    """Count the nodes that should run a global service, from the latest task of each."""
    count = sum(_should_node_run_a_task(task, service) for task in latest)
    if count or not any(task.lost for task in latest):
        return count
    # An update may have reached only a node that is lost now. The others are still down on the
    # former secrets.
    return sum(_has_failed_on_its_node(task, service) for task in latest)


def _should_node_run_a_task(latest: Task, service: Service) -> bool:
    """Return whether a node should run a task of a global service, judging by its latest task."""
    given_up = _has_failed_on_its_node(latest, service) and service.secret_ids <= latest.secret_ids
    return latest.desired_state in _WANTED_STATES or given_up


def _has_failed_on_its_node(task: Task, service: Service) -> bool:
    # A server that the engine stops as unhealthy may exit with 0, and stay down (`on-failure`).
    was_stopped = task.exited_with_0 and service.unhealthy_after > 0 and not service.runs_once
    return (task.failed or was_stopped) and not task.lost


def slots_containing_tasks(wanted: Iterable[Task], tasks: Iterable[Task]) -> list[list[Task]]:
    """Return all tasks of each slot that one of the ``wanted`` tasks is in, oldest first.

    Callers want only the few slots with a failed or exited task, so the other slots are not sorted.
    """
    slots: dict[tuple[str, tuple[int, str]], list[Task]] = {}
    for task in wanted:
        slots[task.service_id, task.slot_key] = []
    for task in tasks:
        slot = slots.get((task.service_id, task.slot_key))
        if slot is not None:
            slot.append(task)
    return [sorted(slot, key=attrgetter("created")) for slot in slots.values()]


# --- tasks that were lost in a reboot -------------------------------------------------------------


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

    An engine that starts after a power cut reports each container that it has lost with exit code
    255. PHP has that code after a fatal error, and the two tasks look alike. The node does not
    help: Swarm rewrites it when it registers again, but also whenever it joins or leaves an overlay
    network.

    So the evidence must come from other tasks, and a crash must not be able to produce it. A task
    was lost with its machine if

    1. Swarm had replaced it well before it ended, as Swarm does on a node that is down; or
    2. no other task of its node has survived it, and at that time the node either connected again
       or lost a task that had been up for long on other secrets.

    Each sign applies only to the tasks that ended at that moment, so a crash loop is still
    detected. A reboot that leaves no sign counts as one crash. That happens only if the node has no
    other task, and is back before Swarm marks it as down.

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
