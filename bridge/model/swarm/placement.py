"""The swarm's nodes, and the services for which it is certain that none takes a new task.

Say that `api` is constrained to one node, which is drained. No update of `api` can start a task.

This module checks only the nodes' availability and the placement constraints. For resources, ports
and the like it relies on the error of Swarm's scheduler, and only if the service has no placed task
whose resources an update could free.
"""

import re
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from typing import Any

from bridge.model.swarm.service import Service, ServiceMode, Task
from bridge.model.text.names import abbreviated_list

UNAVAILABLE = "not available for new tasks"
UNSATISFIED = "scheduling constraints not satisfied"
"""The error texts of Swarm's scheduler for an unavailable node and for unmet constraints."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Unschedulable:
    """The finding that an update of a service cannot be scheduled.

    Attributes:
        why: The message, in the words of Swarm's scheduler.
        unplaced: Whether no task of the service is on a working node, so that an update stops none.
        partly: Whether the service is global, and only its tasks on paused nodes cannot be
            replaced.
        is_outdated: Whether Swarm has stopped trying to place the pending tasks, so that a node may
            have room by now.
    """

    why: str
    unplaced: bool = False
    partly: bool = False
    is_outdated: bool = False


def why_unschedulable(
    service: Service, tasks: Sequence[Task], nodes: Sequence[Node]
) -> Unschedulable | None:
    """Return why a service's tasks cannot be replaced; None if they can, or if that is unknown.

    Args:
        nodes: All nodes of the swarm; empty if any node is unknown.
    """
    if not service.desired_tasks or service.is_inconsistent:
        return None
    live = [task for task in tasks if task.live and not task.lost]
    if service.runs_to_completion and not live:
        return None  # it has finished, and needs no node
    unplaced = all(task.state in ("new", "pending") for task in live)
    if why := _why_no_node_accepts_task(service, nodes):
        return Unschedulable(why=why, unplaced=unplaced)
    if unplaced and (refusal := _unschedulable_per_scheduler(service, live, nodes)):
        return refusal
    if service.kind == ServiceMode.GLOBAL:
        return _unschedulable_for_paused_nodes(live, nodes)
    return None


def _unschedulable_for_paused_nodes(
    tasks: Sequence[Task], nodes: Sequence[Node]
) -> Unschedulable | None:
    """Return why a global service with tasks on paused nodes cannot be fully updated; else None.

    Swarm's update skips those nodes, so a rollout would leave two versions running.
    """
    used = {task.node for task in tasks if task.running}
    paused = [node for node in nodes if node.id in used and node.unavailable == "paused"]
    return Unschedulable(why=_unavailable_nodes_message(paused), partly=True) if paused else None


def _why_no_node_accepts_task(service: Service, nodes: Sequence[Node]) -> str | None:
    constraints = service.constraints or ()  # hidden ones could only exclude further nodes
    if not nodes or any(node.may_accept_task(constraints) for node in nodes):
        return None
    if fitting := [node for node in nodes if node.may_meet_constraints(constraints)]:
        return _unavailable_nodes_message(fitting)
    return f"{UNSATISFIED} on any node: {', '.join(constraints)}"


def _unschedulable_per_scheduler(
    service: Service, waiting: Sequence[Task], nodes: Sequence[Node]
) -> Unschedulable | None:
    """Return why Swarm's scheduler found no node for a pending task with the current secrets.

    The result is None without such an error, or if the nodes' present state shows that the error no
    longer applies.
    """
    refused = (t for t in waiting if t.unplaced and service.secret_ids <= t.secret_ids)
    latest = max(refused, key=lambda task: (task.created, task.state_at), default=None)
    if latest is None:
        return None
    # Only errors about availability and constraints can be checked against the nodes. For a
    # constraint such as `node.ip==10.0.0.9`, only Swarm knows.
    is_checkable = all(
        UNAVAILABLE in cause or UNSATISFIED in cause for cause in latest.error.split(";")
    )
    if is_checkable and any(node.surely_accepts_task(service.constraints) for node in nodes):
        return None
    # The scheduler stops retrying once the service is written again, even by a deploy that changes
    # nothing, and the task keeps its last error. Only a global service's task, which has its node,
    # is tried for ever. The end of an update changes `written` too, but not the spec.
    spec_written = service.update_started or service.written
    is_outdated = not latest.node and 0 < latest.created < spec_written
    return Unschedulable(why=latest.error, unplaced=True, is_outdated=is_outdated)


def paused_nodes_skipped_by_update(
    service: Service, tasks: Sequence[Task], wanted: frozenset[str]
) -> set[str]:
    """Return the ids of the paused nodes where a global service's task still has old secrets.

    These tasks lack a Docker secret in ``wanted``. An update skips paused nodes, so Swarm replaces
    such a task only once its node is active again.
    """
    if service.kind != ServiceMode.GLOBAL:
        return set()
    staying = [task for task in tasks if task.on_paused_node and task.live and not task.should_stop]
    # With start-first, a node may be paused just after it got the successor.
    reached = {task.node for task in staying if wanted <= task.secret_ids}
    return {task.node for task in staying} - reached


def _unavailable_nodes_message(nodes: Sequence[Node]) -> str:
    states = sorted(f"{node.name} is {node.unavailable}" for node in nodes)
    count = "1 node" if len(nodes) == 1 else f"{len(nodes)} nodes"
    return f"{count} {UNAVAILABLE}: {abbreviated_list(states)}"


# --- the nodes ------------------------------------------------------------------------------------


_CONSTRAINT = re.compile(r"\s*([\w./-]+)\s*(==|!=)\s*(.*?)\s*")
_NODE_LABELS, _ENGINE_LABELS = "node.labels.", "engine.labels."
_UNAVAILABLE = {"pause": "paused", "drain": "drained"}


@dataclass(frozen=True, kw_only=True, slots=True)
class Node:
    """One node of the swarm.

    Attributes:
        name: Its host name, or else its id.
        unavailable: ``down``, ``drained`` or ``paused``; None if it takes new tasks.
        attributes: Its known values for the keys of constraints, such as ``node.role``.
    """

    id: str
    name: str
    unavailable: str | None = None
    attributes: Mapping[str, str] = field(default_factory=dict)

    @classmethod
    def read(cls, raw: Mapping[str, Any]) -> Node:
        """Parse a node from the Engine API."""
        spec = raw.get("Spec") or {}
        description = raw.get("Description") or {}
        platform = description.get("Platform") or {}
        values = {
            "node.id": raw["ID"],
            "node.ip": raw["Status"].get("Addr"),
            "node.hostname": description.get("Hostname"),
            "node.role": spec.get("Role"),
            "node.platform.os": platform.get("OS"),
            "node.platform.arch": platform.get("Architecture"),
        }
        engine = description.get("Engine") or {}
        for prefix, owner in ((_NODE_LABELS, spec), (_ENGINE_LABELS, engine)):
            labels = owner.get("Labels") or {}
            values.update((prefix + name, value) for name, value in labels.items())
        attributes = {key: str(value) for key, value in values.items() if value}
        unavailable = _UNAVAILABLE.get(spec.get("Availability", ""))
        # Healthy nodes are `unknown` or `disconnected` for a moment after each election.
        if raw["Status"].get("State") == "down":
            unavailable = "down"
        return cls(
            id=attributes["node.id"],
            name=attributes.get("node.hostname") or attributes["node.id"],
            unavailable=unavailable,
            attributes=attributes,
        )

    def may_accept_task(self, constraints: Iterable[str]) -> bool:
        """Return whether the node takes new tasks, and may meet these placement constraints.

        A constraint that the bridge cannot evaluate counts as met.
        """
        return not self.unavailable and self.may_meet_constraints(constraints)

    def may_meet_constraints(self, constraints: Iterable[str]) -> bool:
        """Return whether the node may meet these placement constraints.

        A constraint that the bridge cannot evaluate counts as met.
        """
        return all(self._meets_constraint(constraint) is not False for constraint in constraints)

    def surely_accepts_task(self, constraints: Iterable[str]) -> bool:
        """Return whether the node takes new tasks, and is known to meet every constraint."""
        return not self.unavailable and all(map(self._meets_constraint, constraints))

    def _meets_constraint(self, constraint: str) -> bool | None:
        """Return whether the node meets a placement constraint; None if that is unknown."""
        match = _CONSTRAINT.fullmatch(constraint)
        if match is None:
            return None
        key, operator, wanted = match.groups()
        value = self._value_for_constraint_key(key)
        if value is None:
            return None  # a newer engine's key, or the address, which the guard hides
        if key.lower() != "node.ip":
            return (value.lower() == wanted.lower()) == (operator == "==")
        try:
            within = ip_address(value) in ip_network(wanted, strict=False)
        except ValueError:
            return False
        return within == (operator == "==")

    def _value_for_constraint_key(self, key: str) -> str | None:
        for prefix in (_NODE_LABELS, _ENGINE_LABELS):
            if key.lower().startswith(prefix):  # only the label's own name is case-sensitive
                return self.attributes.get(prefix + key[len(prefix) :], "")
        return self.attributes.get(key.lower())
