"""``Synced`` names each task that may still run a former version on a node that is down."""

from dataclasses import replace

import pytest

from bridge.model.reasons import Reason, State
from tests.support.builders import (
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    task_of,
    wanted,
    world_of,
)
from tests.unit.decide.rollout.rollout_scenes import GOOD

API = service_of("api", "db_v2")


def left(name, service=API, **fields):
    return task_of(service, name, desired_state="shutdown", node="n2", lost=True, **fields)


def condition_with(*tasks, desired=None):
    secrets = [secret_of(number, labels=GOOD) for number in (1, 2)]
    tasks = (task_of(API, "db_v2", number=0), *tasks)
    world = world_of(document(2), secrets, [API], tasks, node_names={"n2": "worker-2"})
    return plan_of(desired or desired_of("api"), world).conditions[0]


@pytest.mark.parametrize(
    "task", [left("db_v1"), left("removed"), left("db_v1", service_of("gone"))]
)
def test_the_task_is_named_with_its_node(task):
    condition = condition_with(task)
    assert (condition.state, condition.reason) == (State.SYNCED, Reason.NODE_LOST)
    assert task.id in condition.message
    assert "worker-2" in condition.message
    assert (task.id in condition.services[0].message) == (task.service_id == API.id)


@pytest.mark.parametrize("task", [left("db_v2"), left("db_v1", state="shutdown")])
def test_a_task_that_is_current_or_has_stopped_is_not_named(task):
    condition = condition_with(task)
    assert (condition.reason, condition.message) == (Reason.UP_TO_DATE, "")


def test_another_warning_does_not_displace_it():
    desired = desired_of(secrets=[replace(wanted("db", "api"), max_age=60.0)])
    condition = condition_with(left("db_v1"), desired=desired)
    assert condition.reason == Reason.OVERDUE
    assert "worker-2" in condition.message


def test_the_message_counts_the_tasks_that_it_has_no_room_for():
    assert (
        "and 90 more" in condition_with(*(left("db_v1", number=n) for n in range(1, 101))).message
    )
