"""Stacks with mounts on a real swarm of two nodes, behind the guard."""

import json
from itertools import pairwise

import pytest
import yaml

from bridge.model.text.times import parse_seconds
from tests.support.as_a_user import wait
from tests.support.images import docker
from tests.support.processes import eventually
from tests.support.swarm import IMAGE

MEMBERS = ("one", "two", "three")
_COMMAND = ["sh", "-c", "trap exit TERM; sleep 9999 & wait"]


class Shop:
    """A stack whose services all take the secret `key`."""

    def __init__(self, lab, *, alias=True):
        self.lab = lab
        self.file = lab.folder / "shop.yml"
        self.services = {}
        self._docker_name = lab.name("key" if alias else "key_v1")
        lab.behind_guard()
        auth = {"method": "token", "token_file": str(lab.token_file)}
        status = {"mount": lab.mount, "annotate": True}
        lab.settings(vault={"address": lab.vault_address, "auth": auth, "status": status})
        self.first = lab.rotate("key")
        lab.secret("key", {}, alias=alias)
        lab.sync()

    def add(self, name, source, *, node=None, replicas=1, order="stop-first"):
        update = {"order": order, "monitor": "1s"}
        deploy = {"replicas": replicas, "endpoint_mode": "dnsrr", "update_config": update}
        self.services[name] = {
            "image": IMAGE,
            "command": _COMMAND,
            "secrets": ["key"],
            "networks": ["host"],
            "volumes": [f"{source}:/data"],
            "deploy": deploy,
        }
        if node:
            self.pin(name, node)

    def pin(self, name, node):
        self.services[name]["deploy"]["placement"] = {"constraints": [f"node.hostname == {node}"]}

    def deploy(self, *, rendered=False):
        stack = {
            "version": "3.8",
            "services": self.services,
            "networks": {"host": {"external": True}},
            "volumes": {name: {} for name in self.services},
            "secrets": {"key": {"external": True, "name": self._docker_name}},
        }
        self.file.write_text(yaml.safe_dump(stack))
        files = ["-c", str(self.file)]
        if rendered:
            override = self.lab.folder / "secrets.yml"
            override.write_text(self.lab.cli("render", str(self.file)))
            files += ["-c", str(override)]
        deploy = ("stack", "deploy", "--resolve-image=never", *files, self.lab.name("shop"))
        docker(self.lab.swarm, *deploy)
        for name, service in self.services.items():
            self.lab.swarm.wait_running(self.name(name), service["deploy"]["replicas"])

    def name(self, service):
        return self.lab.name(f"shop_{service}")

    def tasks(self, *names):
        filters = json.dumps({"service": list(map(self.name, names))})
        return self.lab.swarm.call("GET", "/tasks", filters=filters)

    def task_ids(self, *names):
        return {task["ID"] for task in self.tasks(*names)}

    def values(self, name):
        return self.lab.swarm.read(self.name(name), "key")

    def node_of(self, name):
        (task,) = self.lab.swarm.tasks(self.name(name))
        return self.lab.swarm.call("GET", f"/nodes/{task['NodeID']}")["Description"]["Hostname"]

    def say(self, *arguments, code=0):
        result = self.lab.run(*arguments, code=code)
        return " ".join((result.stdout + result.stderr).split())


@pytest.mark.delivery
def test_a_bind_mount_is_local_until_its_folder_is_listed(two_node_lab):
    lab, shop = two_node_lab, Shop(two_node_lab)
    (folder := lab.folder / "nfs/uploads").mkdir(parents=True)
    shop.add("web", folder, replicas=2, order="start-first")
    shop.deploy()
    assert len({task["NodeID"] for task in shop.tasks("web")}) == 2
    before = shop.task_ids("web")

    for command in ("sync", "status"):
        assert "next rotation would be held" in shop.say(command)
    bridge = lab.start()
    vault = {"VAULT_ADDR": lab.vault.address, "VAULT_TOKEN": lab.vault.token}
    listing = ("list", "--instance", lab.name("bridge"))
    eventually(lambda: "would be held" in " ".join(lab.cli(*listing, code=None, **vault).split()))
    wait(lab)  # the warning is about a later version

    value = lab.rotate("key")
    assert "RestartUnsafe" in wait(lab, code=3)[1]
    assert "`rollout.shared_folders`" in shop.say("status", code=3)
    assert shop.task_ids("web") == before

    bridge.kill()
    lab.settings(rollout={"bake": "1s", "shared_folders": [str(folder.parent)]})
    assert "would be held" not in shop.say("sync")
    assert shop.values("web") == [value, value]


@pytest.mark.delivery
def test_neither_an_approval_nor_render_moves_a_task_from_its_volume(two_node_lab):
    lab, shop = two_node_lab, Shop(two_node_lab, alias=False)
    shop.add("api", "api", node="m1", order="start-first")
    shop.add("store", "store")
    shop.deploy()
    lab.swarm.run(shop.name("store"), "sh", "-c", "echo rows > /data/table")
    before = shop.task_ids("store")
    lab.start()

    value = lab.rotate("key")
    wait(lab, code=3)
    assert f"No approval restarts {shop.name('store')}" in shop.say("approve", lab.name("key"))
    eventually(lambda: shop.values("api") == [value])
    assert "no approval restarts" in shop.say("approve", lab.name("key"), code=None).lower()
    shop.deploy(rendered=True)
    assert shop.task_ids("store") == before

    node = shop.node_of("store")
    assert f"`node.hostname == {node}`" in shop.say("status", lab.name("key"), code=None)
    shop.pin("store", node)
    shop.deploy(rendered=True)
    eventually(lambda: shop.values("store") == [value], 120)
    assert lab.swarm.run(shop.name("store"), "cat", "/data/table") == ["rows\n"]


@pytest.mark.delivery
def test_a_cluster_keeps_its_majority_with_a_drained_node_and_in_the_next_deploy(two_node_lab):
    lab, shop = two_node_lab, Shop(two_node_lab)
    for name, node in zip(MEMBERS, ("m1", "m1", "w1"), strict=True):
        shop.add(name, name, node=node)
    shop.deploy()
    lab.swarm.update_node("w1", Availability="drain")
    eventually(lambda: not lab.swarm.tasks(shop.name("three")))
    before = shop.task_ids("one", "two")
    value = lab.rotate("key")
    assert f"{shop.name('three')} lacks tasks" in shop.say("sync", code=None)
    assert shop.task_ids("one", "two") == before

    lab.swarm.update_node("w1", Availability="active")
    lab.swarm.wait_running(shop.name("three"), 1)
    old = shop.task_ids(*MEMBERS)
    lab.cli("sync", lab.name("key"))
    for name in MEMBERS:
        assert lab.swarm.references(shop.name(name)) == {"key": lab.name("key")}
        assert lab.swarm.service(shop.name(name))["UpdateStatus"]["State"] == "completed"
        assert shop.values(name) == [value]
    # Each restart begins with its task's creation, and no two are less than `monitor` apart.
    starts = sorted(
        parse_seconds(t["CreatedAt"]) for t in shop.tasks(*MEMBERS) if t["ID"] not in old
    )
    assert all(later - earlier > 1 for earlier, later in pairwise(starts))

    before = shop.task_ids(*MEMBERS)
    shop.deploy()
    lab.cli("sync")
    assert shop.task_ids(*MEMBERS) == before


@pytest.mark.acceptance
def test_a_task_on_each_node_stays_there_only_with_one_task_per_node(two_node_lab):
    lab, shop = two_node_lab, Shop(two_node_lab)
    shop.add("store", "store", replicas=2)
    shop.deploy()
    assert len({task["NodeID"] for task in shop.tasks("store")}) == 2
    value = lab.rotate("key")
    assert "`max_replicas_per_node: 1`" in shop.say("sync", code=3)

    shop.services["store"]["deploy"]["placement"] = {"max_replicas_per_node": 1}
    shop.deploy()
    lab.cli("sync", lab.name("key"))
    assert shop.values("store") == [value, value]
    assert len({task["NodeID"] for task in lab.swarm.tasks(shop.name("store"))}) == 2


@pytest.mark.delivery
def test_a_reviewed_plan_includes_the_return_to_the_alias(lab):
    shop = Shop(lab)
    for name in MEMBERS[:2]:
        shop.add(name, name)
    shop.deploy()
    lab.rotate("key")
    lab.cli("plan", "--out", str(lab.folder / "plan"), code=None)
    lab.cli("sync", "--plan", str(lab.folder / "plan"))
    assert lab.swarm.references(shop.name("two")) == {"key": lab.name("key")}
