"""The manual's table of services, under the rollout rules that `init` writes."""

from __future__ import annotations

import re
import signal
import subprocess

import pytest
import yaml

from bridge.errors import Exit
from bridge.setup.first_config import Answers, config_text
from tests.integration.test_status_in_vault import enable, wait
from tests.support.deploy_loop import Deployer
from tests.support.processes import eventually
from tests.support.swarm import IMAGE

pytestmark = pytest.mark.delivery

UNUSED = ("--until", "unused")
LOG_RUN = "cat /run/secrets/key >>/runs/$NAME; echo >>/runs/$NAME"
JOB = f"grep -q bad /run/secrets/key && exit 3; {LOG_RUN}"
TIMER = f"sleep 6; {JOB}"
"""Its runs outlast the bake, and fail at their end."""
SERVER = f"trap 'exit 0' TERM; {JOB}; until [ -e /runs/stop ]; do sleep 0.3; done"
ONCE = {"restart_policy": {"condition": "none"}}
CRONJOB = {**ONCE, "replicas": 0, "labels": {"swarm.cronjob.enable": "true"}}


class Site:
    """A stack on the secret ``key``. Each run that works notes its value."""

    def __init__(self, lab, services):
        self.lab = lab
        self.runs = lab.folder / "runs"
        self.runs.mkdir()
        self.rollout = yaml.safe_load(config_text(Answers(address="https://vault")))["rollout"]
        self.rollout |= {"bake": "2s", "max_in_flight": 3, "services": {}}
        lab.settings(rollout=self.rollout)
        document = {
            "services": {name: self._service(name, *rest) for name, rest in services.items()},
            "secrets": {"key": {"external": True, "name": lab.name("key")}},
            "networks": {"host": {"external": True, "name": "host"}},
        }
        self.deployer = Deployer(lab, "shop", document)

    def _service(self, name, script, deploy):
        return {
            "image": IMAGE,
            "command": ["sh", "-c", script.replace("$NAME", name)],
            "volumes": [f"{self.runs}:/runs"],
            "networks": ["host"],
            "secrets": ["key"],
            "stop_grace_period": "1s",
            "deploy": {"endpoint_mode": "dnsrr", "update_config": {"monitor": "1s"}, **deploy},
        }

    def name(self, service):
        return self.lab.name(f"shop_{service}")

    def write(self, value):
        self.lab.vault.write(self.lab.mount, "key", password=value)

    def docker(self, *words):
        environ = self.lab.environ(DOCKER_HOST=self.lab.swarm.host)
        subprocess.run(["docker", *words], env=environ, check=True, capture_output=True)

    def force(self, service, *options):
        words = ("--detach", "--no-resolve-image", "--force", *options, self.name(service))
        self.docker("service", "update", *words)

    def values(self, service):
        file = self.runs / service
        return file.read_text().split() if file.exists() else []

    def runs_with(self, value, service, start=lambda: None):
        """Start a service as its scheduler does, and await a further run that works."""
        before = len(self.values(service))
        start()
        eventually(lambda: value in self.values(service)[before:])

    def is_at_zero(self, service):
        (mode,) = self.lab.swarm.service(self.name(service))["Spec"]["Mode"].values()
        return 0 in mode.values()

    def status_of(self, service):
        listed = self.lab.status(code=None)["key"]["services"]
        return next(entry for entry in listed if entry["name"] == self.name(service))

    def advised_command(self, service):
        """Return a function that runs the first Docker command that `status` gives a service."""
        pattern = rf"`docker (service [^`]*{self.name(service)}\b[^`]*)`"
        eventually(lambda: re.search(pattern, self.to_do()))
        command = re.search(pattern, self.to_do())[1]
        return lambda: self.docker(*command.split())

    def to_do(self):
        return self.lab.status(code=None)["key"]["to_do"]

    def configure(self, bridge, service, **keys):
        self.rollout["services"][self.name(service)] = keys
        self.lab.write_config()
        bridge.signal(signal.SIGHUP)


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
        starts[service] = site.advised_command(service)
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

    # The server stops with exit code 0, as when its health check fails.
    site.write("three")
    wait(lab, *UNUSED)
    (site.runs / "stop").touch()
    eventually(lambda: "`kind: server`" in site.to_do())
    (site.runs / "stop").unlink()
    site.write("four")
    wait(lab, *UNUSED, "--timeout", "10s", code=Exit.HELD)
    assert not site.is_at_zero("api")
    site.runs_with("four", "api", lambda: site.configure(bridge, "api", kind="server"))
    wait(lab, *UNUSED)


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
