"""Measures how many client requests fail during a rotation.

``make bench`` prints it, for a service that is set up for it and for one that is not. The second is
the control: it proves that the client detects failures.
"""

import argparse
import json
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import docker

from tests.support.lab import Lab
from tests.support.processes import RunDirectory, eventually
from tests.support.swarm import SLEEPER, PrivateSwarm
from tests.support.vault import VaultServer

_NANO = 1_000_000_000
SERVER = """\
mkdir /www
echo well > /www/index.html
trap "sleep 0.5; exit 0" TERM
httpd -f -p 80 -h /www &
wait
"""
"""The server answers briefly after SIGTERM: a client may have just resolved its address."""

_HEALTH = {
    "Test": [
        *("CMD", "sh", "-c"),
        "wget -q -O /dev/null http://127.0.0.1/ || exit 1; test ! -e /told || sleep 60; : >/told",
    ],
    "Interval": 3 * _NANO // 10,
    "Timeout": 90 * _NANO,
    "Retries": 5,
}
"""Once a task is healthy, a check takes a minute: three a second would cost too much CPU."""


@dataclass(frozen=True, slots=True)
class Case:
    """A service's replica count and update order."""

    replicas: int
    order: str

    def __str__(self) -> str:
        return f"{self.replicas} {'replica' if self.replicas == 1 else 'replicas'}, {self.order}"


READY = Case(2, "start-first")
CONTROL = Case(1, "stop-first")


@dataclass(frozen=True, slots=True)
class Figures:
    """The client's results.

    Attributes:
        failures: How often each error occurred.
        longest_gap: Seconds between two good answers at most.
    """

    requests: int
    failures: Mapping[str, int]
    longest_gap: float

    @property
    def failed(self) -> int:
        """How many requests failed."""
        return sum(self.failures.values())


def measure(lab: Lab, swarm: PrivateSwarm, case: Case, rotations: int = 1) -> Figures:
    """Rotate a service's secret in Vault under load, with a running bridge."""
    with overlay_network(lab) as network:
        lab.secret("db", {"web": {"target": "db"}})
        value = lab.rotate("db")
        lab.sync()
        lab.service(
            "web",
            replicas=case.replicas,
            command=["sh", "-c", SERVER],
            secrets=[(lab.name("db_v1"), "db")],
            update={"Order": case.order},
            networks=[network],
            StopGracePeriod=5 * _NANO,
            Healthcheck=_HEALTH,
        )
        lab.service("client", replicas=1, command=SLEEPER, networks=[network])
        swarm.wait_running(lab.name("web"), case.replicas)
        swarm.wait_running(lab.name("client"), 1)
        bridge = lab.start()
        bridge.wait_for("good", docker_secret=lab.name("db_v1"))
        with running_client(lab, swarm, ["web"]) as client:
            for version in range(2, rotations + 2):
                value = lab.rotate("db")
                bridge.wait_for("good", docker_secret=lab.name(f"db_v{version}"))
            eventually(lambda: len(swarm.tasks(lab.name("web"))) == case.replicas)
            output, _ = client.communicate(timeout=30)
        assert swarm.read(lab.name("web"), "db") == [value] * case.replicas
        assert bridge.stop() == 0
    return Figures(**json.loads(output))


@contextmanager
def running_client(
    lab: Lab, swarm: PrivateSwarm, services: Sequence[str]
) -> Iterator[subprocess.Popen[str]]:
    """Run the client inside the network; it exits when its input closes or the engine stops."""
    (task,) = swarm.tasks(lab.name("client"))
    program = [sys.executable, "-I", str(Path(__file__).with_name("client.py"))]
    program += map(lab.name, services)
    with subprocess.Popen(
        ["setpriv", "--pdeathsig", "KILL", "--", *swarm.in_network_of(task), *program],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as client:
        assert client.stdout
        assert client.stdout.readline() == "begun\n"
        yield client


@contextmanager
def overlay_network(lab: Lab) -> Iterator[str]:
    """Yield an overlay network, and afterwards remove it with the lab's services."""
    name = lab.name("net")
    network = lab.swarm.call("POST", "/networks/create", {"Name": name, "Driver": "overlay"})

    def removed() -> bool:
        try:
            lab.swarm.call("DELETE", f"/networks/{network['Id']}")
        except docker.errors.APIError as error:
            return error.status_code == 404
        return True

    try:
        yield name
    finally:
        lab.swarm.remove(lab.prefix)
        eventually(removed)


def main() -> None:
    """Measure both, and print a table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rotations", type=int, default=5, help="of each service")
    rotations = parser.parse_args().rotations
    directory = RunDirectory()
    swarm = PrivateSwarm(directory.path / "swarm")
    vault = VaultServer(directory.path / "vault")
    vault.start()
    print(f"{rotations} rotations each; a request every 5 ms, its name resolved anew, no retry\n")
    print(f"{'service':24}{'requests':>10}{'failed':>8}{'longest gap':>14}")
    try:
        for number, case in enumerate((READY, CONTROL)):
            folder = directory.path / str(number)
            folder.mkdir()
            lab = Lab(folder, swarm, vault)
            try:
                figures = measure(lab, swarm, case, rotations)
            finally:
                lab.close()
            gap = f"{figures.longest_gap * 1000:.0f} ms"
            print(f"{case!s:24}{figures.requests:>10}{figures.failed:>8}{gap:>14}", flush=True)
    finally:
        vault.close()
        swarm.close()
        directory.close()


if __name__ == "__main__":
    main()
