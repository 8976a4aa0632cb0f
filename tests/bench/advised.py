"""Measures the rotation of one secret in ten services that have the README's settings.

The bridge runs with its default bake, and reads the path every second. The control is
``docker service update``, typed for one of the same services after the other. It takes 13 minutes.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import closing

from bridge.model.text.times import parse_seconds
from tests.bench.subject import vault_as_init_writes
from tests.support.lab import Lab
from tests.support.processes import RunDirectory, eventually
from tests.support.swarm import PrivateSwarm
from tests.support.vault import VaultServer

_NANO = 1_000_000_000
REPLICAS = 2
UPDATE = {"Order": "start-first", "Delay": 10 * _NANO, "Monitor": 5 * _NANO}
HEALTH = {"Test": ["CMD-SHELL", "true"], "Interval": 2 * _NANO, "Timeout": 5 * _NANO}


def _deploy(lab: Lab, names: Sequence[str]) -> None:
    """Create the services on the first version; ``plan`` knows no earlier update of them."""
    lab.secret("db", {}, alias=True)
    lab.rotate("db")
    lab.sync()
    secrets = [(lab.name("db_v1"), "db")]
    for name in names:
        lab.service(name, replicas=REPLICAS, secrets=secrets, update=UPDATE, Healthcheck=HEALTH)
    lab.secret("db", {name: {"target": "db"} for name in names}, alias=True)
    lab.sync()


def _seconds_until_all_have_it(lab: Lab, names: Sequence[str], began: float) -> float:
    """Return the seconds from ``began`` until the last task of the services was running."""
    tasks = [task for name in names for task in lab.swarm.tasks(lab.name(name))]
    return max(parse_seconds(task["Status"]["Timestamp"]) for task in tasks) - began


def by_bridge(lab: Lab, names: Sequence[str], max_in_flight: int) -> tuple[float, str]:
    """Return the seconds until all tasks have a new value, and a line with the other figures."""
    rollout = {"max_in_flight": max_in_flight}
    lab.settings(vault=vault_as_init_writes(lab), rollout=rollout, poll={}, retain={})
    lab.rotate("db")
    estimate = lab.json("plan", code=None)["estimated_seconds"]
    bridge = lab.start()
    bridge.wait_for("mirrored")
    began = parse_seconds(bridge.lines("mirrored")[0]["timestamp"])
    subprocess.run(
        [sys.executable, "-m", "bridge", "wait", f"{lab.mount}/db", "--timeout", "1h"],
        env=lab.environ(VAULT_ADDR=lab.vault.address, VAULT_TOKEN=lab.vault.token),
        check=True,
        capture_output=True,
    )
    confirmed = time.time() - began
    first = bridge.lines("rolling")[0]["service"].removeprefix(lab.prefix)
    assert bridge.stop() == 0
    return _seconds_until_all_have_it(lab, names, began), (
        f"the first service after {_seconds_until_all_have_it(lab, [first], began):.0f} s;"
        f" `wait` exited after {confirmed:.0f} s, and `plan` had estimated {estimate} s"
    )


def by_hand(lab: Lab, names: Sequence[str]) -> float:
    """Return the seconds until all tasks have a new value."""
    old = lab.swarm.references(lab.name(names[0]))["db"]
    new = lab.name("by_hand")
    lab.swarm.create_secret(new, b"by hand")
    change = [f"--secret-rm={old}", f"--secret-add=source={new},target=db"]
    began = time.time()
    for name in map(lab.name, names):
        subprocess.run(
            ["docker", "service", "update", "--quiet", "--detach=false", *change, name],
            check=True,
            stdout=subprocess.DEVNULL,
            env={**os.environ, "DOCKER_HOST": lab.swarm.host},
        )
    eventually(lambda: not lab.swarm.short_of_tasks())
    return _seconds_until_all_have_it(lab, names, began)


def main() -> None:
    """Measure, and print a line for each way to rotate."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--services", type=int, default=10)
    names = [f"api{number}" for number in range(parser.parse_args().services)]
    with (
        closing(RunDirectory()) as directory,
        closing(PrivateSwarm(directory.path / "swarm")) as swarm,
        closing(VaultServer(directory.path / "vault")) as vault,
    ):
        vault.start()
        with closing(Lab(directory.path, swarm, vault)) as lab:
            _deploy(lab, names)
            results = {limit: by_bridge(lab, names, limit) for limit in (1, 3)}
            control = by_hand(lab, names)
    print(f"by hand: all tasks have the value after {control:.0f} s")
    for limit, (seconds, details) in results.items():
        print(f"max_in_flight {limit}: {seconds:.0f} s, {seconds / control:.2f} x; {details}")


if __name__ == "__main__":
    main()
