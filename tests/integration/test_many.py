"""Many paths and services: one rotation among them, and a stop at any moment."""

import random
import time
from collections.abc import Callable

import pytest

from tests.support.lab import Json, Lab
from tests.support.leases import LeasedDatabase
from tests.support.processes import WAIT_TIMEOUT, eventually

LARGE = pytest.param(1000, 100, marks=(pytest.mark.acceptance, pytest.mark.alone))
ROTATED = 7


def _deploy(lab: Lab, paths: int, services: int) -> None:
    """Map paths to services, of which only the rotated one has a task."""
    for number in range(services):
        lab.service(f"s{number}", replicas=1 if number == ROTATED else 0)
    for number in range(paths):
        users: dict[str, Json] = {f"s{number}": {}} if number < services else {}
        lab.secret(f"p{number}", users)
        lab.rotate(f"p{number}")


@pytest.mark.parametrize(("paths", "services"), [(60, 10), LARGE])
def test_one_rotation_among_many(
    lab: Lab, leased_database: Callable[..., LeasedDatabase], paths: int, services: int
) -> None:
    """The next poll of its path notices it, and a lease of 30 s is renewed meanwhile."""
    _deploy(lab, paths, services)
    leased = leased_database(services=(), default_ttl="30s", poll={"interval": "2s"})
    leased.issue_first_generation()
    lab.sync(3 * WAIT_TIMEOUT)  # a hundred services take their turns
    vault, engine = lab.through_proxies()
    lab.settings(vault={**lab.vault_settings(), "address": lab.vault_address})
    process = lab.start()
    process.wait_for("state", state="Synced")
    metadata_path = f"/metadata/p{ROTATED}"
    requests_before, writes_before = len(vault.exchanges), len(lab.writes(engine))
    value = lab.rotate(f"p{ROTATED}")
    process.wait_for("good", docker_secret=lab.name(f"p{ROTATED}_v2"))
    assert lab.swarm.read(lab.name(f"s{ROTATED}"), lab.name(f"p{ROTATED}")) == [value]
    requested = [e.path for e in vault.exchanges[requests_before:]]
    read = next(n for n, path in enumerate(requested) if f"/data/p{ROTATED}" in path)
    assert sum(path.endswith(metadata_path) for path in requested[:read]) <= 2
    updates = [write for write in lab.writes(engine)[writes_before:] if "/services/" in write]
    assert len(updates) == 1
    assert lab.updates(engine, f"s{ROTATED}") == 1
    renewed = len([e for e in vault.exchanges if e.path.endswith("/leases/renew")])
    eventually(
        lambda: len([e for e in vault.exchanges if e.path.endswith("/leases/renew")]) > renewed
    )
    assert not process.lines("set_aside")
    assert not process.lines("cycle_failed")
    assert lab.status()["db"]["state"] == "Synced"
    assert process.stop() == 0


@pytest.mark.parametrize(
    ("paths", "moments"), [(60, 4), pytest.param(1000, 50, marks=pytest.mark.acceptance)]
)
def test_a_stop_at_any_moment(lab: Lab, paths: int, moments: int) -> None:
    _deploy(lab, paths, ROTATED + 1)
    lab.settings(poll={"interval": "1s"})
    dice, durations = random.Random(1), []
    stopped_in_work = 0
    for _ in range(moments):
        process = lab.start()
        pause = dice.uniform(0.0, 4.0)
        began = time.monotonic()
        eventually(lambda end=began + pause: time.monotonic() > end)  # type: ignore[misc]
        began = time.monotonic()
        code = process.stop()
        assert code == 0 or not process.lines()  # or it was still starting
        durations.append(time.monotonic() - began)
        stopped_in_work += bool(process.lines())
        assert not process.lines("cycle_failed")
    assert stopped_in_work
    print(f"stopped within {max(durations):.2f} s")
    lab.sync()
