"""A crash on an overlay network rewrites its node, as a reboot does, but no earlier task."""

from bridge.observe.swarm.read import observe_whole_swarm
from tests.support.fakes import FATAL


def node_index(side):
    (node,) = side.client.nodes()
    return node["Version"]["Index"]


def crashes(side, service):
    return [task for task in side.tasks(service) if task["Status"]["State"] == "failed"]


def test_the_only_task_of_a_network_rewrites_its_node_with_each_crash(side):
    side.secret("one")
    side.secret("bad", FATAL)
    service = side.deploy("api", "one", 1, "continue", Order="stop-first")
    before = node_index(side)
    side.connect(service)
    side.until(lambda: node_index(side) > before)
    side.until_state(service, "completed")

    side.roll(service, "bad")
    side.until(lambda: crashes(side, service))
    (first, *_) = crashes(side, service)
    before = node_index(side)
    side.until(lambda: len(crashes(side, service)) > 2)
    assert node_index(side) > before
    assert first["Status"]["Err"] == "task: non-zero exit (255)"

    tasks = observe_whole_swarm(side.client, "default", 0.0).view.tasks_by_service[service]
    assert [task.id for task in tasks if task.rebooted] == []
