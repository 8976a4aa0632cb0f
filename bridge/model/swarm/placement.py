"""Finds the services for which it is certain that Swarm cannot place a new task.

This is no scheduler. It judges the nodes' availability and the constraints. On resources, ports
and the like it takes Swarm's word, and only if the service has no task whose place could be freed.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from bridge.model.swarm.nodes import Node
from bridge.model.swarm.service import Kind, Service, Task

UNAVAILABLE = "not available for new tasks"
UNSATISFIED = "scheduling constraints not satisfied"
"""The words of Swarm's scheduler for the two filters that are judged here."""

_MOST_NAMES = 3


@dataclass(frozen=True, kw_only=True, slots=True)
class NoNode:
    """The finding that an update of a service cannot be scheduled.

    Attributes:
        why: The message, in the words of Swarm's scheduler.
        unplaced: Whether no task of the service is on a working node, so that an update stops none.
        partly: Whether it is a global service whose tasks on other nodes could be replaced.
    """

    why: str
    unplaced: bool = False
    partly: bool = False


def no_node_for(service: Service, tasks: Sequence[Task], nodes: Sequence[Node]) -> NoNode | None:
    """Return why a service's tasks cannot be replaced; None if they can, or if that is unknown.

    Args:
        nodes: All nodes; none if any of them is unknown.
    """
    if not service.desired_tasks or service.torn:
        return None
    live = [task for task in tasks if task.live and not task.lost]
    if service.exits and not live:
        return None  # it has finished, and needs no node
    unplaced = all(task.state in ("new", "pending") for task in live)
    if why := _by_nodes(service, nodes):
        return NoNode(why=why, unplaced=unplaced)
    if unplaced and (why := _by_scheduler(service, live, nodes)):
        return NoNode(why=why, unplaced=True)
    if service.kind == Kind.GLOBAL:
        return _on_paused_nodes(live, nodes)
    return None


def _on_paused_nodes(tasks: Sequence[Task], nodes: Sequence[Node]) -> NoNode | None:
    """Swarm skips a global service's paused nodes, so a rollout would time out and fail."""
    used = {task.node for task in tasks if task.running}
    paused = [node for node in nodes if node.id in used and node.unavailable == "paused"]
    return NoNode(why=_unavailable_message(paused), partly=True) if paused else None


def _by_nodes(service: Service, nodes: Sequence[Node]) -> str | None:
    constraints = service.constraints or ()  # hidden ones could only exclude further nodes
    if not nodes or any(node.may_take(constraints) for node in nodes):
        return None
    if fitting := [node for node in nodes if node.may_meet(constraints)]:
        return _unavailable_message(fitting)
    return f"{UNSATISFIED} on any node: {', '.join(constraints)}"


def _by_scheduler(service: Service, waiting: Sequence[Task], nodes: Sequence[Node]) -> str | None:
    """Return the scheduler's error for a task of the present spec, unless the nodes refute it."""
    refused = (t for t in waiting if t.unplaced and service.secret_ids <= t.secret_ids)
    latest = max(refused, key=lambda task: task.seen, default=None)
    if latest is None:
        return None
    # Swarm never tries a waiting task again once its service was written, and the error stays.
    causes = latest.error.split(";")
    is_judged_here = all(UNAVAILABLE in cause or UNSATISFIED in cause for cause in causes)
    if is_judged_here and nodes and service.constraints is not None:
        return None
    return latest.error


def _unavailable_message(nodes: Sequence[Node]) -> str:
    states = sorted(f"{node.name} is {node.unavailable}" for node in nodes)
    listed = ", ".join(states[:_MOST_NAMES])
    if len(states) > _MOST_NAMES:
        listed += f", and {len(states) - _MOST_NAMES} more"
    count = "1 node" if len(nodes) == 1 else f"{len(nodes)} nodes"
    return f"{count} {UNAVAILABLE}: {listed}"
