"""A stack moves in from `file:` secrets, is removed, and comes back on a bad value."""

import subprocess

import pytest

from bridge.model.swarm.service import STACK_LABEL
from bridge.model.versions.labels import INSTANCE
from tests.support.deploy_loop import Deployer
from tests.support.processes import eventually
from tests.support.swarm import IMAGE

pytestmark = pytest.mark.delivery

SERVER = 'grep -q poison /run/secrets/db && exit 3; trap "exit 0" TERM; sleep 99999 & wait'


def _stack(lab, secret):
    deploy = {
        "endpoint_mode": "dnsrr",
        "update_config": {"monitor": "1s"},
        "restart_policy": {"delay": "1s"},
    }
    api = {"image": IMAGE, "command": ["sh", "-c", SERVER], "secrets": ["db"], "deploy": deploy}
    return Deployer(lab, "shop", {"services": {"api": api}, "secrets": {"db": secret}})


def _remove_stack(lab):
    environ = lab.environ(DOCKER_HOST=lab.swarm.host)
    subprocess.run(["docker", "stack", "rm", lab.name("shop")], env=environ, check=True)
    network = ["docker", "network", "inspect", lab.name("shop_default")]
    eventually(lambda: subprocess.run(network, env=environ, capture_output=True).returncode)  # noqa: PLW1510


def _labels(lab, name):
    return lab.swarm.secret(name)["Spec"]["Labels"]


def _words(lab, *arguments):
    return " ".join(lab.cli(*arguments, code=None).split())


def test_a_stack_that_still_says_file_is_told_the_edit_and_its_removal_keeps_the_alias(lab):
    alias, api = lab.name("shop_db"), lab.name("shop_api")
    (lab.folder / "db").write_text(lab.rotate("shop_db"))
    stack = _stack(lab, {"file": "./db"})
    assert stack.deploy(), stack.failures
    lab.swarm.wait_running(api, 1)
    lab.secret("shop_db", {"shop_api": {"target": "db"}}, alias=True)
    edit = f"`external: true` and `name: {alias}`"

    lab.cli("adopt")
    lab.sync()
    assert STACK_LABEL not in _labels(lab, alias)
    assert stack.deploy(), stack.failures
    assert INSTANCE not in _labels(lab, alias)
    assert edit in _words(lab, "check")
    lab.sync()
    assert edit in _words(lab, "status", alias)

    assert edit in " ".join(lab.run("adopt").stderr.split())
    lab.sync()
    value = lab.rotate("shop_db")
    lab.sync()
    assert not stack.deploy()
    assert "only updates to Labels are allowed" in stack.failures[-1][1]
    status = _words(lab, "status", alias)
    assert f"restarts {api}" in status

    stack = _stack(lab, {"external": True, "name": alias})
    assert stack.deploy(), stack.failures
    eventually(lambda: lab.swarm.read(api, "db") == [value])
    assert "restarts" not in _words(lab, "status", alias)

    # An earlier release left the label on what it adopted.
    secret = lab.swarm.secret(alias)
    spec = secret["Spec"] | {"Labels": _labels(lab, alias) | {STACK_LABEL: lab.name("shop")}}
    path = f"/secrets/{secret['ID']}/update?version={secret['Version']['Index']}"
    lab.swarm.call("POST", path, spec)
    lab.sync()
    _remove_stack(lab)
    assert lab.swarm.secret(alias)["ID"] == secret["ID"]


def test_an_adopted_secret_is_switched_although_tasks_drain_for_longer_than_deploys_are_apart(lab):
    alias = lab.name("db")
    lab.swarm.create_secret(alias, lab.rotate("db").encode())
    adopted = lab.swarm.secret(alias)["ID"]
    deploy = {"endpoint_mode": "dnsrr", "update_config": {"monitor": "1s", "order": "start-first"}}
    api = {"image": IMAGE, "command": ["sleep", "99999"], "secrets": ["db"], "deploy": deploy}
    api["stop_grace_period"] = "15s"  # as process 1, sleep ignores SIGTERM
    secrets = {"db": {"external": True, "name": alias}}
    stack = Deployer(lab, "shop", {"services": {"api": api}, "secrets": secrets})
    assert stack.deploy(), stack.failures
    lab.secret("db", {"shop_api": {}}, alias=True)
    lab.cli("adopt")
    lab.sync()

    lab.rotate("db")
    bridge = lab.start()
    with stack.every(6):
        bridge.wait_for("alias_switched", 90)
    assert lab.swarm.secret(alias)["ID"] != adopted


def test_a_bad_value_that_came_while_the_stack_was_removed_is_rolled_back(lab):
    alias, api = lab.name("db"), lab.name("shop_api")
    good = lab.rotate("db")
    lab.secret("db", {}, alias=True)
    lab.sync()
    stack = _stack(lab, {"external": True, "name": alias})
    assert stack.deploy(), stack.failures
    lab.swarm.wait_running(api, 1)
    lab.sync()
    _remove_stack(lab)

    def held():
        return [each["version"] for each in lab.status(code=None)["db"]["aliases"]]

    for _ in range(2):  # with `retain.versions: 2`, the good version is the third newest
        lab.vault.write(lab.mount, "db", password="poison")
        lab.sync()
    assert held() == [3]
    bridge = lab.start()
    assert stack.deploy(), stack.failures

    def has_failed():
        labels = _labels(lab, f"{alias}_v3")
        return any('"by": "failure"' in text for text in labels.values())

    eventually(has_failed, 120)
    eventually(lambda: lab.swarm.read(api, "db") == [good])
    bridge.stop()
    assert (held(), lab.status(code=None)["db"]["reason"]) == ([1], "RollFailed")
    assert stack.deploy(), stack.failures
    eventually(lambda: lab.swarm.references(api) == {"db": alias})
    eventually(lambda: lab.swarm.read(api, "db") == [good])
