"""No request fails during a rotation, and the control proves that the client sees failures."""

import pytest

from tests.bench.zero_downtime import CONTROL, READY, measure
from tests.support.lab import Lab
from tests.support.swarm import PrivateSwarm


@pytest.fixture
def private(lab: Lab) -> PrivateSwarm:
    if not isinstance(lab.swarm, PrivateSwarm):
        pytest.skip("the client enters a container's network, which needs a private engine")
    return lab.swarm


def test_no_request_fails_with_start_first_and_two_replicas(
    lab: Lab, private: PrivateSwarm
) -> None:
    figures = measure(lab, private, READY)
    assert figures.failures == {}
    assert figures.requests > 100


@pytest.mark.acceptance
def test_control_loses_requests_with_stop_first_and_one_replica(
    lab: Lab, private: PrivateSwarm
) -> None:
    figures = measure(lab, private, CONTROL)
    assert 0 < figures.failed < figures.requests
