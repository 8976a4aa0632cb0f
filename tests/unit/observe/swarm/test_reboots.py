"""Whether a task ended with its machine is decided in a full read."""

from typing import cast

from bridge.model.text.times import timestamp
from bridge.observe.swarm.cache import ObjectsToRefresh
from bridge.observe.swarm.read import observe_whole_swarm, refresh_observation
from bridge.servers.swarm import Swarm
from tests.support.fakes import Clock, FakeSwarm


def test_a_partial_read_keeps_a_reboot_and_leaves_a_new_exit_to_a_full_read(monkeypatch):
    clock = Clock()
    fake = FakeSwarm(clock)
    swarm = cast("Swarm", fake)
    service = fake.deploy("api", 1, "pause")
    refresh = ObjectsToRefresh(services=frozenset([service]))
    before = observe_whole_swarm(swarm, "default", clock())

    (task,) = fake.tasks()
    successor = {**task, "ID": "next", "CreatedAt": timestamp(clock() + 20)}
    task["UpdatedAt"] = timestamp(clock() + 100)
    task["Status"] = {
        "State": "failed",
        "Err": "task: non-zero exit (255)",
        "Timestamp": task["UpdatedAt"],
    }
    monkeypatch.setattr(fake, "tasks", lambda _services=(): [task, successor])
    assert refresh_observation(swarm, before, refresh, "default") is None

    after = observe_whole_swarm(swarm, "default", clock())
    for observation in (after, refresh_observation(swarm, after, refresh, "default")):
        assert [task.rebooted for task in observation.view.tasks] == [True, False]
