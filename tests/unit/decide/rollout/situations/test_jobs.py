"""``rollout.on_finished_job``: when a job is updated, and what its hold advises."""

import json
from dataclasses import replace

import pytest

from bridge.decide.preview.forecast import forecast_changes
from bridge.decide.rollout.situations.jobs import scaled_to_zero_message
from bridge.model.configuration.desired import ServiceKind, ServiceRule
from bridge.model.cycle.actions import Annotate, RollService, backoff_key_of
from bridge.model.cycle.memory import Backoff, Memory
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.service import ServiceMode
from bridge.model.swarm.spec import spec_with_count
from bridge.model.text.times import timestamp
from bridge.report.next_step import next_step
from tests.support.builders import (
    NOW,
    actions_of,
    after,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    shown,
    task_of,
    world_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.rollout.job_scenes import GOOD, MIGRATE, RECORD, SCALES, at_zero, scene

REPLICATED_JOB = replace(MIGRATE, runs_once=False, kind=ServiceMode.JOB, replicated_job=True)
ON_FAILURE = replace(MIGRATE, runs_once=False, may_complete=True, completed=True)
SCHEDULED = replace(MIGRATE, stack="", was_ever_forced=True, started_by_cronjob=True)


def held(*args, **kwargs):
    """Return the service's condition, if it gets no update."""
    plan = plan_of(*scene(*args, **kwargs))
    assert not actions_of(plan, RollService)
    (condition,) = plan.conditions[0].services
    return condition


@pytest.mark.parametrize("service", [MIGRATE, REPLICATED_JOB, SCHEDULED])
def test_a_finished_job_is_updated_and_scaled_to_0_in_one_write(service):
    (roll,) = actions_of(plan_of(*scene(service)), RollService)
    assert (roll.count, roll.job_index) == (0, service.index)
    assert [swap.to_name for swap in roll.swaps] == ["db_v2"]


def test_a_plan_shows_the_new_count():
    desired, world = scene()
    (change,) = forecast_changes(desired, world, plan_of(desired, world), Memory(), NOW).changes
    assert "scale it to 0" in change.summary


@pytest.mark.parametrize(
    ("mode", "scaled"),
    [
        ({"Replicated": {"Replicas": 2}}, {"Replicated": {"Replicas": 0}}),
        (
            {"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 3}},
            {"ReplicatedJob": {"MaxConcurrent": 1, "TotalCompletions": 0}},
        ),
    ],
)
def test_only_the_count_changes(mode, scaled):
    assert spec_with_count({"Name": "a", "Mode": mode}, 0) == {"Name": "a", "Mode": scaled}


@pytest.mark.parametrize("service", [MIGRATE, REPLICATED_JOB])
def test_a_job_at_0_is_updated_like_any_service_without_tasks(service):
    plan = plan_of(*scene(replace(service, desired_tasks=0), serial_rollout()))
    (roll,) = actions_of(plan, RollService)
    assert roll.count is None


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
        (MIGRATE, serial_rollout(), "on_finished_job: scale_to_zero"),
        (MIGRATE, replace(SCALES, services=(ServiceRule("mig*", None, False),)), "scale_to_zero"),
        (replace(MIGRATE, kind=ServiceMode.JOB), SCALES, "on_finished_job"),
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
    assert advice in shown(plan_of(*scene(service, rollout)))


NOT_CERTAIN = {
    "on-failure": ON_FAILURE,
    "health check": replace(MIGRATE, looks_like_server=True),
    "no stack": replace(MIGRATE, stack=""),
    "forced": replace(MIGRATE, was_ever_forced=True),
    "forced replicated job": replace(REPLICATED_JOB, was_ever_forced=True, started_by_cronjob=True),
}


@pytest.mark.parametrize("case", NOT_CERTAIN)
def test_the_general_key_scales_only_a_certain_job_that_is_started_again(case):
    service = NOT_CERTAIN[case]
    assert held(service).state != State.SYNCED
    own_keys = replace(SCALES, services=(ServiceRule("migrate", ServiceKind.JOB, True),))
    (roll,) = actions_of(plan_of(*scene(service, own_keys)), RollService)
    assert roll.count == 0


def test_a_task_that_was_stopped_as_unhealthy_has_not_finished():
    error = "task: non-zero exit (143): dockerexec: unhealthy container"
    assert held(state="failed", error=error).state == State.DEGRADED


def test_neither_a_stored_guess_nor_its_own_key_makes_an_on_failure_service_a_job():
    # Releases up to 0.10.0 stored `job` and `up`.
    guess = {"at": timestamp(NOW - 600), "done": timestamp(NOW - 500), "job": True, "up": 90}
    labels = {RECORD: json.dumps(guess)}
    assert RollRecord.read(labels[RECORD]).done == guess["done"]
    own_key = serial_rollout(services=(ServiceRule("migrate", None, True),))
    assert held(ON_FAILURE, own_key, labels=labels).state != State.SYNCED
    running = scene(replace(ON_FAILURE, completed=False), own_key, "running", labels=labels)
    (roll,) = actions_of(plan_of(*running), RollService)
    assert roll.count is None


@pytest.mark.parametrize(
    ("service", "count"), [(MIGRATE, 1), (replace(REPLICATED_JOB, completions=7), 7)]
)
def test_a_job_at_0_is_named_with_the_command_that_runs_it(service, count):
    command = f"`docker service scale migrate={count} --detach`"
    condition = at_zero(service)
    assert (condition.state, command in next_step(condition)) == (State.SYNCED, True)


@pytest.mark.parametrize(
    ("fields", "state"),
    [
        ({}, State.DEGRADED),
        ({"scales_to_zero": True}, State.SYNCED),
    ],
    ids=["before the latest rotation", "its own key"],
)
def test_a_forced_start_that_has_run_nothing_is_reported(fields, state):
    condition = at_zero(MIGRATE, was_ever_forced=True, **fields)
    assert condition.state == state
    assert "no run has worked" not in condition.message


def scaled(service, count, newest=2, memory=None, **fields):
    """Return the plan for a job whose record says that the bridge has scaled it from ``count``."""
    at = timestamp(NOW - 50)
    record = RollRecord(before=(), index=9, at=at, done=at, untried=True, scaled_from=count)
    references = service_of("migrate", "db_v2").references
    job = replace(service, **{"references": references, "desired_tasks": 0, **fields})
    secrets = [secret_of(2, labels=GOOD | {RECORD: record.write()}), secret_of(3)][: newest - 1]
    world = world_of(document(newest), secrets, [job], [])
    return plan_of(desired_of("migrate"), world, memory or Memory())


@pytest.mark.parametrize("service", [MIGRATE, REPLICATED_JOB])
@pytest.mark.parametrize("newest", [2, 3])
def test_force_gives_a_job_its_count_back_before_any_other_update(service, newest):
    plan = scaled(service, 3, newest, last_write_forced=True)
    (roll,) = actions_of(plan, RollService)
    assert (roll.count, roll.swaps, roll.job_index) == (3, (), service.index)
    assert plan.conditions[0].state == State.ROLLING
    assert "scale it to 3" in roll.summary


@pytest.mark.parametrize(
    ("count", "fields"),
    [
        (3, {}),
        (0, {"last_write_forced": True}),
        (3, {"last_write_forced": True, "is_inconsistent": True}),
    ],
    ids=["not forced", "scaled by somebody else", "inconsistent read"],
)
def test_no_other_job_at_0_is_started(count, fields):
    assert not actions_of(scaled(MIGRATE, count, **fields), RollService)


def test_a_count_that_cannot_be_given_back_is_reported():
    (roll,) = actions_of(scaled(MIGRATE, 3, last_write_forced=True), RollService)
    backoff = Backoff(tries=1, until=NOW + 9, reason=Reason.SWARM_REFUSED, message="no")
    memory = Memory(backoffs={backoff_key_of(roll): backoff})
    plan = scaled(MIGRATE, 3, memory=memory, last_write_forced=True)
    assert (plan.chains, plan.conditions[0].state) == ((), State.DEGRADED)


@pytest.mark.parametrize(("index", "counts"), [(10, [0]), (9, [])])
def test_the_count_is_forgotten_once_the_job_has_one_again(index, counts):
    notes = actions_of(scaled(MIGRATE, 3, desired_tasks=1, index=index), Annotate)
    assert [RollRecord.read(n.put[RECORD]).scaled_from for n in notes if RECORD in n.put] == counts


def test_a_job_that_no_scale_would_run_gets_other_advice():
    assert "deploy the stack" in next_step(at_zero(REPLICATED_JOB, completions=1))


def test_a_job_that_still_runs_proves_no_version():
    job = replace(MIGRATE, references=service_of("migrate", "db_v2").references)
    world = world_of(document(2), [secret_of(2)], [job], [task_of(job, "db_v2")])
    plan, _ = after(desired_of("migrate"), world, *range(0, 100, 10))
    assert not plan.chains


def test_a_replicated_job_recovers_on_another_node():
    failed = task_of(
        REPLICATED_JOB, "db_v1", state="failed", slot=0, node="n1", state_at=NOW - 9000
    )
    worked = replace(failed, id="next", state="complete", node="n2", state_at=NOW - 5)
    world = world_of(document(1), [secret_of(1, labels=GOOD)], [REPLICATED_JOB], [failed, worked])
    assert plan_of(desired_of("migrate"), world).conditions[0].state == State.SYNCED


@pytest.mark.parametrize(("state", "expected"), [("failed", "Degraded"), ("complete", "Synced")])
def test_a_failed_run_is_reported_without_a_rollback_target(state, expected):
    task = task_of(MIGRATE, "db_v1", state=state, error="task: non-zero exit (1)")
    world = world_of(document(1), [secret_of(1)], [MIGRATE], [task])
    assert plan_of(desired_of("migrate"), world).conditions[0].state == expected


def test_kind_job_protects_a_first_run_and_kind_server_replaces_the_guess():
    as_job = serial_rollout(services=(ServiceRule("migrate", ServiceKind.JOB),))
    running = replace(ON_FAILURE, completed=False)
    assert held(running, as_job, state="running").reason == Reason.WOULD_RERUN

    as_server = replace(SCALES, services=(ServiceRule("migrate", ServiceKind.SERVER),))
    for service in (ON_FAILURE, MIGRATE):
        (roll,) = actions_of(plan_of(*scene(service, as_server)), RollService)
        assert roll.count is None


FIRST_RUN = replace(ON_FAILURE, completed=False, created=NOW - 100)


def is_rolled(service, *earlier_tasks, rollout=SCALES, state="running"):
    desired, world = scene(service, rollout, state=state, ago=20)
    tasks = (*earlier_tasks, *(replace(task, created=NOW - 20) for task in world.swarm.tasks))
    world = replace(world, swarm=replace(world.swarm, tasks=tasks))
    return bool(actions_of(plan_of(desired, world), RollService))


def ended(state, ago):
    times = {"created": NOW - ago - 5, "state_at": NOW - ago}
    return task_of(FIRST_RUN, "db_v1", number=9, state=state, desired_state="shutdown", **times)


def test_a_service_that_may_be_a_job_is_left_alone_in_its_first_run():
    plan = plan_of(*scene(FIRST_RUN, state="running"))
    assert not actions_of(plan, RollService)
    (hold,) = plan.holds
    assert (hold.reason, hold.waits, hold.until) == (Reason.WOULD_RERUN, True, NOW + 500)
    assert "`kind: server`" in shown(plan)


def test_the_timeout_or_a_sign_of_a_server_ends_the_first_run():
    assert is_rolled(replace(FIRST_RUN, created=NOW - 600))
    assert is_rolled(replace(FIRST_RUN, may_complete=False))
    for kind in (ServiceKind.SERVER, ServiceKind.WORKER):
        assert is_rolled(
            FIRST_RUN, rollout=serial_rollout(services=(ServiceRule("migrate", kind),))
        )


def test_an_attempt_after_a_failure_is_left_alone_but_a_service_that_is_down_is_not():
    assert not is_rolled(FIRST_RUN, ended("failed", 25))
    assert is_rolled(FIRST_RUN, ended("failed", 25), state="ready")


def test_a_deploy_begins_a_run_only_after_one_that_has_finished():
    old = replace(FIRST_RUN, created=NOW - 9000)
    assert not is_rolled(old, ended("complete", 8000))
    assert is_rolled(old, ended("shutdown", 21))


def test_a_first_run_does_not_wait_for_its_file():
    assert is_rolled(replace(FIRST_RUN, references=()))


def test_an_engine_whose_clock_is_ahead_prolongs_no_first_run():
    ahead = replace(FIRST_RUN, created=NOW + 3600)
    plan, _ = after(*scene(ahead, state="running"), 1, 602)
    assert actions_of(plan, RollService)


@pytest.mark.parametrize("replicas", [0, 1])
def test_a_job_gets_a_candidate_after_the_servers(replicas):
    desired, world = scene()
    api = service_of("api", "db_v1", desired_tasks=replicas)
    swarm = world.swarm
    tasks = (*swarm.tasks, *[task_of(api, "db_v1")] * replicas)
    world = replace(world, swarm=replace(swarm, services=(*swarm.services, api), tasks=tasks))
    desired = desired_of("migrate", "api", rollout=replace(SCALES, max_in_flight=2))
    rolled = {roll.service_name for roll in actions_of(plan_of(desired, world), RollService)}
    assert rolled == ({"api"} if replicas else {"api", "migrate"})


@pytest.mark.parametrize(("concurrent", "is_at_zero"), [(0, True), (1, False)])
def test_a_job_with_completions_is_at_zero_only_if_it_allows_no_task(concurrent, is_at_zero):
    job = replace(MIGRATE, completions=1, desired_tasks=concurrent)
    _, world = scene(job)
    assert bool(scaled_to_zero_message(job, world.swarm)) == is_at_zero


def test_a_failed_job_that_is_held_shows_both_its_error_and_its_hold():
    condition = held(MIGRATE, serial_rollout(), state="failed", error="task: non-zero exit (7)")
    assert (condition.state, condition.reason) == (State.DEGRADED, Reason.WOULD_RERUN)
    assert "code 7" in condition.message
    assert "on_finished_job" in condition.message
