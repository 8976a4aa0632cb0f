"""Measures a rotation on real servers, against the same change made by hand.

``make bench`` prints the time from `vault kv put` until the engine reports the update as completed.
By hand means: write the value, create a Docker secret, `docker service update`. A running bridge
must first notice the value; the rest is Swarm's own update in both cases. The second figure ends at
exit 0 of ``wait``, so it includes the default bake.
"""

import argparse
import time
from collections.abc import Callable, Iterator
from contextlib import closing
from functools import partial
from statistics import median

from tests.bench.figures import Figure, print_table
from tests.bench.subject import vault_as_init_writes
from tests.bench.waiting import BAKE, wait
from tests.support.lab import Json, Lab
from tests.support.processes import WAIT_TIMEOUT, RunDirectory
from tests.support.swarm import PrivateSwarm
from tests.support.vault import VaultServer

ROTATIONS = 5
REPLICAS = 2
MONITOR = 5_000_000_000
"""Docker's default, in nanoseconds."""

ORDERS = ("stop-first", "start-first")
_SERVICE = "api"
_PAUSE = 0.01


def seconds_by_hand(lab: Lab, order: str, rotations: int) -> float:
    """Return the median seconds of a change by hand."""
    _deploy(lab, order)
    return median(
        _timed(lab, partial(_rotate_by_hand, lab, version), version)
        for version in range(2, rotations + 2)
    )


def seconds_by_bridge(lab: Lab, order: str, rotations: int, poll: Json | None = None) -> float:
    """Return the median seconds of a rotation by a bridge with default polling."""
    lab.settings(poll=poll or {"at_rest": "1s"})
    lab.secret("db", {_SERVICE: {"target": "db"}})
    lab.rotate("db")
    lab.sync()
    _deploy(lab, order)
    bridge = lab.start()
    bridge.wait_for("good", docker_secret=_secret(lab, 1))
    durations = []
    for version in range(2, rotations + 2):
        durations.append(_timed(lab, partial(lab.rotate, "db"), version))
        bridge.wait_for("good", docker_secret=_secret(lab, version))
    assert bridge.stop() == 0
    return median(durations)


def _seconds_with_wait(lab: Lab, order: str, rotations: int) -> tuple[float, float]:
    """Return the median seconds until the update is completed, and until ``wait`` has exited.

    The bridge has an alias, the status in Vault and the default bake, as `init` writes them.
    """
    lab.settings(poll={"at_rest": "1s"})
    lab.secret("db", {_SERVICE: {"target": "db"}}, alias=True)
    lab.rotate("db")
    lab.sync()
    _deploy(lab, order)
    lab.settings(vault=vault_as_init_writes(lab), rollout={}, retain={})
    bridge = lab.start()
    bridge.wait_for("good", docker_secret=_secret(lab, 1))
    completed, confirmed = [], []
    for version in range(2, rotations + 2):
        began = time.time()
        completed.append(_timed(lab, partial(lab.rotate, "db"), version))
        confirmed.append(wait(lab, "db") - began)
    assert bridge.stop() == 0
    return median(completed), median(confirmed)


def _secret(lab: Lab, version: int) -> str:
    return lab.name(f"db_v{version}")


def _deploy(lab: Lab, order: str) -> None:
    """Deploy a service that has the first version, and wait for its tasks."""
    if not lab.versions("db"):
        lab.swarm.create_secret(_secret(lab, 1), b"first")
    update = {"Order": order, "Monitor": MONITOR}
    secrets = [(_secret(lab, 1), "db")]
    lab.service(
        _SERVICE, replicas=REPLICAS, secrets=secrets, update=update, Healthcheck={"Test": ["NONE"]}
    )
    lab.swarm.wait_running(lab.name(_SERVICE), REPLICAS)


def _rotate_by_hand(lab: Lab, version: int) -> None:
    """Write the value, copy it into a Docker secret, and point the service to that."""
    value = lab.rotate("db")
    secret_id = lab.swarm.create_secret(_secret(lab, version), value.encode())

    def refer(spec: Json) -> None:
        (reference,) = spec["TaskTemplate"]["ContainerSpec"]["Secrets"]
        reference.update({"SecretID": secret_id, "SecretName": _secret(lab, version)})

    lab.swarm.update_service(lab.name(_SERVICE), refer)


def _timed(lab: Lab, begin: Callable[[], object], version: int) -> float:
    """Return the seconds until a service is rolled to a version."""
    began = time.monotonic()
    begin()
    while not _is_rolled(lab, version):
        if time.monotonic() > began + WAIT_TIMEOUT:
            raise TimeoutError(f"the service is not rolled to version {version}")
        time.sleep(_PAUSE)
    return time.monotonic() - began


def _is_rolled(lab: Lab, version: int) -> bool:
    service = lab.swarm.service(lab.name(_SERVICE))
    (reference,) = service["Spec"]["TaskTemplate"]["ContainerSpec"]["Secrets"]
    state = (service.get("UpdateStatus") or {}).get("State")
    return reference["SecretName"] == _secret(lab, version) and state == "completed"


def all_figures(rotations: int = ROTATIONS) -> Iterator[Figure]:
    """Measure rotations in both orders, by a bridge and by hand."""
    with (
        closing(RunDirectory()) as directory,
        closing(PrivateSwarm(directory.path / "swarm")) as swarm,
        closing(VaultServer(directory.path / "vault")) as vault,
    ):
        vault.start()
        for order in ORDERS:
            folder = directory.path / order
            folder.mkdir()
            with closing(Lab(folder, swarm, vault)) as lab:
                by_hand = seconds_by_hand(lab, order, rotations)
            with closing(Lab(folder, swarm, vault)) as lab:
                completed, confirmed = _seconds_with_wait(lab, order, rotations)
            yield Figure(
                what=f"a rotation, {REPLICAS} replicas, {order}",
                ours=completed,
                unit="s",
                limit=1.15,
                control="typed by hand",
                theirs=by_hand,
            )
            yield Figure(
                what="the same until `wait` exits, with the bake",
                ours=confirmed,
                unit="s",
                limit=round(1 + BAKE / by_hand, 1),
                control="typed by hand, without a bake",
                theirs=by_hand,
            )


def main() -> None:
    """Measure, and print the table."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rotations", type=int, default=ROTATIONS, help="of each service")
    print_table(all_figures(parser.parse_args().rotations))


if __name__ == "__main__":
    main()
