"""``rollout.on_finished_job``: when a job is updated, and what its hold advises."""

from __future__ import annotations

from dataclasses import replace

import pytest

from bridge.decide.forecast import foresee
from bridge.model.configuration.desired import Rollout, ServiceKind, ServiceRule
from bridge.model.cycle.actions import Annotate, RollService
from bridge.model.cycle.memory import Memory
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.service import Kind
from bridge.model.swarm.service_kinds import with_kinds
from bridge.model.swarm.spec import scaled_to_zero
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
    task_of,
    world_of,
)

GOOD = {"vault-bridge.good": "2026-11-02T00:00:00Z"}
SCALES = Rollout(scales_finished_jobs=True)
MIGRATE = service_of("migrate", "db_v1", runs_once=True, written=NOW - 900)
REPLICATED_JOB = replace(MIGRATE, runs_once=False, kind=Kind.JOB, replicated_job=True)
ON_FAILURE = replace(MIGRATE, runs_once=False, may_complete=True, completed=True)
RECORD = "vault-bridge.roll.id-migrate"


def scene(service=MIGRATE, rollout=SCALES, state="complete", ago=100.0, labels=None):
    task = task_of(service, "db_v1", state=state, seen=NOW - ago, written=NOW - ago)
    secrets = [secret_of(1, labels={**GOOD, **(labels or {})}), secret_of(2)]
    world = world_of(document(2), secrets, [service], [task])
    world = replace(world, swarm=with_kinds(world.swarm, rollout))
    return desired_of("migrate", rollout=rollout), world


def held(*args, **kwargs):
    """Return the service's condition, if it gets no update."""
    plan = plan_of(*scene(*args, **kwargs))
    assert not actions_of(plan, RollService)
    (condition,) = plan.conditions[0].services
    return condition


@pytest.mark.parametrize("service", [MIGRATE, REPLICATED_JOB, ON_FAILURE])
def test_a_finished_job_is_updated_and_scaled_to_0_in_one_write(service):
    (roll,) = actions_of(plan_of(*scene(service)), RollService)
    assert (roll.scales_to_zero, roll.job_index) == (True, service.index)
    assert [swap.to_name for swap in roll.swaps] == ["db_v2"]


def test_a_plan_shows_the_new_count():
    desired, world = scene()
    (change,) = foresee(desired, world, plan_of(desired, world), Memory(), NOW).changes
    assert "scale it to 0" in change.summary


@pytest.mark.parametrize(
    ("mode", "scaled"),
    [
        ({"Replicated": {"Replicas": 2}}, {"Replicated": {"Replicas": 0}}),
        (
            {"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 3}},
            {"ReplicatedJob": {"MaxConcurrent": 0, "TotalCompletions": 3}},
        ),
    ],
)
def test_only_the_count_changes(mode, scaled):
    assert scaled_to_zero({"Name": "a", "Mode": mode}) == {"Name": "a", "Mode": scaled}


@pytest.mark.parametrize("service", [MIGRATE, REPLICATED_JOB])
def test_a_job_at_0_is_updated_like_any_service_without_tasks(service):
    plan = plan_of(*scene(replace(service, desired_tasks=0), Rollout()))
    (roll,) = actions_of(plan, RollService)
    assert not roll.scales_to_zero


@pytest.mark.parametrize(
    ("state", "ago", "expected"),
    [
        ("running", 100, State.ROLLING),
        ("pending", 100, State.ROLLING),
        ("complete", 0.5, State.ROLLING),
        ("running", 700, State.HELD),
    ],
    ids=["running", "waiting", "further tasks may follow", "overdue"],
)
def test_a_running_job_is_never_cut_short(state, ago, expected):
    condition = held(state=state, ago=ago)
    assert (condition.state, condition.reason) == (expected, Reason.WOULD_RERUN)


def test_a_job_that_was_just_deployed_is_not_finished_by_its_earlier_run():
    assert held(replace(MIGRATE, written=NOW - 0.1)).state == State.ROLLING


def test_an_engine_whose_clock_is_ahead_delays_nothing():
    plan, _ = after(*scene(ago=-3600), 1, 4)
    assert actions_of(plan, RollService)


@pytest.mark.parametrize(
    ("service", "rollout", "advice"),
    [
        (MIGRATE, Rollout(), "on_finished_job: scale_to_zero"),
        (MIGRATE, replace(SCALES, services=(ServiceRule("mig*", None, False),)), "scale_to_zero"),
        (replace(MIGRATE, kind=Kind.JOB), SCALES, "on_finished_job"),
        (
            replace(MIGRATE, runs_once=False, always_restarts=True),
            replace(SCALES, services=(ServiceRule("migrate", ServiceKind.JOB),)),
            "kind: worker",
        ),
    ],
    ids=["default", "overridden", "global", "restarted for ever"],
)
def test_a_hold_names_the_key(service, rollout, advice):
    condition = held(service, rollout)
    assert (condition.state, condition.reason) == (State.HELD, Reason.WOULD_RERUN)
    assert advice in condition.message


def test_a_server_that_has_stopped_is_not_scaled_to_0():
    baked = RollRecord(before=(), index=1, at=timestamp(NOW - 600), done=timestamp(NOW - 500))
    assert held(ON_FAILURE, labels={RECORD: baked.write()}).state == State.DEGRADED


def test_an_on_failure_job_is_still_a_job_in_its_next_run():
    (note,) = (n for n in actions_of(plan_of(*scene(ON_FAILURE)), Annotate) if RECORD in n.put)
    closed = replace(RollRecord.read(note.put[RECORD]), done=timestamp(NOW - 200))
    deployed = replace(ON_FAILURE, completed=False)
    condition = held(deployed, state="running", labels={RECORD: closed.write()})
    assert condition.reason == Reason.WOULD_RERUN


def test_kind_job_protects_a_first_run_and_kind_server_replaces_the_guess():
    as_job = Rollout(services=(ServiceRule("migrate", ServiceKind.JOB),))
    running = replace(ON_FAILURE, completed=False)
    assert held(running, as_job, state="running").reason == Reason.WOULD_RERUN

    as_server = replace(SCALES, services=(ServiceRule("migrate", ServiceKind.SERVER),))
    for service in (ON_FAILURE, MIGRATE):
        (roll,) = actions_of(plan_of(*scene(service, as_server)), RollService)
        assert not roll.scales_to_zero
