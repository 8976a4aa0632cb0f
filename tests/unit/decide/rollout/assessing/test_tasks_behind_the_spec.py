"""A deploy has put a good version into the spec, and tasks still have the former one."""

import pytest

from bridge.decide.next_cycle.remember import next_memory
from bridge.model.cycle.memory import Memory
from bridge.model.reasons import Reason, State
from bridge.model.swarm.service import UpdateState
from tests.support.builders import (
    NOW,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    task_of,
    world_of,
)
from tests.unit.decide.rollout.rollout_scenes import GOOD


def condition_with(service, *tasks):
    secrets = [secret_of(number, labels=GOOD) for number in (1, 2)]
    desired, world = desired_of("api"), world_of(document(2), secrets, [service], tasks)
    memory = next_memory(desired, Memory(), world, (), service.update_started or NOW)
    (condition,) = plan_of(desired, world, memory).conditions
    return condition.state, condition.reason


@pytest.mark.parametrize(
    ("update", "age", "expected"),
    [
        (UpdateState.UPDATING, 5.0, (State.ROLLING, Reason.ROLLING)),
        (UpdateState.UPDATING, 5000.0, (State.HELD, Reason.SERVICE_BUSY)),
        (UpdateState.PAUSED, 5000.0, (State.DEGRADED, Reason.SERVICE_UNHEALTHY)),
    ],
)
def test_secret_is_not_synced_while_a_task_has_the_former_version(update, age, expected):
    service = service_of("api", "db_v2", update=update, update_started=NOW - age)
    tasks = task_of(service, "db_v1"), task_of(service, "db_v2", number=2)
    assert condition_with(service, *tasks) == expected


def test_secret_is_synced_once_the_former_task_has_stopped():
    service = service_of("api", "db_v2", update=UpdateState.COMPLETED)
    current = task_of(service, "db_v2", number=2)
    stopping = task_of(service, "db_v1", desired_state="shutdown")
    assert condition_with(service, current, stopping) == (State.ROLLING, Reason.ROLLING)
    assert condition_with(service, current) == (State.SYNCED, Reason.UP_TO_DATE)
