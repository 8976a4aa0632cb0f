"""The manual's table of services, under the rollout rules that `init` writes."""

import pytest

from bridge.errors import Exit
from tests.integration.job_site import JOB, ONCE, SERVER, Site
from tests.integration.vault_status import enable, wait
from tests.support.processes import eventually
from tests.support.swarm import IMAGE

pytestmark = pytest.mark.delivery

UNUSED = ("--until", "unused", "--assume-tested")
TIMER = f"sleep 6; {JOB}"
"""Its runs outlast the bake, and fail at their end."""
CRONJOB = {**ONCE, "replicas": 0, "labels": {"swarm.cronjob.enable": "true"}}


def whole_table(lab):
    lab.secret("key", {}, alias=True)
    services = {
        "migrate": (JOB, ONCE),
        "report": (JOB, CRONJOB),
        "backup": (JOB, ONCE),
        "timer": (TIMER, {"restart_policy": {"delay": "10s"}}),
        "api": (SERVER, {"restart_policy": {"condition": "on-failure", "delay": "1s"}}),
    }
    site = Site(lab, services)
    site.rollout["services"][site.name("timer")] = {"kind": "worker"}
    site.rollout["services"][site.name("api")] = {"kind": "server"}
    site.write("one")
    lab.sync()
    assert site.deployer.deploy(), site.deployer.failures
    # Docker 20.10 takes no job mode in a stack file.
    site.docker(
        *("service", "create", "--detach", "--no-resolve-image", "--mode", "replicated-job"),
        *("--name", site.name("dump"), "--label", f"com.docker.stack.namespace={lab.name('shop')}"),
        *("--mount", f"type=bind,source={site.runs},target=/runs"),
        *("--secret", f"source={lab.name('key')},target=key"),
        *(IMAGE, "sh", "-c", JOB.replace("$NAME", "dump")),
    )
    eventually(lambda: all(map(site.values, ("migrate", "backup", "dump", "timer", "api"))))
    return site


def test_every_job_runs_when_it_is_next_due(lab):
    site = whole_table(lab)
    starts = {
        "report": lambda: site.force("report", "--replicas", "1"),
        "backup": lambda: site.force("backup"),
        "dump": lambda: site.force("dump"),
    }
    for service, start in starts.items():
        site.runs_with("one", service, start)
    enable(lab, lab.mount)
    bridge = lab.start()

    # What cron starts with `--force` keeps its count, and holds the rotation.
    site.write("two")
    eventually(lambda: site.is_at_zero("migrate") and site.is_at_zero("report"))
    assert "two" in site.values("timer"), "a version is trusted before a whole run"
    wait(lab, "--instance", lab.name("bridge"), *UNUSED, "--timeout", "2s", code=Exit.HELD)
    site.runs_with("two", "report", starts["report"])
    for service in ("backup", "dump"):
        assert site.status_of(service)["reason"] == "WouldRerun"
        site.runs_with("one", service, starts[service])
        site.configure(bridge, service, on_finished_job="scale_to_zero")

    output = wait(lab, *UNUSED)
    for service in ("migrate", "backup", "dump"):
        command = f"docker service scale {site.name(service)}=1"
        assert command in " ".join(output.split())
        assert command in site.to_do()
        assert "scaled to 0" in site.status_of(service)["message"]
        lines = [line for line in bridge.lines("rolling") if line["service"] == site.name(service)]
        assert any("scaled to 0" in line["message"] for line in lines)
    site.runs_with("two", "migrate", site.advised_command("migrate"))
    starts["migrate"] = site.deployer.deploy
    for service in ("backup", "dump"):
        site.runs_with("two", service, starts[service])

    site.write("bad")
    wait(lab, code=Exit.ROLL_FAILED)
    for service, start in starts.items():
        site.runs_with("two", service, start)
    site.runs_with("two", "timer")
    assert not bridge.lines("unused")[1:]

    # A server without a `kind` stops with exit code 0, as when its health check fails.
    site.write("three")
    wait(lab, *UNUSED)
    site.configure(bridge, "api")
    (site.runs / "stop").touch()
    eventually(lambda: "`kind: server`" in site.to_do())
    (site.runs / "stop").unlink()
    site.write("four")
    wait(lab, *UNUSED, "--timeout", "10s", code=Exit.HELD)
    assert not site.is_at_zero("api")
    site.runs_with("four", "api", lambda: site.configure(bridge, "api", kind="server"))
    wait(lab, *UNUSED)


def test_force_runs_a_job_that_the_bridge_has_scaled_to_0_but_none_that_an_operator_has(lab):
    lab.behind_guard()
    lab.secret("key", {}, alias=True)
    site = Site(lab, {"backup": (JOB, {**ONCE, "replicas": 2})})
    site.write("one")
    lab.sync()
    assert site.deployer.deploy(), site.deployer.failures
    eventually(lambda: site.values("backup") == ["one", "one"])
    bridge = lab.start()
    site.write("two")
    bridge.wait_for("rolling", docker_secret=lab.name("key_v2"))
    eventually(lambda: site.is_at_zero("backup"))

    site.force("backup")

    eventually(lambda: site.values("backup") == ["one", "one", "two", "two"])
    bridge.wait_for("job_started", service=site.name("backup"))
    bridge.wait_for("good", docker_secret=lab.name("key_v2"))
    eventually(lambda: '"scaled"' not in str(lab.swarm.secret(lab.name("key_v2"))))
    site.docker("service", "scale", "--detach", f"{site.name('backup')}=0")
    site.force("backup")
    eventually(lambda: "runs nothing at 0" in site.status_of("backup")["message"])
    assert site.is_at_zero("backup")


def test_a_failing_job_is_reported_although_no_version_is_good(lab):
    lab.swarm.create_secret(lab.name("key"), b"one")
    site = Site(lab, {"report": (JOB, CRONJOB)})
    assert site.deployer.deploy(), site.deployer.failures
    lab.secret("key", {"shop_report": {"target": "key"}})
    site.write("one")
    lab.cli("adopt")
    enable(lab, lab.mount)
    lab.start()

    site.write("bad")
    output = wait(lab, "--instance", lab.name("bridge"), "--timeout", "20s", code=Exit.HELD)
    assert "awaits the next run" in " ".join(output.split())
    site.force("report", "--replicas", "1")
    eventually(lambda: lab.status(code=None)["key"]["state"] == "Degraded")
    assert "write a corrected value" in site.to_do()
    # `status` may see the failure before the bridge does, so the exit code follows the rollback.
    eventually(lambda: lab.swarm.references(site.name("report")) == {"key": lab.name("key")})
    assert "write a corrected value" in lab.status(code=Exit.ROLL_FAILED)["key"]["to_do"]

    site.write("two")
    lab.vault.write(lab.mount, "trigger", by="test")  # the next poll is five minutes away
    eventually(lambda: lab.swarm.references(site.name("report")) == {"key": lab.name("key_v3")})
    assert site.is_at_zero("report")
    site.runs_with("two", "report", lambda: site.force("report", "--replicas", "1"))
    wait(lab, *UNUSED)
