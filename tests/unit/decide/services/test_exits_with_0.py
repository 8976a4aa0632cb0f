"""Exit code 0 is weak evidence: timers, workers with varying runs, and a configured ``kind``."""

from dataclasses import replace

import pytest

from bridge.decide.context import Context
from bridge.decide.services.trials import times_on_aliased_versions
from bridge.decide.services.workers import longest_run_seconds, usual_run_seconds, worker_exits_of
from bridge.model.configuration.desired import ServiceKind
from bridge.model.cycle.actions import Annotate, WakeUpdater
from bridge.model.cycle.memory import Memory, TimeOnAliasedVersion
from bridge.model.reasons import Reason, State
from bridge.model.swarm.finished_tasks import with_finish_times_corrected
from bridge.model.swarm.service import UpdateState
from tests.support.builders import (
    NOW,
    actions_of,
    after,
    plan_of,
    reference,
    task_of,
    without_gap_marks,
)
from tests.unit.decide.services.worker_scenes import (
    API,
    BAKED,
    DESIRED,
    OPEN,
    condition,
    slot,
    world,
)

TIMER = replace(API, restart_delay=3600.0, always_restarts=True)
WORKER = replace(API, configured_kind=ServiceKind.WORKER)
SERVER = replace(API, configured_kind=ServiceKind.SERVER)


def rolling(tasks, run, service=API, **record):
    """Return the world of an open rollout, whose former version's shortest run was ``run``."""
    return world(tasks, replace(OPEN, run=run, **record), service)


def ran_once(seconds=2.0, ago=100.0):
    """Return the slot of a timer that waits for its second run."""
    at = NOW - ago
    done = {"state": "complete", "desired_state": "shutdown", "state_at": at, "written": at}
    return [
        task_of(API, "db_v2", number=1, slot=1, created=at - seconds, **done),
        task_of(API, "db_v2", number=2, slot=1, created=at, state="ready", desired_state="ready"),
    ]


def measured(service, tasks, record=None, measure=True):
    context = Context(DESIRED, world(tasks, record, service), Memory(), NOW)
    return usual_run_seconds(context.swarm.services[0], context, measure=measure)


@pytest.mark.parametrize(
    ("usual", "runs", "fails"),
    [(40, (8, 8), False), (40, (3, 3), True), (2, (0.1, 0.1), False), (600, (60, 60), True)],
)
def test_only_far_shorter_runs_fail_a_rollout(usual, runs, fails):
    result = condition(rolling(slot(*runs), usual))
    assert (result.reason == Reason.ROLL_FAILED) == fails
    assert ("`kind: worker`" in result.message) or not fails


def test_a_timer_that_has_run_once_is_healthy_during_its_delay():
    assert measured(TIMER, ran_once()) == 2.0
    assert condition(world(ran_once(), None, TIMER)).state == State.SYNCED
    assert condition(world(ran_once(ago=3700), None, TIMER)).state == State.DEGRADED


@pytest.mark.parametrize("error", ["No such image: timer", "No such container: 1f"])
def test_the_delay_after_a_task_that_did_not_exit_is_no_part_of_the_next_run(error):
    at = NOW - 100 - 3602
    state = "rejected" if "image" in error else "failed"
    ended = {
        "state": state,
        "desired_state": "shutdown",
        "error": error,
        "state_at": at,
        "written": at,
    }
    before = task_of(API, "db_v2", number=0, slot=1, created=at - 1, **ended)
    assert measured(TIMER, [before, *ran_once(seconds=3602)]) == 2.0


def test_a_first_rollout_that_replaces_a_dead_credential_makes_no_worker_a_server():
    crashed = slot(1, 1, state="failed")
    assert measured(TIMER, ran_once(), measure=False) == 2.0
    assert measured(API, slot(25, 25), measure=False) == 25.0
    assert measured(API, slot(25), measure=False) == 0.0
    assert measured(TIMER, crashed, measure=False) == 0.0
    assert measured(API, crashed, measure=False) == 0.0


def test_exits_on_a_failing_version_make_no_server_a_worker():
    context = Context(DESIRED, rolling(slot(25, 25), 0.0), Memory(), NOW)
    assert usual_run_seconds(context.swarm.services[0], context, measure=False) == 0.0


def test_a_timer_bakes_on_one_run_that_nobody_saw():
    assert condition(rolling(ran_once(), 2.0, TIMER)).reason == Reason.BAKING


def with_a_failed_update(ago, **spec):
    """Return the slot of a timer that ran until 100 s ago, and a crashed task of another spec."""
    at = NOW - ago
    crash = {"state": "failed", "desired_state": "shutdown", "state_at": at, "written": at}
    failed = task_of(API, "db_v2", number=3, slot=1, created=at - 1, **crash)
    exited, waiting = ran_once(seconds=60)
    return [exited, replace(failed, **spec), replace(waiting, created=max(waiting.created, at))]


OTHER_SPECS = [{"secret_ids": frozenset({"id-db_v3"})}, {"release": "another image"}]


@pytest.mark.parametrize("spec", OTHER_SPECS)
def test_a_run_that_outlives_a_failed_update_is_regular_and_counts_in_full(spec):
    tasks = with_finish_times_corrected(with_a_failed_update(130, **spec))
    assert condition(world(tasks, None, TIMER)).state == State.SYNCED
    assert measured(TIMER, tasks) == 60.0


@pytest.mark.parametrize("spec", [*OTHER_SPECS, {}])
@pytest.mark.parametrize("misdated", [{}, {"state_at": NOW}, {"written": NOW}])
def test_a_run_before_a_failed_update_shows_nothing_about_the_time_after_it(spec, misdated):
    """A node's clock may be ahead, and a node that reconnects writes its ended tasks again."""
    exited, *later = with_a_failed_update(50, **spec)
    tasks = with_finish_times_corrected([replace(exited, **misdated), *later])
    context = Context(DESIRED, world(tasks, None, TIMER), Memory(), NOW)
    runs = worker_exits_of(context.swarm.services[0], context)
    assert exited.id in runs.exited
    assert exited.id not in runs.regular | runs.resting


def test_a_server_with_a_long_restart_delay_is_no_timer():
    server = replace(TIMER, looks_like_server=True)
    assert measured(server, ran_once()) == 0.0
    result = condition(world(ran_once(), None, server))
    assert result.state == State.DEGRADED
    assert "`kind: worker`" in result.message


def test_a_worker_that_was_never_rolled_is_known_by_two_runs():
    assert condition(world(slot(25, 25), None)).state == State.SYNCED
    assert condition(world(slot(25), None)).state == State.DEGRADED


def test_a_run_that_an_outage_has_lengthened_is_not_the_usual_one():
    short = replace(BAKED, run=2.0)
    assert measured(TIMER, ran_once(80), short) == 2.0
    assert measured(API, slot(80, 80), short) == 2.0
    assert measured(API, slot(80, 80, 80), short) == 80.0


@pytest.mark.parametrize(("runs", "fails"), [((1,), False), ((1, 1), True)])
def test_one_short_run_for_which_swarm_pauses_the_update_is_no_verdict(runs, fails):
    message = "update paused due to failure or early termination of task t1"
    paused = replace(API, update=UpdateState.PAUSED, update_message=message)
    tasks = [replace(task, id=f"t{number}") for number, task in enumerate(slot(*runs))]
    plan = plan_of(DESIRED, rolling(tasks, 40.0, paused))
    assert (plan.conditions[0].reason == Reason.ROLL_FAILED) == fails
    assert bool(actions_of(plan, WakeUpdater)) != fails


def test_a_long_run_does_not_make_a_worker_a_server():
    assert measured(API, slot(8, 8, 8, last="running", ago=60)) == 8.0
    assert measured(API, slot(8, 8, 8, last="running", ago=6000)) == 0.0


def test_kind_worker_needs_no_run_on_the_former_version():
    assert condition(rolling(slot(8), 0.0)).reason == Reason.ROLLING
    assert condition(rolling(slot(8), 0.0, WORKER)).reason == Reason.BAKING


def test_kind_worker_still_fails_if_it_exits_at_once_after_a_long_run():
    usual = measured(WORKER, slot(last="running", ago=6000))
    assert condition(rolling(slot(1, 1), usual, WORKER)).reason == Reason.ROLL_FAILED
    assert condition(rolling(slot(8, 8), usual, WORKER)).reason == Reason.BAKING


def test_kind_server_makes_no_exit_regular():
    assert measured(SERVER, slot(25, 25), BAKED) == 0.0
    assert condition(world(slot(25), BAKED, SERVER)).state == State.DEGRADED


def test_a_timer_rests_before_swarm_has_created_its_next_task():
    exited = replace(ran_once(ago=0.1)[0], desired_state="running")
    assert condition(world([exited], None, TIMER)).state == State.SYNCED


@pytest.mark.parametrize(("previous", "is_resumed"), [("id-db_v1", True), ("id-db_v2", False)])
def test_a_deploy_that_a_timers_exit_has_paused_is_resumed_if_it_holds_a_former_version(
    previous, is_resumed
):
    exited, waiting = ran_once()
    message = "update paused due to failure or early termination of task t1"
    paused = replace(
        TIMER, update=UpdateState.PAUSED, update_message=message, previous=frozenset({previous})
    )
    plan = plan_of(DESIRED, world([replace(exited, id="t1"), waiting], None, paused))
    assert bool(actions_of(plan, WakeUpdater)) == is_resumed


def after_minutes(minutes, tasks, service, **record):
    """Return the reason once the bridge has watched an open rollout for some minutes."""
    result = rolling(tasks, 60.0, service, **record)
    plan, _ = after(DESIRED, result, *range(0, round(minutes * 60) + 1, 10))
    return plan.conditions[0].reason


@pytest.mark.parametrize(
    ("service", "longest", "minutes", "is_proved"),
    [
        (TIMER, 60, 1.5, False),
        (TIMER, 60, 2.5, True),
        (TIMER, 3600, 20, False),
        (WORKER, 60, 1.5, False),
        (WORKER, 3600, 1, True),
        (replace(TIMER, configured_kind=ServiceKind.WORKER), 0, 9, False),
        (replace(TIMER, configured_kind=ServiceKind.WORKER), 0, 11, True),
    ],
)
def test_a_run_that_has_not_ended_proves_only_by_outlasting(service, longest, minutes, is_proved):
    reason = after_minutes(minutes, slot(last="running"), service, longest_run=longest)
    assert reason == (Reason.CONVERGED if is_proved else Reason.BAKING)


def test_one_short_run_of_a_timer_is_a_success():
    assert after_minutes(1, ran_once(4), TIMER, longest_run=60) == Reason.CONVERGED


def test_a_task_that_waits_for_its_delay_neither_fails_nor_proves_a_version():
    exited, waiting = ran_once()
    tasks = [replace(exited, secret_ids=frozenset({"id-db_v1"})), waiting]
    assert after_minutes(20, tasks, TIMER, longest_run=2) == Reason.BAKING


@pytest.mark.parametrize(("state", "is_blamed"), [("complete", False), ("failed", True)])
def test_swarms_rollback_blames_a_version_only_for_a_failed_task(state, is_blamed):
    rolled_back = replace(
        WORKER,
        references=(reference("db_v1"),),
        previous=None,
        update=UpdateState.ROLLBACK_COMPLETED,
        update_started=NOW - 50,
        update_message="update rolled back due to failure or early termination of task t1",
    )
    task = replace(ran_once(1)[0], id="t1", state=state)
    notes = actions_of(
        without_gap_marks(plan_of(DESIRED, rolling([task], 45.0, rolled_back))), Annotate
    )
    reasons = {note.reason for note in notes}
    assert reasons == {Reason.ROLL_FAILED if is_blamed else Reason.CANNOT_START}


def test_two_short_runs_of_a_timer_fail_a_rollout():
    assert condition(rolling(slot(1, 1), 3600.0, replace(API, restart_delay=10.0))).reason == (
        Reason.ROLL_FAILED
    )


def test_the_wait_for_its_delay_is_no_part_of_a_run():
    began_late = [replace(task, state_at=NOW + 590) for task in slot(last="running")]
    assert after_minutes(10, began_late, TIMER, longest_run=60) == Reason.BAKING


def test_a_first_run_that_outlasts_the_delay_counts_in_full():
    swarm = world(ran_once(70), None, replace(TIMER, restart_delay=60.0)).swarm
    assert longest_run_seconds(swarm.services[0], swarm) == 70


@pytest.mark.parametrize(("tasks", "seconds"), [(ran_once(), 1), (ran_once()[1:], 0)])
def test_a_timers_delay_counts_towards_a_trial_only_after_a_run(tasks, seconds):
    key = (API.id, "id-db_v2")
    memory = Memory(trials={key: TimeOnAliasedVersion(read_at=NOW - 1)})
    context = Context(DESIRED, rolling(tasks, 2.0, TIMER), memory, NOW)
    assert times_on_aliased_versions(context)[key].current == seconds
