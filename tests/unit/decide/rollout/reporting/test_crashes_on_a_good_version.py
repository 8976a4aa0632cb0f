"""Services whose tasks fail again and again on a good version."""

import json

import pytest

from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason, State
from bridge.model.swarm.service import Task
from bridge.model.text.times import timestamp
from tests.support.builders import (
    NOW,
    actions_of,
    after,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    world_of,
)
from tests.unit.decide.rollout.crash_scenes import API, GOOD, RUNNING, ended


def test_crash_loop_is_reported_even_while_the_tasks_run() -> None:
    """A loop is two failures in one slot. It expires ten minutes after the last but one."""
    tasks = [*RUNNING, ended(3, ago=90), ended(4, ago=30)]
    world = world_of(document(2), [secret_of(1), secret_of(2, labels=GOOD)], [API], tasks)
    plan, _ = after(desired_of("api"), world, 0, 9)
    (condition,) = plan.conditions
    assert (condition.state, condition.reason) == (State.DEGRADED, Reason.SERVICE_UNHEALTHY)
    assert condition.message == "api: its tasks fail again and again, and a task reported: exit 4"
    assert plan.wake_at == NOW + 30
    assert not plan.chains
    steady = plan_of(desired_of("api"), world, now=NOW + 30)
    assert f"count as failing until {timestamp(NOW + 510)}" in steady.conditions[0].message
    assert steady.wake_at == NOW + 510
    later = plan_of(desired_of("api"), world, now=NOW + 510)
    assert later.conditions[0].reason == Reason.UP_TO_DATE


@pytest.mark.parametrize(
    "tasks",
    [
        [ended(3, ago=30)],
        [ended(3, ago=30), ended(4, ago=31, slot=2)],
        [ended(3, ago=30), ended(4, ago=601)],
        [ended(3, ago=30), ended(4, ago=60, version="db_v1")],
        [ended(3, ago=30, slot=0, node="a"), ended(4, ago=60, slot=0, node="b")],
    ],
    ids=["once", "each replica once", "long ago", "with another version", "on two nodes"],
)
def test_failures_that_are_no_crash_loop_leave_the_service_synced(tasks: list[Task]) -> None:
    world = world_of(
        document(2), [secret_of(1), secret_of(2, labels=GOOD)], [API], [*RUNNING, *tasks]
    )
    assert plan_of(desired_of("api"), world).conditions[0].state == State.SYNCED


def test_failures_before_the_latest_update_do_not_count() -> None:
    """Somebody repaired the image."""
    service = service_of("api", "db_v2", desired_tasks=2, update_started=NOW - 10)
    tasks = [*RUNNING, ended(3, ago=90), ended(4, ago=30)]
    world = world_of(document(2), [secret_of(2, labels=GOOD)], [service], tasks)
    assert plan_of(desired_of("api"), world).conditions[0].state == State.SYNCED


def test_crash_loop_does_not_excuse_the_next_version() -> None:
    """A database was down for a while. An excused bad version would reach all other services."""
    tasks = [*RUNNING, ended(3, ago=500), ended(4, ago=490)]
    secrets = [secret_of(2, labels=GOOD), secret_of(3)]
    plan = plan_of(desired_of("api"), world_of(document(3), secrets, [API], tasks))
    (record,) = [n.put for n in actions_of(plan, Annotate) if n.docker_name == "db_v3"]
    assert not json.loads(record["vault-bridge.roll.id-api"]).get("ill")


def test_service_scaled_to_0_has_no_crash_loop() -> None:
    idle = service_of("api", "db_v2", desired_tasks=0, update_started=NOW - 3600)
    tasks = [ended(3, ago=90), ended(4, ago=30)]
    world = world_of(document(2), [secret_of(2, labels=GOOD)], [idle], tasks)
    assert plan_of(desired_of("api"), world).conditions[0].state == State.SYNCED
