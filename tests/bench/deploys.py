"""Counts the tasks that a rotation starts in a stack with an alias, with and without a deploy loop.

The stack file never changes. The run without the loop is the control: each task starts once for the
rotation, and once for the first deploy after it.
"""

import argparse
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager, nullcontext
from dataclasses import dataclass

import yaml

from tests.support.lab import BridgeProcess, Lab
from tests.support.processes import RunDirectory, eventually
from tests.support.swarm import IMAGE, SLEEP, PrivateSwarm
from tests.support.vault import VaultServer

SERVICES = ("api", "web", "worker")
REPLICAS = 2
BAKE = "10s"
_TIMEOUT = 600.0


@dataclass(frozen=True, kw_only=True, slots=True)
class Rotation:
    """The cost of one rotation.

    Attributes:
        seconds: From the write in Vault until the former version is unused.
        deploys, failed_deploys: Deploys of the loop in that time, and how many of them failed.
        starts: Tasks started until the updates of that time had finished.
        first_deploy, second_deploy: Tasks started by each of the two deploys after that.
    """

    seconds: float
    deploys: int
    failed_deploys: int
    starts: int
    first_deploy: int
    second_deploy: int


class Stack:
    """Three services that name the alias of one secret."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.secret = lab.name("db")
        self.services = [lab.name(f"shop_{name}") for name in SERVICES]
        self._file = lab.folder / "stack.yml"
        service = {
            "image": IMAGE,
            "command": ["sh", "-c", SLEEP],
            "secrets": [{"source": "db", "target": "db"}],
            "deploy": {
                "endpoint_mode": "dnsrr",
                "replicas": REPLICAS,
                "update_config": {
                    "order": "start-first",
                    "failure_action": "rollback",
                    "monitor": "1s",
                },
            },
        }
        document = {
            "version": "3.8",
            "services": dict.fromkeys(SERVICES, service),
            "secrets": {"db": {"external": True, "name": self.secret}},
        }
        self._file.write_text(yaml.safe_dump(document))

    def deploy(self) -> str | None:
        """Run ``docker stack deploy``; return its error, if it fails."""
        command = ["docker", "stack", "deploy", "--resolve-image=never", f"-c={self._file}"]
        result = subprocess.run(
            [*command, self.lab.name("shop")],
            env=self.lab.environ(DOCKER_HOST=self.lab.swarm.host),
            capture_output=True,
            text=True,
            check=False,
        )
        return result.stderr.strip() if result.returncode else None

    def deploy_and_count(self) -> int:
        """Deploy once, and return how many tasks that starts."""
        before = self.starts()
        error = self.deploy()
        assert error is None, error
        self.wait_until_at_rest()
        return self.starts() - before

    def starts(self) -> int:
        """Return how many tasks have had a container so far."""
        services = self.lab.swarm.call("GET", "/services")
        ids = {service["ID"] for service in services if service["Spec"]["Name"] in self.services}
        tasks = [task for task in self.lab.swarm.call("GET", "/tasks") if task["ServiceID"] in ids]
        statuses = [task["Status"].get("ContainerStatus", {}) for task in tasks]
        return sum(bool(status.get("ContainerID")) for status in statuses)

    def wait_until_at_rest(self) -> None:
        """Wait until no service is being updated, and all tasks run."""
        time.sleep(2)  # the engine begins an update a moment after it has accepted the spec
        eventually(lambda: all(map(self._is_at_rest, self.services)), _TIMEOUT)

    def _is_at_rest(self, name: str) -> bool:
        update = self.lab.swarm.service(name).get("UpdateStatus") or {}
        if update.get("State") in ("updating", "rollback_started"):
            return False
        return len(self.lab.swarm.tasks(name)) == REPLICAS


@contextmanager
def _deploy_loop(stack: Stack, interval: float, first: float) -> Iterator[list[str | None]]:
    """Deploy after ``first`` seconds and then at each interval; yields the results so far."""
    results: list[str | None] = []
    stop = threading.Event()

    def repeat() -> None:
        due = time.monotonic() + first
        while not stop.wait(due - time.monotonic()):
            results.append(stack.deploy())
            due += interval

    thread = threading.Thread(target=repeat, daemon=True)
    thread.start()
    try:
        yield results
    finally:
        stop.set()
        thread.join()


def measure(lab: Lab, rotations: int, interval: float | None) -> Iterator[Rotation]:
    """Yield the cost of each rotation; ``interval`` is the time between the loop's deploys."""
    stack = Stack(lab)
    lab.settings(rollout={"bake": BAKE, "max_in_flight": 1})
    lab.secret("db", {}, alias=True)
    lab.rotate("db")
    bridge = lab.start()
    bridge.wait_for("alias_switched")
    stack.deploy_and_count()
    bridge.wait_for("good", version=1)
    for number in range(rotations):
        # Each rotation meets the loop at another moment.
        yield _rotate(stack, bridge, number + 1, interval, phase=(number + 0.5) / rotations)
    assert bridge.stop() == 0


def _rotate(
    stack: Stack, bridge: BridgeProcess, former: int, interval: float | None, *, phase: float
) -> Rotation:
    before, begin = stack.starts(), time.monotonic()
    value = stack.lab.rotate("db")
    with _deploy_loop(stack, interval, phase * interval) if interval else nullcontext([]) as errors:
        bridge.wait_for("unused", _TIMEOUT, version=former)
        seconds = time.monotonic() - begin
    stack.wait_until_at_rest()
    starts = stack.starts() - before
    first_deploy = stack.deploy_and_count()
    second_deploy = stack.deploy_and_count()
    for service in stack.services:
        is_current = stack.lab.swarm.read(service, "db") == [value] * REPLICAS
        assert is_current, f"a task of {service} lacks the new value"
    return Rotation(
        seconds=seconds,
        deploys=len(errors),
        failed_deploys=sum(error is not None for error in errors),
        starts=starts,
        first_deploy=first_deploy,
        second_deploy=second_deploy,
    )


def _print_row(loop: str, *cells: object) -> None:
    print(f"{loop:12}" + "".join(f"{cell:>12}" for cell in cells), flush=True)


def main() -> None:
    """Measure both, and print a row for each rotation."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rotations", type=int, default=5, help="with and without the loop")
    parser.add_argument("--interval", type=float, default=15, help="seconds between two deploys")
    options = parser.parse_args()
    print(
        f"Task starts: {len(SERVICES)} services of {REPLICAS} replicas on an alias, one at a time,"
        f" bake {BAKE}\n"
    )
    _print_row("loop", "seconds", "deploys", "failed", "rotation", "next deploy", "one more")
    with (
        closing(RunDirectory()) as directory,
        closing(PrivateSwarm(directory.path / "swarm")) as swarm,
        closing(VaultServer(directory.path / "vault")) as vault,
    ):
        vault.start()
        swarm.api.update_swarm(  # the engine must keep every task, since they are counted
            swarm.api.inspect_swarm()["Version"]["Index"],
            swarm.api.create_swarm_spec(task_history_retention_limit=1000),
        )
        for loop, interval in (("none", None), (f"every {options.interval:g} s", options.interval)):
            folder = directory.path / str(interval)
            folder.mkdir()
            with closing(Lab(folder, swarm, vault)) as lab:
                for rotation in measure(lab, options.rotations, interval):
                    deploys = rotation.deploys, rotation.failed_deploys
                    starts = rotation.starts, rotation.first_deploy, rotation.second_deploy
                    _print_row(loop, f"{rotation.seconds:.0f}", *deploys, *starts)


if __name__ == "__main__":
    main()
