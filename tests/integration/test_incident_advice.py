"""An operator on call runs the commands that `status` prints, and they end the trouble."""

import re
import shlex

import pytest

from bridge.errors import Exit
from tests.docs.pages import bash, tools
from tests.integration.vault_status import enable, stored, wait
from tests.support.processes import eventually
from tests.support.swarm import SLEEPER


def advice(lab, code=None):
    """Return the output of `status NAME`, and the commands of its steps."""
    output = lab.cli("status", lab.name("key"), code=code)
    steps = re.findall(r"^ +(?:To do:|Then|Or) .*", output, re.MULTILINE)
    return output, re.findall("`(.*?)`", "\n".join(steps))


def follow(lab, command):
    environ = {
        "PATH": tools(lab.folder),
        "HOME": str(lab.folder),
        "DOCKER_HOST": lab.swarm.host,
        "BRIDGE_CONFIG": str(lab.config),
    }
    return bash(f"{command} 2>&1", lab.folder, environ)


def reads(lab, *services):
    return [value for name in services for value in lab.swarm.read(lab.name(name), "key")]


def set_up(lab, *services, **secret):
    lab.rotate("key")
    lab.secret("key", {name: {"target": "key"} for name in services}, **secret)
    for name in services:
        lab.service(name, replicas=1)
    lab.sync()


@pytest.mark.parametrize(
    "services", [("api", "web"), pytest.param(("api",), marks=pytest.mark.acceptance)]
)
def test_the_bridge_is_killed_during_a_rollout(lab, services):
    set_up(lab, *services)
    lab.settings(rollout={"bake": "1h", "max_in_flight": 1})
    bridge = lab.start()
    value = lab.rotate("key")
    eventually(lambda: value in reads(lab, *services))
    bridge.kill()

    lab.settings(rollout={"bake": "3s"})
    status = lab.status(code=Exit.HELD)["key"]
    assert {(part["state"], part["reason"]) for part in (status, *status["services"])} == {
        ("Held", "NoBridge")
    }
    follow(lab, advice(lab, Exit.HELD)[1][0])
    assert lab.status()["key"]["state"] == "Synced"
    assert reads(lab, *services) == [value] * len(services)


def _restart_after_five_seconds(spec):
    spec["TaskTemplate"]["RestartPolicy"]["Delay"] = 5 * 10**9


@pytest.mark.acceptance
@pytest.mark.timeout(600)
def test_a_service_that_fails_on_every_value(lab):
    lab.rotate("key")
    lab.secret("key", {})
    lab.sync()
    lab.secret("key", {name: {"target": "key"} for name in ("api", "report")})
    lab.settings(rollout={"bake": "5s"}, poll={"interval": "1s"})
    enable(lab, lab.mount, trigger=False)
    fields = {"replicas": 1, "secrets": [(lab.name("key_v1"), "key")]}
    lab.service("api", **fields)
    broken = ["sh", "-c", "echo no such table; exit 1"]
    update = {"FailureAction": "pause", "Monitor": 5 * 10**9}
    lab.service("report", runs=False, command=broken, update=update, **fields)
    lab.swarm.update_service(lab.name("report"), _restart_after_five_seconds)
    lab.start()

    def is_stuck():
        """Depending on the timing, the verdict lets `api` have the value or holds it back."""
        api, report = lab.status(code=None)["key"]["services"]
        has_settled = api["reason"] == "FailedElsewhere" or api["state"] == "Synced"
        return has_settled and (report["reason"], report["version"]) == ("NoWayBack", 3)

    lab.rotate("key")
    eventually(lambda: f"v1 on {lab.name('report')}: failed" in advice(lab)[0])
    value = lab.rotate("key")
    eventually(is_stuck)
    output, (logs, retry) = advice(lab)
    assert "already unhealthy" in output
    eventually(lambda: stored(lab)["to_do"].startswith("ask the swarm's operators to fix"), 60)

    assert "no such table" in follow(lab, logs)
    fixed = shlex.quote(shlex.join(SLEEPER))
    follow(lab, f"docker service update --entrypoint {fixed} {lab.name('report')}")
    follow(lab, retry)
    wait(lab)
    assert lab.status()["key"]["state"] == "Synced"
    assert reads(lab, "api", "report") == [value, value]


@pytest.mark.acceptance
def test_a_service_rollback_to_a_value_that_was_declared_unused(lab):
    set_up(lab, "api", alias=True)
    lab.start()
    revoked = lab.rotate("key")
    eventually(lambda: lab.status(code=None)["key"]["unused"] == [1])
    value = lab.rotate("key")
    eventually(lambda: 2 in lab.status(code=None)["key"]["unused"])
    follow(lab, f"docker service rollback --detach {lab.name('api')}")
    eventually(lambda: reads(lab, "api") == [revoked])
    eventually(lambda: lab.status(code=None)["key"]["reason"] == "SetAside")

    output, (resume, *_) = advice(lab, Exit.HELD)
    assert "failed" not in output
    assert re.search(r"^v3 .* set aside by an operator", output, re.MULTILINE)
    assert f"{lab.name('key_v2')} had been declared unused" in output
    follow(lab, resume)
    eventually(lambda: lab.status(code=None)["key"]["state"] == "Synced")
    assert reads(lab, "api") == [value]
