"""Detects an update that hangs on a dead node, or that Swarm stopped because of a node.

Swarm's updater waits for one task by its id, without a timeout. If that task's node goes down, it
waits for ever: the orchestrator starts a replacement elsewhere, but the tasks that have not had
their turn stay on the old secret. Only a write that changes the service helps, such as a new label.
The new updater then replaces only the outdated tasks.

The updater also blames the new version whenever a task that it has just started stops, whatever the
cause: a node may come back and report the task as stopped, be drained or removed during the
rollout, or restart its engine. The updater then pauses or rolls back, and names the task.
It does the same when a worker exits regularly within ``Monitor``.
"""

import re

from bridge.decide.services.observed import ServiceObservation
from bridge.model.cycle.actions import WakeUpdater
from bridge.model.reasons import Reason
from bridge.model.swarm.service import Service, UpdateState

STALL_TOLERANCE = 5.0
"""Seconds without progress that are allowed on top of the engine's own monitor and delay."""

_BLAMED_TASK = re.compile(r"\btask (\w+)$")
_STATES_THAT_MAY_HANG = frozenset((None, UpdateState.UPDATING))


def wake_updater_action(
    service: Service, observed: ServiceObservation, started_at: str
) -> WakeUpdater | None:
    """Return the action that gets a hung or wrongly paused Swarm update going again; else None.

    An update hangs if Swarm waits for a task on a node that is down. It is wrongly paused if Swarm
    paused it for a task that did not fail. The action changes a label of the service, which makes
    Swarm continue.

    Within one rollout, the action is not repeated for the same dead nodes, or for the same task.

    Args:
        started_at: The time in the rollout's record, which identifies the rollout.
    """
    progress = observed.progress
    reason = Reason.NODE_LOST
    if is_paused_without_failure(service, observed):
        # Any write makes the engine resume a paused update.
        causes, fate = [_id_of_task_that_stopped_update(service)], "was lost with its node"
        if causes[0] in progress.runs.exited:
            reason, fate = Reason.ROLLING, "exited with 0, as on the former version"
        why = f"its update was paused for a task that {fate}; {progress.text}"
    else:
        causes = sorted({task.node for task in observed.tasks if task.is_stranded_on_lost_node})
        if not (causes and _is_stalled(service, observed)):
            return None
        nodes = "a node" if len(causes) == 1 else "nodes"
        why = f"its update hangs on {nodes} that went down ({', '.join(causes)}); {progress.text}"
    token = " ".join((started_at, *causes))
    if service.woken == token:
        return None
    return WakeUpdater(
        service_id=service.id,
        service_name=service.name,
        template=service.template,
        token=token,
        reason=reason,
        why=why,
    )


def _is_stalled(service: Service, observed: ServiceObservation) -> bool:
    """Return whether an unfinished update has stopped making progress."""
    if observed.progress.converged or service.update not in _STATES_THAT_MAY_HANG:
        return False
    for task in observed.tasks:
        if task.live and not task.lost and (task.state != "running" or task.should_stop):
            return False  # a task on a working node is still starting or stopping
    return observed.watch.idle >= service.monitor + service.delay + STALL_TOLERANCE


def is_paused_without_failure(service: Service, observed: ServiceObservation) -> bool:
    """Return whether Swarm paused a service's update for a task that did not really fail.

    Such a task was lost with its node, or is a worker's task that exited with 0.
    """
    if service.update != UpdateState.PAUSED:
        return False
    if _id_of_task_that_stopped_update(service) in observed.progress.runs.exited:
        return True  # however short the run was, since one short run is no evidence
    return did_lost_node_stop_update(service, observed)


def did_normal_worker_exit_stop_update(service: Service, observed: ServiceObservation) -> bool:
    """Return whether Swarm paused or rolled back because a worker finished a normal run."""
    return _id_of_task_that_stopped_update(service) in observed.progress.runs.regular


def did_exit_with_0_stop_update(service: Service, observed: ServiceObservation) -> bool:
    """Return whether the engine paused or rolled back for a task that exited with 0."""
    task_id = _id_of_task_that_stopped_update(service)
    return any(task.id == task_id and task.exited_with_0 for task in observed.tasks)


def did_lost_node_stop_update(service: Service, observed: ServiceObservation) -> bool:
    """Return whether the engine paused or rolled back for a task that was lost with its node."""
    task_id = _id_of_task_that_stopped_update(service)
    return task_id in observed.watch.lost or any(
        t.id == task_id and t.was_stopped_externally for t in observed.tasks
    )


def _id_of_task_that_stopped_update(service: Service) -> str:
    """Return the id of the task in the engine's update message; empty if it names none."""
    match = _BLAMED_TASK.search(service.update_message)
    return match.group(1) if match else ""
