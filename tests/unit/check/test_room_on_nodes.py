"""``check`` predicts that no node has room for a new task while the old ones run."""

from typing import Any

import pytest

from bridge.check.swarm import why_no_room_for_task
from tests.unit.check.nodes import node

PORT = {"Ports": [{"PublishedPort": 80, "PublishMode": "host"}]}
INGRESS = {"Ports": [{"PublishedPort": 80, "PublishMode": "ingress"}]}


def lack(
    count: int,
    replicas: int = 1,
    order: str = "start-first",
    endpoint: dict[str, Any] | None = None,
    **placement: Any,
) -> str:
    """Return the shortage of a service on ``count`` nodes, the first of which is a manager."""
    spec = {
        "TaskTemplate": {"Placement": placement},
        "Mode": {"Replicated": {"Replicas": replicas}} if replicas >= 0 else {"Global": {}},
        "UpdateConfig": {"Order": order},
        "EndpointSpec": endpoint or {},
    }
    nodes = [node(n, "manager" if n == 1 else "worker") for n in range(1, count + 1)]
    paused = node(99, Availability="pause")
    down = node(98) | {"Status": {"State": "down"}}
    return why_no_room_for_task(spec, [*nodes, paused, down])


def test_start_first_with_a_host_mode_port_needs_a_node_more_than_tasks() -> None:
    assert "host-mode port 80 is free, and 1 node fits for 1 task;" in lack(1, endpoint=PORT)
    assert "2 nodes fit for 2 tasks" in lack(2, 2, endpoint=PORT)
    assert "2 nodes fit for 2 tasks" in lack(2, -1, endpoint=PORT)  # a global service
    assert not lack(2, 1, endpoint=PORT)
    assert not lack(1, 0, endpoint=PORT)
    assert not lack(1, endpoint=INGRESS)
    assert not lack(1, order="stop-first", endpoint=PORT)


@pytest.mark.parametrize("state", ["unknown", "disconnected"])
def test_a_node_that_reconnects_after_an_election_counts(state):
    spec = {
        "TaskTemplate": {"Placement": {"MaxReplicas": 1}},
        "Mode": {"Replicated": {"Replicas": 1}},
        "UpdateConfig": {"Order": "start-first"},
    }
    assert not why_no_room_for_task(spec, [node(1), node(2) | {"Status": {"State": state}}])


def test_adding_a_node_is_not_advised_for_a_global_service():
    assert "add a node" in lack(1, endpoint=PORT)
    assert "add a node" not in lack(1, -1, endpoint=PORT)


def test_start_first_with_a_limit_per_node_needs_room_for_one_more() -> None:
    assert "2 nodes fit, each for 2 (`max_replicas_per_node`), with 4" in lack(2, 4, MaxReplicas=2)
    assert not lack(2, 3, MaxReplicas=2)
    assert not lack(2, 4, "stop-first", MaxReplicas=2)


@pytest.mark.parametrize(
    ("constraint", "fits"),
    [
        ("node.role==worker", True),
        ("node.role != worker", False),
        ("node.labels.zone == Z2", False),
        ("node.hostname!=host1", True),
        ("node.id==n1", False),
        ("engine.labels.x==1", False),
        ("node.platform.arch==x86_64", True),
        ("node.platform.arch==aarch64", False),
        ("Node.Labels.zone==z2", False),
        ("node.ip==10.0.0.2/31", True),
        ("node.ip!=10.0.0.2/31", False),
        ("node.ip==nowhere", False),
    ],
)
def test_only_nodes_that_fit_are_counted(constraint: str, fits: bool) -> None:
    """With one task per node, a roll needs two of the three nodes to fit."""
    shortage = lack(3, 1, MaxReplicas=1, Constraints=[constraint])
    assert bool(shortage) is not fits
