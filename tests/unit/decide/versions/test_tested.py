"""Tasks that merely stay up have not tested a version."""

from dataclasses import replace

import pytest

from bridge.decide.context import Context
from bridge.decide.status.outcome.complete import evidence_of
from bridge.model.configuration.desired import ServiceKind
from bridge.model.configuration.probe import Probe
from bridge.model.cycle.conditions import ServiceCondition
from bridge.model.cycle.memory import Memory
from bridge.model.reasons import Reason, State
from tests.support.builders import (
    NOW,
    desired_of,
    document,
    secret_of,
    service_of,
    world_of,
)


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
    world = world_of(document(1), [secret_of(1)], [service_of("api", "db_v1")])
    swarm = world.swarm
    assert swarm.tasks
    swarm = replace(
        swarm,
        services=tuple(replace(service, **fields) for service in swarm.services),
        tasks=tuple(replace(task, state=state) for task in swarm.tasks),
    )
    desired = replace(desired_of("api"), verify=(Probe(services=probed),))
    context = Context(desired, replace(world, swarm=swarm), Memory(), NOW)
    api = ServiceCondition(name="api", version=1, state=State.SYNCED, reason=Reason.UP_TO_DATE)
    assert evidence_of(api, swarm.versions[0], None, context).has_tested is is_tested
