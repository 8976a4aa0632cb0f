"""A new task's first probe comes after the health check's ``start_interval``, if that applies."""

from copy import deepcopy

import pytest

from bridge.guard.shown import visible_service
from bridge.observe.swarm.read import _parse_service


@pytest.mark.parametrize("shown", [deepcopy, visible_service])
@pytest.mark.parametrize(
    ("seconds", "delay"),
    [
        ({"StartPeriod": 60, "StartInterval": 2}, 2),
        ({"StartPeriod": 60}, 30),
        ({"StartInterval": 2}, 30),
    ],
)
def test_the_start_interval_counts_within_a_start_period(seconds, delay, shown):
    check = {"Test": ["CMD", "true"]} | {key: value * 10**9 for key, value in seconds.items()}
    spec = {"Name": "api", "TaskTemplate": {"ContainerSpec": {"Healthcheck": check}}}
    service = _parse_service(shown({"ID": "s", "Version": {"Index": 1}, "Spec": spec}))
    assert (service.first_probe_delay, service.probe_interval) == (delay, 30)
