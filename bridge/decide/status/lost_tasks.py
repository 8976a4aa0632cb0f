"""Names the tasks that may still run another version on a node that is down.

Swarm has replaced such a task, but a node that is only cut off keeps it running. The node may never
return, so the secret is ``Synced`` all the same, with this warning.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

from bridge.decide.context import Context
from bridge.model.cycle.findings import StatusFinding
from bridge.model.reasons import Reason, State
from bridge.model.swarm.service import Task
from bridge.model.swarm.view import SwarmView

_MAX_TASKS_IN_MESSAGE = 10
"""Most tasks that a message lists for one node."""

_SHORT_ID_LENGTH = 12
"""The length of a task's id in ``docker service ps``."""


def outdated_tasks_on_down_nodes(
    secret: str, service_names: Iterable[str], context: Context
) -> list[Task]:
    """Return the tasks on nodes that are down which may still run a former version of a secret."""
    swarm = context.swarm
    if not swarm.lost_tasks:
        return []
    version_ids = {version.id for version in swarm.versions_of(context.instance, secret)}
    behind: set[Task] = set()
    # The task's own version may be unknown: it was hand-made, or somebody has removed it.
    for name in service_names:
        if service := swarm.service_by_name.get(name):
            in_spec = version_ids & service.secret_ids
            tasks = swarm.tasks_by_service.get(service.id, ())
            behind.update(task for task in tasks if not in_spec <= task.secret_ids)
    # Or its service was removed, or no longer takes the secret.
    for version_id in version_ids:
        if version_id not in swarm.services_by_secret:
            behind.update(swarm.tasks_by_secret.get(version_id, ()))
    return [task for task in behind if task.live and task.lost]


def with_lost_task_warning(
    shown: StatusFinding, tasks: Sequence[Task], swarm: SwarmView
) -> tuple[Reason, str]:
    """Return a finding's reason and message, with a warning about old tasks on nodes that are down.

    Only a ``Synced`` finding gets the warning. It is appended to the message, so that no other
    warning hides it. The reason ``UpToDate`` becomes ``NodeLost``.
    """
    if not tasks or shown.state != State.SYNCED:
        return shown.reason, shown.message
    by_node: dict[str, list[str]] = {}
    for task in tasks:
        service = swarm.service_by_id.get(task.service_id)
        name = service.name if service else "a removed service"
        node = swarm.node_names.get(task.node, task.node)
        by_node.setdefault(node, []).append(f"task {task.id[:_SHORT_ID_LENGTH]} of {name}")
    warnings = []
    for node, names in sorted(by_node.items()):
        listed = ", ".join(sorted(names)[:_MAX_TASKS_IN_MESSAGE])
        if len(names) > _MAX_TASKS_IN_MESSAGE:
            listed += f" and {len(names) - _MAX_TASKS_IN_MESSAGE} more"
        warnings.append(
            f"{listed} may still run a former version on the node {node}, which is down"
        )
    message = "; ".join(filter(None, (shown.message, *warnings)))
    reason = Reason.NODE_LOST if shown.reason == Reason.UP_TO_DATE else shown.reason
    return reason, message
