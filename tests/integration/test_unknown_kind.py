"""A service without a ``kind``, health check or port."""

import json
import time
from functools import partial

import pytest

from bridge.errors import Exit
from tests.integration.exits import exits, on_the_first_version
from tests.integration.vault_status import enable, wait
from tests.support.processes import eventually

pytestmark = pytest.mark.acceptance

SERVER = 'trap "exit 0" TERM; grep -q typo /run/secrets/key && sleep 1 && exit 0; sleep 9999 & wait'
WORKER = 'trap "exit 0" TERM; sleep 4 & wait'
ROLLOUT = {"bake": "5s", "timeout": "10m"}


def started(lab, script, delay=3):
    on_the_first_version(lab, script, delay=delay)
    lab.settings(rollout=ROLLOUT)
    enable(lab, lab.mount)
    return lab.start()


def with_a_worker(lab):
    on_the_first_version(lab, WORKER)
    eventually(lambda: exits(lab) > 1)
    lab.settings(rollout=ROLLOUT)
    enable(lab, lab.mount)
    bridge = lab.start()
    eventually(lambda: is_good(lab, "key_v1"))
    return bridge


def is_good(lab, name):
    return "vault-bridge.good" in lab.swarm.secret(lab.name(name))["Spec"]["Labels"]


def stop_container(lab):
    (task,) = (t for t in lab.swarm.tasks(lab.name("api")) if t["Status"]["State"] == "running")
    lab.swarm.call("POST", f"/containers/{task['Status']['ContainerStatus']['ContainerID']}/stop")
    eventually(lambda: exits(lab))
    lab.swarm.wait_running(lab.name("api"), 1)


def restarted_with(lab, bridge, kind):
    bridge.stop()
    lab.settings(rollout=ROLLOUT | {"services": {lab.name("api"): {"kind": kind}}})
    return lab.start()


def scale(lab, count):
    lab.swarm.update_service(
        lab.name("api"), lambda spec: spec["Mode"]["Replicated"].update(Replicas=count)
    )


@pytest.mark.timeout(1200)
def test_a_server_that_was_stopped_after_a_long_life_has_an_ordinary_rotation(lab):
    started(lab, SERVER, delay=10)
    time.sleep(660)  # the rule's ten minutes cannot be configured
    stop_container(lab)
    lab.cli("status")
    lab.rotate("key")
    assert "Its value of version 1 may be revoked" in wait(
        lab, "--until", "unused", "--assume-tested"
    )


def test_a_server_that_was_stopped_once_is_rolled_back_from_a_typo(lab):
    bridge = started(lab, SERVER)
    wait(lab, "--instance", lab.name("bridge"))
    stop_container(lab)
    lab.vault.write(lab.mount, "key", password="typo")
    wait(lab, code=Exit.ROLL_FAILED)
    assert bridge.lines("rolling_back")
    assert lab.swarm.references(lab.name("api")) == {"key": lab.name("key_v1")}


@pytest.mark.timeout(1200)
def test_a_kind_confirms_nothing_at_0(lab):
    bridge = with_a_worker(lab)
    lab.rotate("key")
    wait(lab, "--instance", lab.name("bridge"), code=Exit.HELD)
    eventually(lambda: is_good(lab, "key_v2"))
    scale(lab, 0)
    bridge = restarted_with(lab, bridge, "server")
    time.sleep(630)  # the exits count as failures for ten minutes
    assert "scaled to 0" in wait(lab, "--until", "unused", "--assume-tested", code=Exit.HELD)
    assert not bridge.lines("good") + bridge.lines("unused")


def test_an_unconfirmed_version_is_not_named_for_revocation(lab):
    bridge = with_a_worker(lab)
    for name in ("key_v2", "key_v3"):  # a wrong host, and its correction
        lab.rotate("key")
        wait(lab, "--instance", lab.name("bridge"), code=Exit.HELD)
        eventually(partial(is_good, lab, name))
    restarted_with(lab, bridge, "worker").wait_for("unused")
    output = wait(lab, "--until", "unused", "--assume-tested", "--json")
    result = json.loads(output[output.index("{") :])
    assert result["may_revoke"] == ["v1"]
    assert [value["version"] for value in result["freed"]] == [1]


def test_rotate_gives_the_line_with_kind(lab, leased_database):
    leased = leased_database(rollout=ROLLOUT)
    leased.issue_first_generation()
    secrets = [(lab.name("db_v1"), "db")]
    lab.service("api", replicas=1, command=["sh", "-c", WORKER], secrets=secrets)
    policy = {"Condition": "any", "Delay": 10**9}
    lab.swarm.update_service(
        lab.name("api"), lambda spec: spec["TaskTemplate"].update(RestartPolicy=policy)
    )
    eventually(lambda: exits(lab) > 1)
    lab.start()
    result = lab.run("rotate", lab.name("db"), "--wait=ended", code=Exit.HELD)
    output = " ".join(result.stderr.split())
    assert f"{lab.name('api')}: {{kind: worker}}" in output
    assert "unseal" not in output
