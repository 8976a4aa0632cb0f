"""When a wait ends, and when the bridge decides again."""

from dataclasses import replace

import pytest

from bridge.decide.next_cycle.remember import next_memory
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.memory import Memory
from bridge.model.reasons import State
from bridge.model.stored.marks import QuarantineCause
from bridge.model.swarm.service import UpdateState
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import WAS_UP
from tests.support.builders import (
    NOW,
    actions_of,
    desired_of,
    document,
    plan_of,
    service_of,
    task_of,
    world_of,
)
from tests.support.one_service import OneService
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.rollout.candidate_scenes import (
    GOOD,
    MOVES,
    quarantine,
    rolled,
    sent,
    versions,
)

DESIRED = desired_of("api")


def test_settling_ends_at_the_announced_time():
    desired = desired_of("api", rollout=serial_rollout(settle=10, settle_max=15))
    world = world_of(document(2), versions("db", GOOD, {}), [service_of("api", "db_v1")])
    memory = next_memory(desired, Memory(), world, (), NOW)
    (hold,) = plan_of(desired, world, memory).holds
    assert sent(plan_of(desired, world, memory, hold.until)) == [["db_v2"]]


@pytest.mark.parametrize(("ago", "state"), [(5, State.ROLLING), (5000, State.DEGRADED)])
def test_a_task_that_scaling_adds_gets_its_time_long_after_the_last_update(ago, state):
    api = service_of("api", "db_v1", update_started=NOW - 9000)
    before = world_of(document(1), versions("db", GOOD), [api])
    memory = next_memory(DESIRED, Memory(), before, (), NOW - 8000)
    api = replace(api, desired_tasks=2, last_write_scaled=True, written=NOW - ago)
    tasks = [task_of(api, "db_v1"), task_of(api, "db_v1", number=2, state="starting")]
    world = world_of(document(1), versions("db", GOOD), [api], tasks)
    assert plan_of(DESIRED, world, memory).conditions[0].state == state


@pytest.mark.parametrize(("other_task", "is_down"), [("running", False), ("shutdown", True)])
def test_a_late_start_is_an_outage_only_if_no_task_runs(other_task, is_down):
    api = service_of("api", "db_v2", **MOVES | {"desired_tasks": 2})
    overdue = {WAS_UP + api.id: f"{timestamp(NOW - 70)} {timestamp(NOW - 10)}"}
    tasks = [
        task_of(api, "db_v1", state=other_task, desired_state=other_task),
        task_of(api, "db_v2", number=2, state="starting"),
    ]
    world = world_of(document(2), versions("db", GOOD, rolled("db_v1") | overdue), [api], tasks)
    plan = plan_of(DESIRED, world)
    assert bool(plan.rollouts["api"].down_after) == is_down
    assert bool(plan.conditions[0].services[0].hidden_failure) == is_down


def test_a_starting_task_is_no_outage_though_swarm_reports_completion():
    api = service_of("api", "db_v2", update=UpdateState.COMPLETED)
    tasks = [task_of(api, "db_v2", state="starting")]
    was_up = {WAS_UP + api.id: timestamp(NOW - 10)}
    world = world_of(document(2), versions("db", GOOD, rolled("db_v1") | was_up), [api], tasks)
    assert not plan_of(DESIRED, world).rollouts["api"].down_after


def test_a_due_try_looks_for_its_moment_every_second(monkeypatch):
    monkeypatch.setattr("bridge.model.swarm.health._is_between_attempts", lambda *_: False)
    shop = OneService()
    shop.swarm.rejected |= {"db1", "db2"}
    shop.vault.write("db", "db2")
    shop.seconds_pass(60)
    for _ in range(5):
        shop.seconds_pass(1)
        assert shop.plan.wake_at <= shop.clock() + 1


@pytest.mark.parametrize(("ago", "is_down"), [(5, True), (50, False)])
def test_a_running_update_is_an_outage_once_a_task_has_failed_in_it(ago, is_down):
    api = service_of("api", "db_v2", **MOVES)
    ended = {"desired_state": "shutdown", "state_at": NOW - ago, "written": NOW - ago}
    tasks = [task_of(api, "db_v2", state="failed", error="task: non-zero exit (1)", **ended)]
    was_up = {WAS_UP + api.id: timestamp(NOW - 10)}
    world = world_of(document(2), versions("db", GOOD, was_up), [api], tasks)
    assert bool(plan_of(DESIRED, world).rollouts["api"].down_after) == is_down


@pytest.mark.parametrize(("age", "is_down"), [(9000, False), (8, True)])
def test_a_failed_task_from_before_the_update_is_not_its_outage(age, is_down):
    api = service_of("api", "db_v2", **MOVES | {"desired_tasks": 2})
    ended = {"state": "complete", "desired_state": "shutdown", "state_at": NOW - 5}
    tasks = [task_of(api, "db_v1", created=NOW - age, **ended), task_of(api, "db_v2", number=2)]
    was_up = {WAS_UP + api.id: timestamp(NOW - 10)}
    world = world_of(document(2), versions("db", GOOD, rolled("db_v1") | was_up), [api], tasks)
    assert bool(plan_of(DESIRED, world).rollouts["api"].down_after) == is_down


def test_no_task_is_late_once_the_service_is_scaled_to_0():
    api = service_of("api", "db_v2", desired_tasks=0)
    overdue = {WAS_UP + api.id: f"{timestamp(NOW - 70)} {timestamp(NOW - 10)}"}
    world = world_of(document(2), versions("db", GOOD, GOOD | overdue), [api])
    (service,) = plan_of(DESIRED, world).conditions[0].services
    assert (service.state, bool(service.hidden_failure)) == (State.SYNCED, False)


def test_a_rollback_carries_on_when_the_service_was_last_up():
    api = service_of("api", "db_v2")
    was_up = {WAS_UP + api.id: timestamp(NOW - 70)}
    failed = rolled("db_v1") | quarantine(QuarantineCause.FAILURE) | was_up
    plan = plan_of(DESIRED, world_of(document(2), versions("db", GOOD, failed), [api], []))
    (note,) = (each for each in actions_of(plan, Annotate) if each.docker_name == "db_v1")
    assert was_up.items() <= note.put.items()
