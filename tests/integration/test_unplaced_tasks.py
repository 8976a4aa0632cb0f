"""Tasks that Swarm does not place or replace say nothing about a value."""

import json
from contextlib import closing

import pytest

from bridge.errors import Exit
from tests.integration.job_site import SERVER, Site
from tests.support.leases import LeasedDatabase
from tests.support.processes import eventually

pytestmark = pytest.mark.delivery


def all_tasks(lab, service):
    return lab.swarm.call("GET", "/tasks", filters=json.dumps({"service": [lab.name(service)]}))


def generations_on(lab, host):
    """Return the generation of each task that ``api`` has had on a node, oldest first."""
    node_id = lab.swarm.call("GET", f"/nodes/{host}")["ID"]
    tasks = sorted(all_tasks(lab, "api"), key=lambda task: task["CreatedAt"])
    specs = (task["Spec"]["ContainerSpec"] for task in tasks if task["NodeID"] == node_id)
    return [int(spec["Secrets"][0]["SecretName"].rpartition("_v")[2]) for spec in specs]


@pytest.mark.acceptance
def test_credentials_of_a_global_service_rotate_beside_a_paused_node(
    two_node_lab, postgres, database
):
    lab = two_node_lab
    lifetime = {"default_ttl": "70s", "max_ttl": "70s", "rollout": {"timeout": "15s"}}
    with closing(LeasedDatabase(lab, postgres, database, **lifetime)) as db:
        bridge = db.start()
        lab.service("api", replicas=None, secrets=[(lab.name("db_v1"), "db")])
        bridge.wait_for("good", docker_secret=lab.name("db_v1"))
        lab.swarm.update_node("w1", Availability="pause")

        eventually(lambda: len(generations_on(lab, "m1")) > 2, 150)
        assert generations_on(lab, "m1") == [1, 2, 3]
        bridge.wait_for("good", docker_secret=lab.name("db_v3"))
        assert generations_on(lab, "w1") == [1]
        assert "paused" in lab.status(code=Exit.HELD)["db"]["to_do"]

        lab.swarm.update_node("w1", Availability="active")
        eventually(lambda: lab.status(code=None)["db"]["state"] == "Synced")
        assert generations_on(lab, "w1")[-1] >= 3
        assert not bridge.lines("set_aside")


@pytest.mark.acceptance
def test_a_forgotten_service_that_is_bound_to_an_address_does_not_pin_the_alias(lab):
    lab.secret("key", {}, alias=True)
    forgotten = {"placement": {"constraints": ["node.ip==192.0.2.1"]}}
    site = Site(lab, {"api": (SERVER, {}), "old": (SERVER, forgotten)})
    site.write("1")
    lab.sync()
    assert site.deployer.deploy(), site.deployer.failures
    bridge = lab.start()
    bridge.wait_for("good", docker_secret=lab.name("key_v1"))
    for number in (2, 3):
        site.write(str(number))
        bridge.wait_for("alias_switched", version=number)
        site.runs_with(str(number), "api", site.deployer.deploy)
        assert site.deployer.deploy(), site.deployer.failures  # unchanged, this time
    assert site.values("api") == sorted(site.values("api"))


@pytest.mark.acceptance
@pytest.mark.parametrize("cure", ["rotation", "advice"])
def test_an_update_revives_a_task_that_swarm_has_given_up_placing(lab, cure):
    (node,) = lab.swarm.call("GET", "/nodes")
    all_cpus = {"NanoCPUs": node["Description"]["Resources"]["NanoCPUs"]}

    def start_with_all_cpus(spec):
        spec["TaskTemplate"]["Resources"] = {"Reservations": all_cpus}
        spec["Mode"]["Replicated"]["Replicas"] = 1

    lab.secret("pw", {"api": {"target": "pw"}})
    value = lab.rotate("pw")
    lab.sync()
    api, hog = lab.name("api"), lab.name("hog")
    lab.swarm.create_service(hog, replicas=0)
    lab.swarm.update_service(hog, start_with_all_cpus)
    lab.swarm.wait_running(hog, 1)
    lab.swarm.create_service(api, replicas=0, secrets=[(lab.name("pw_v1"), "pw")])
    lab.swarm.update_service(api, start_with_all_cpus)
    eventually(lambda: any(task["Status"].get("Err") for task in all_tasks(lab, "api")))
    assert "--force" not in lab.status(code=None)["pw"]["to_do"]

    # The scheduler drops the task when it next runs, here for another service.
    lab.swarm.update_service(api, lambda spec: None)
    lab.swarm.create_service(lab.name("other"), replicas=1)
    lab.swarm.wait_running(lab.name("other"), 1)
    lab.swarm.remove_service(hog)
    eventually(lambda: not lab.swarm.call("GET", "/containers/json", filters=named(hog)))
    status = lab.status(code=None)["pw"]
    assert (status["state"], status["reason"]) == ("Degraded", "CannotBeScheduled")

    if cure == "rotation":
        value = lab.rotate("pw")
    else:
        assert f"docker service update --force {api}" in status["to_do"]
        lab.swarm.update_service(api, lambda spec: spec["TaskTemplate"].update(ForceUpdate=1))
        lab.swarm.wait_running(api, 1)
    lab.sync()
    assert lab.swarm.read(api, "pw") == [value]


def named(name):
    return json.dumps({"name": [name]})
