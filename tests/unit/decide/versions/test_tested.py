"""Tasks that merely stay up have not tested a version."""

from dataclasses import replace

import pytest

from bridge.decide.versions.use import have_services_tested
from bridge.model.configuration.desired import ServiceKind
from bridge.model.configuration.probe import Probe
from tests.support.builders import document, secret_of, service_of, world_of


@pytest.mark.parametrize(
    ("fields", "probed", "state", "is_tested"),
    [
        ({}, "other", "running", False),
        ({}, "api", "running", True),
        ({"probe_interval": 5.0}, "", "running", True),
        ({"probe_interval": 5.0, "desired_tasks": 0}, "", "shutdown", False),
        ({}, "", "complete", False),
        ({"configured_kind": ServiceKind.WORKER}, "", "running", False),
        ({"configured_kind": ServiceKind.WORKER}, "", "complete", True),
        ({"configured_kind": ServiceKind.JOB}, "", "complete", True),
    ],
)
def test_what_counts_as_a_test(fields, probed, state, is_tested):
    swarm = world_of(document(1), [secret_of(1)], [service_of("api", "db_v1")]).swarm
    assert swarm.tasks
    swarm = replace(
        swarm,
        services=tuple(replace(service, **fields) for service in swarm.services),
        tasks=tuple(replace(task, state=state) for task in swarm.tasks),
    )
    (version,) = swarm.versions
    assert have_services_tested(version, [Probe(services=probed)], swarm) is is_tested
