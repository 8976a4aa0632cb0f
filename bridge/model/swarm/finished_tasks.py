"""Uses finished tasks to correct the times and counts in which the engine's fields mislead."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace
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
    latest = {(task.service_id, task.node or task.id): task for task in global_tasks}
    count = Counter(
        service_id
        for (service_id, _), task in latest.items()
        if _should_node_run_a_task(task, global_services[service_id])
    )
    return [
        replace(s, desired_tasks=count[s.id]) if s and s.id in global_services else s
        for s in services
    ]


def _should_node_run_a_task(latest: Task, service: Service) -> bool:
    """Return whether a node should run a task of a global service, judging by its latest task."""
    # A server that the engine stops as unhealthy may exit with 0, and stay down (`on-failure`).
    was_stopped = latest.exited_with_0 and service.unhealthy_after > 0 and not service.runs_once
    has_failed = (latest.failed or was_stopped) and not latest.lost
    given_up = has_failed and service.secret_ids <= latest.secret_ids
    return latest.desired_state in _WANTED_STATES or given_up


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
