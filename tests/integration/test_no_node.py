"""Services that no node takes, and tasks that run on while their node is cut off."""

import json
from contextlib import ExitStack, closing

import pytest

from bridge.errors import Exit
from tests.chaos.judge import names_task
from tests.chaos.watcher import down_nodes
from tests.integration.job_site import JOB, ONCE, SERVER, Site
from tests.integration.vault_status import enable
from tests.support.lab import Lab
from tests.support.processes import eventually

pytestmark = pytest.mark.delivery

NOWHERE = {"Constraints": ["node.labels.disk==ssd"]}


@pytest.fixture
def change_node(lab):
    (node,) = lab.swarm.call("GET", "/nodes")
    yield lambda **spec: lab.swarm.update_node(node["ID"], **spec)
    lab.swarm.update_node(node["ID"], **node["Spec"])


def running_tasks(lab, service):
    tasks = lab.swarm.call("GET", "/tasks", filters=json.dumps({"service": [lab.name(service)]}))
    return [task for task in tasks if task["Status"]["State"] == "running"]


def test_a_service_on_a_paused_node_keeps_its_task(lab, change_node):
    lab.secret("pw", {"api": {"target": "pw"}})
    first = lab.rotate("pw")
    lab.sync()
    secrets = [(lab.name("pw_v1"), "pw")]
    lab.service("api", replicas=1, secrets=secrets, update={"Order": "stop-first"})
    lab.sync()
    change_node(Availability="pause")
    second = lab.rotate("pw")
    lab.cli("sync", code=Exit.HELD)
    assert lab.swarm.read(lab.name("api"), "pw") == [first]
    status = lab.status(code=Exit.HELD)["pw"]
    assert (status["state"], status["reason"]) == ("Held", "CannotBeScheduled")
    assert "paused" in status["to_do"]

    change_node(Availability="active")
    lab.sync()
    assert lab.swarm.read(lab.name("api"), "pw") == [second]


@pytest.mark.acceptance
@pytest.mark.parametrize("order", ["stop-first", "start-first"])
def test_a_forgotten_service_pins_neither_the_alias_nor_other_versions(lab, change_node, order):
    lab.secret("key", {}, alias=True)
    forgotten = {
        "replicas": 2,
        "placement": {"constraints": NOWHERE["Constraints"]},
        "update_config": {"order": order, "monitor": "1s"},
    }
    site = Site(lab, {"api": (SERVER, {}), "old": (SERVER, forgotten)})
    lab.settings(retain={"versions": 1, "min_age": "0s"})
    site.write("1")
    lab.sync()
    assert site.deployer.deploy(), site.deployer.failures
    bridge = lab.start()
    bridge.wait_for("good", docker_secret=lab.name("key_v1"))

    def rotate(number):
        site.write(str(number))
        bridge.wait_for("good", docker_secret=lab.name(f"key_v{number}"))
        bridge.wait_for("alias_switched", version=number)

    for number in range(2, 7):
        rotate(number)
    eventually(lambda: lab.versions("key") == {1, 2, 5, 6})
    assert site.status_of("old")["reason"] == "CannotBeScheduled"
    assert not bridge.lines("unused")

    # The deploy's own update of the forgotten service never ends either.
    site.runs_with("6", "api", site.deployer.deploy)
    rotate(7)
    assert site.values("api") == sorted(site.values("api"))

    change_node(Labels={"disk": "ssd"})
    eventually(lambda: lab.status(code=None)["key"]["state"] == "Synced")
    assert lab.swarm.read(site.name("old"), "key") == ["7", "7"]
    assert not bridge.lines("set_aside")


@pytest.mark.acceptance
def test_credentials_rotate_beside_a_forgotten_service(lab, leased_database, change_node):
    db = leased_database(services=("api", "old"))
    bridge = db.start()
    secrets = [(lab.name("db_v1"), "db")]
    lab.service("api", replicas=1, secrets=secrets)
    lab.service("old", runs=False, replicas=1, secrets=secrets, placement=NOWHERE)
    bridge.wait_for("good", docker_secret=lab.name("db_v1"))
    first = db.credential()
    for number in (2, 3, 4):
        db.ask()
        bridge.wait_for("good", docker_secret=lab.name(f"db_v{number}"))
    eventually(lambda: len(db.users()) == 2)
    assert db.can_login(first)

    change_node(Labels={"disk": "ssd"})
    db.settle_on(4)
    assert not db.can_login(first)


@pytest.mark.acceptance
def test_a_job_with_hold_keeps_its_count_before_its_first_forced_start(lab):
    lab.secret("key", {"shop_backup": {"target": "key", "on_finished_job": "hold"}}, alias=True)
    site = Site(lab, {"backup": (JOB, ONCE), "migrate": (JOB, ONCE)})
    site.write("one")
    lab.sync()
    site.runs_with("one", "backup", site.deployer.deploy)
    assert "`on_finished_job: hold`" in " ".join(lab.cli("check", code=None).split())
    site.write("two")
    lab.cli("sync", code=Exit.HELD)
    assert site.is_at_zero("migrate")
    site.runs_with("one", "backup", lambda: site.force("backup"))


@pytest.mark.acceptance
def test_status_names_a_replaced_task_whose_node_has_not_reconnected(tmp_path, nodes, vault):
    """The quorum is lost, and returns without the task's node."""
    with ExitStack() as cleanup:
        lab = cleanup.enter_context(closing(Lab(tmp_path, nodes.engine("m1"), vault)))
        cleanup.callback(nodes.restore_all_nodes)
        constraints = ["node.role==manager", "node.hostname!=m1"]
        lab.service("api", replicas=1, placement={"Constraints": constraints})
        lab.secret("pw", {"api": {"target": "pw"}})
        lab.rotate("pw")
        lab.sync()
        (task,) = running_tasks(lab, "api")
        away = nodes.name_of(task["NodeID"])
        enable(lab, lab.mount, trigger=False)
        bridge = lab.start()
        bridge.wait_for("state")

        nodes.partition("m2")
        nodes.partition("m3")
        bridge.wait_for("swarm_unreachable")
        nodes.heal("m3" if away == "m2" else "m2")
        eventually(lambda: list(down_nodes(lab.swarm).values()) == [away])
        eventually(lambda: len(running_tasks(lab, "api")) == 2)
        lab.rotate("pw")
        bridge.wait_for("good", docker_secret=lab.name("pw_v2"))

        def in_vault():
            folder = f"{lab.mount}/data/bridge-status/{lab.name('bridge')}"
            return lab.vault.get(f"{folder}/secrets/{lab.name('pw')}")["data"]

        eventually(lambda: (in_vault()["vault_version"], in_vault()["state"]) == (2, "Synced"))
        container = task["Status"]["ContainerStatus"]["ContainerID"]
        assert nodes.engine(away).api.inspect_container(container)["State"]["Running"]
        for status in (lab.status()["pw"], in_vault()):
            assert (status["state"], status["reason"]) == ("Synced", "NodeLost")
            assert names_task(status["message"], task["ID"], away)
            assert not status["unused"]
        assert names_task(lab.cli("status"), task["ID"], away)

        nodes.restore_all_nodes()
        eventually(lambda: (in_vault()["reason"], in_vault()["unused"]) == ("UpToDate", [1]))
