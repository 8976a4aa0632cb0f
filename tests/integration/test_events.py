"""The swarm's events wake the bridge without a wait for the next poll."""

from contextlib import closing

import pytest

from bridge.config import load
from bridge.decide.next_cycle import cadence
from bridge.loop.controller import Loop
from tests.support.lab import Lab
from tests.support.processes import WAIT_TIMEOUT


def test_a_roll_is_followed_by_events_alone(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    """Apart from events, only the end of a bake starts a cycle before the test times out."""
    lab.settings(poll={"interval": "1h"})
    lab.secret("db", {"api": {"target": "db"}})
    lab.service("api", replicas=2, update={"Order": "stop-first"})
    lab.rotate("db")
    lab.sync()
    value = lab.rotate("db")
    monkeypatch.setattr(cadence, "ROLLOUT_POLL_INTERVAL", 3600.0)
    with closing(Loop(load(str(lab.write_config()), {}), ttl=3600.0)) as loop:
        plan, finished = loop.sync(WAIT_TIMEOUT)
    assert finished, plan.conditions
    assert lab.swarm.read(lab.name("api"), "db") == [value, value]
