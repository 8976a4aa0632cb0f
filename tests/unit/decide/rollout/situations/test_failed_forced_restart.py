"""After a failed `--force`, a rotation goes on only if its first batch leaves a working task."""

import pytest

from bridge.model.cycle.actions import RollService
from bridge.model.reasons import Reason
from bridge.model.swarm.service import UpdateState
from tests.support.builders import (
    NOW,
    actions_of,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    task_of,
    world_of,
)


@pytest.mark.parametrize(
    ("working", "lost", "parallelism", "is_held"),
    [
        (2, 1, 1, False),
        (2, 1, 2, True),
        (2, 1, 0, True),  # Swarm replaces all tasks at once
        (2, 2, 1, True),
        (3, 2, 2, False),
    ],
)
def test_an_update_needs_more_working_tasks_than_it_may_stop(working, lost, parallelism, is_held):
    replicas = working + lost
    api = service_of(
        "api", "db_v1", desired_tasks=replicas, parallelism=parallelism, update=UpdateState.PAUSED
    )
    former = {"created": NOW - 3600, "state_at": NOW - 3600}
    forced = {"created": NOW - 9, "state_at": NOW - 8, "force_counter": 1}
    failed = forced | {"state": "failed", "desired_state": "shutdown"}
    tasks = [
        task_of(api, "db_v1", number=slot, slot=slot, **fields)
        for slot, fields in enumerate([former] * working + [failed] * lost, start=1)
    ]
    world = world_of(document(2), [secret_of(1), secret_of(2)], [api], tasks)

    plan = plan_of(desired_of("api"), world)

    assert (Reason.RELEASE_FAILED in {hold.reason for hold in plan.holds}) == is_held
    assert bool(actions_of(plan, RollService)) != is_held
