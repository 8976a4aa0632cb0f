"""A rotation does not resume a release that Swarm has paused, and each advised step works."""

import time

import pytest

from tests.support.processes import eventually

pytestmark = pytest.mark.delivery

SWARMS_DEFAULTS = {"FailureAction": "pause", "Order": "stop-first", "Monitor": 5 * 10**9}
ONE_BY_ONE = {**SWARMS_DEFAULTS, "Delay": 2 * 10**9}
"""On a busy machine, Swarm may otherwise replace all tasks before it hears of the first crash."""

NEEDS_NEW_VALUE = "grep -q new /run/secrets/pw && exec sleep 9999; false"


def release(lab, script):
    def change(spec):
        spec["TaskTemplate"]["ContainerSpec"]["Command"] = ["sh", "-c", script]
        spec["TaskTemplate"]["RestartPolicy"]["Delay"] = 5 * 10**9

    lab.swarm.update_service(lab.name("api"), change)


def former_tasks(lab):
    tasks = lab.swarm.tasks(lab.name("api"))
    return {task["ID"] for task in tasks if NEEDS_NEW_VALUE not in str(task["Spec"])}


@pytest.mark.parametrize(
    "cure",
    [
        "rollback",
        pytest.param("deploy", marks=pytest.mark.acceptance),
        pytest.param("retry", marks=pytest.mark.acceptance),
    ],
)
def test_the_rotation_waits_for_the_failed_release(lab, cure):
    api = lab.name("api")
    lab.secret("pw", {"api": {"target": "pw"}})
    lab.vault.write(lab.mount, "pw", password="old")
    lab.sync()
    lab.service("api", replicas=3, secrets=[(lab.name("pw_v1"), "pw")], update=ONE_BY_ONE)
    bridge = lab.start()
    bridge.wait_for("good", version=1)
    release(lab, NEEDS_NEW_VALUE)
    eventually(lambda: lab.swarm.service(api).get("UpdateStatus", {}).get("State") == "paused")
    before, tasks = lab.swarm.service(api), former_tasks(lab)
    assert tasks

    lab.vault.write(lab.mount, "pw", password="new")

    eventually(lambda: any(line.get("reason") == "ReleaseFailed" for line in bridge.lines()))
    status = lab.status(code=3)["pw"]
    assert status["cause"] == "ReleaseFailed"
    for command in (f"service logs {api}", f"service rollback {api}", "vault-bridge retry"):
        assert command in status["to_do"]
    assert lab.swarm.service(api)["PreviousSpec"] == before["PreviousSpec"]
    assert former_tasks(lab) == tasks

    if cure == "rollback":
        lab.swarm.roll_back(api)
    elif cure == "deploy":
        release(lab, "exec sleep 9999")
    else:
        lab.cli("retry", lab.name("pw"))
    bridge.wait_for("rolling", version=2)
    bridge.wait_for("converged", version=2)
    assert lab.swarm.read(api, "pw") == ["new"] * 3


@pytest.mark.acceptance
@pytest.mark.parametrize("value", ["new", "wrong"])
def test_a_failed_restart_gets_the_next_value_and_keeps_a_task(lab, tmp_path, value):
    api, valid = lab.name("api"), tmp_path / "valid"
    valid.write_text("old")
    lab.secret("pw", {"api": {"target": "pw"}})
    lab.vault.write(lab.mount, "pw", password="old")
    lab.sync()
    lab.service("api", replicas=3, secrets=[(lab.name("pw_v1"), "pw")], update=ONE_BY_ONE)

    def log_in_at_the_start(spec):
        container = spec["TaskTemplate"]["ContainerSpec"]
        container["Mounts"] = [{"Type": "bind", "Source": str(valid), "Target": "/valid"}]
        container["Command"] = ["sh", "-c", "grep -qf /valid /run/secrets/pw && exec sleep 9999"]
        spec["TaskTemplate"]["RestartPolicy"]["Delay"] = 5 * 10**9

    def update_state():
        return lab.swarm.service(api).get("UpdateStatus", {}).get("State")

    lab.swarm.update_service(api, log_in_at_the_start)
    eventually(lambda: update_state() == "completed")
    bridge = lab.start()
    bridge.wait_for("good", version=1)
    working = former_tasks(lab)
    valid.write_text("new")
    lab.swarm.update_service(api, lambda spec: spec["TaskTemplate"].update(ForceUpdate=1))
    eventually(lambda: update_state() == "paused")

    lab.vault.write(lab.mount, "pw", password=value)

    bridge.wait_for("rolling", version=2)
    if value == "new":
        bridge.wait_for("converged", version=2)
        assert lab.swarm.read(api, "pw") == ["new"] * 3
    else:
        time.sleep(90)  # longer than the pause before a further try
        assert working & former_tasks(lab)
