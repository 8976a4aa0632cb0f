"""A version goes to the canary first, and to the others once it is good there."""

import time

import pytest

from tests.integration.poison import POISON
from tests.support.lab import Lab

pytestmark = pytest.mark.delivery

NAMES = ("api", "other", "web", "worker")
UPDATE = {"FailureAction": "pause", "Order": "stop-first", "Monitor": 500_000_000}


def updated(lab: Lab, since: float) -> list[str]:
    """Return the services in the order of their first updates, from the engine's events."""
    events = lab.swarm.api.events(
        since=int(since), until=int(time.time()) + 1, filters={"type": "service"}, decode=True
    )
    names = (
        event["Actor"]["Attributes"]["name"].removeprefix(lab.prefix)
        for event in events
        if event["Action"] == "update" and event["timeNano"] >= since * 1e9
    )
    return list(dict.fromkeys(names))


def all_have(lab: Lab, value: str) -> bool:
    """Return whether all services have this value."""
    return {v for name in NAMES for v in lab.swarm.read(lab.name(name), "pw")} == {value}


def test_a_wrong_version_reaches_only_the_canary(lab: Lab) -> None:
    """Its tasks fail, or only its verification does. A good one reaches all services in waves."""
    names = NAMES
    printed = f"echo {lab.canary()}; echo {lab.canary()} >&2"
    wrong = [lab.folder / f"wrong{number}" for number in range(2)]
    lab.settings(
        verify={
            lab.name("work*"): {
                "exec": [
                    "sh",
                    "-c",
                    f"{printed}; rm {wrong[0]} || rm {wrong[1]} || exit 0; exit 7",
                ],
                "interval": "100ms",
                "retries": 2,
            }
        },
        rollout={
            "bake": "1s",
            "max_in_flight": "100%",
            "canary": [lab.name("work*")],
            "waves": [[lab.name("web")]],
        },
    )
    lab.secret("pw", {name: {"target": "pw"} for name in names})
    good = lab.rotate("pw")
    lab.sync()
    for name in names:
        references = [(lab.name("pw_v1"), "pw")]
        lab.service(name, command=POISON, replicas=1, secrets=references, update=UPDATE)
    lab.sync()

    lab.vault.write(lab.mount, "pw", password="poison")
    planned = lab.json("plan")
    assert [c["wave"] for c in planned["changes"] if c["service"]] == [1, 2, 3, 3]
    since = time.time()
    lab.cli("sync", code=5)
    assert updated(lab, since) == ["worker"]
    services = {s["name"]: s["reason"] for s in lab.status(code=5)["pw"]["services"]}
    reasons = {lab.name(name): "FailedElsewhere" for name in names}
    assert services == reasons | {lab.name("worker"): "RollFailed"}
    assert all_have(lab, good)

    value, since = lab.rotate("pw"), time.time()
    lab.cli("sync")
    order = updated(lab, since)
    assert order[:2] == ["worker", "web"]
    assert sorted(order) == sorted(names)
    assert all_have(lab, value)

    for file in wrong:  # each fails one verification, which no task notices
        file.touch()
    lab.rotate("pw")
    since = time.time()
    lab.cli("sync", code=5)
    assert updated(lab, since) == ["worker"]
    message = lab.status(code=5)["pw"]["message"]
    assert "its verification failed: the command exited with code 7, 2 times in a row" in message
    assert all_have(lab, value)
