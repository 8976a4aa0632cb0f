"""A stack of jobs and servers, under the rollout rules that `init` writes."""

import re
import signal

import yaml

from bridge.setup.first_config import Answers, config_text
from tests.support.deploy_loop import Deployer
from tests.support.images import docker
from tests.support.processes import eventually
from tests.support.swarm import IMAGE

# One write, since two replicas share the file.
LOG_RUN = "echo `cat /run/secrets/key` >>/runs/$NAME"
JOB = f"grep -q bad /run/secrets/key && exit 3; {LOG_RUN}"
SERVER = f"trap 'exit 0' TERM; {JOB}; until [ -e /runs/stop ]; do sleep 0.3; done"
ONCE = {"restart_policy": {"condition": "none"}}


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
        docker(self.lab.swarm, *words)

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
