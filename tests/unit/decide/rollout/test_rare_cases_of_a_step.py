"""The rarer cases of the admission, status and rollback rules, one for each branch."""

from dataclasses import replace

import pytest

from bridge.decide.context import Context
from bridge.decide.rollout.step import plan_rollouts
from bridge.decide.services.files import service_files_of
from bridge.decide.versions.target import find_target
from bridge.model.configuration.desired import FileFields
from bridge.model.configuration.window import Window
from bridge.model.cycle.actions import Annotate, WakeUpdater
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.rollout import Phase
from bridge.model.reasons import Reason
from bridge.model.stored.leased import lease_labels
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord
from bridge.model.stored.requests import OperatorRequest, Pause, RequestCommand
from bridge.model.swarm.service import UpdateState
from bridge.model.swarm.view import UnparsedObject
from bridge.model.versions.labels import OPERATOR_REQUEST, ROLL
from tests.support.builders import (
    NOW,
    PATH,
    actions_of,
    after,
    desired_of,
    document,
    plan_of,
    reference,
    secret_of,
    service_of,
    task_of,
    wanted,
    without_gap_marks,
    world_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.credentials.pipeline_scenes import HELD
from tests.unit.decide.rollout.candidate_scenes import GOOD, KEY, quarantine, sent, versions
from tests.unit.decide.services.unstarted_scenes import NO_IMAGE, NO_NODE, blocks, mark, opened

DESIRED = desired_of("api")
EXPIRING = {"id-db_v1": "db_v1 expires"}
UNCONFIRMED = Hold(secret="db", reason=Reason.VAULT_UNREACHABLE, message="no answer")


def world_with(*labels, on="db_v1", tasks=None, **service):
    """Return a world with a version of ``db`` for each set of labels, and the service ``api``."""
    api = service_of("api", on, **service)
    return world_of(document(len(labels)), versions("db", *labels), [api], tasks)


def decide_with(world, desired=DESIRED, memory=Memory(), **target_fields):
    """Run the rollout step on a target with other fields, as a leased secret would have them."""
    target = find_target(desired.secrets[0], desired.instance, world, memory, NOW)
    context = Context(desired, world, memory, NOW)
    return plan_rollouts([replace(target, **target_fields)], frozenset(), context).decision


def reasons(holds):
    return [hold.reason for hold in holds]


# --- admission ------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "target_fields",
    [{"unread": True, "hold": UNCONFIRMED}, {"unproven": {"id-db_v2": UNCONFIRMED}}],
    ids=["unreadable version", "unconfirmed lease"],
)
def test_hold_of_the_target_is_reported_for_the_service(target_fields):
    decision = decide_with(world_with(GOOD, {}), **target_fields)
    assert (decision.chains, decision.holds) == ((), (replace(UNCONFIRMED, service="api"),))


def test_pause_does_not_hold_the_rollback_of_a_blocked_rollout():
    world = world_with(GOOD, opened("db_v1") | mark(), on="db_v2")
    paused = replace(world, swarm=replace(world.swarm, pauses={"db": Pause("t", "")}))
    assert sent(plan_of(DESIRED, paused)) == [["db_v1"]]


def test_lost_state_holds_an_operator_s_rollback():
    world = world_with(GOOD, quarantine(QuarantineCause.OPERATOR), on="db_v2")
    plan = plan_of(DESIRED, replace(world, swarm=replace(world.swarm, has_state=False)))
    assert sent(plan) == []
    assert Reason.STATE_LOST in reasons(plan.holds)


@pytest.mark.parametrize(("age", "forced"), [(1, False), (9999, True)])
def test_expiring_credential_interrupts_only_an_overdue_update(age, forced):
    world = world_with(GOOD, {}, update=UpdateState.UPDATING)
    (api,) = world.swarm.services
    memory = Memory(met={(api.id, api.update_started): NOW - age})
    decision = decide_with(world, memory=memory, urgent=EXPIRING)
    assert reasons(decision.notices) == ([Reason.FORCED_BY_EXPIRY] if forced else [])
    assert reasons(decision.holds) == ([] if forced else [Reason.SERVICE_BUSY])


def test_rollout_outside_the_windows_is_announced():
    night = Window.read("22:00-04:00")
    desired = desired_of("api", rollout=serial_rollout(windows=(night,)))
    decision = decide_with(world_with(GOOD, {}), desired, urgent=EXPIRING)
    assert (reasons(decision.notices), decision.holds) == ([Reason.FORCED_BY_EXPIRY], ())


def test_suspect_of_a_service_without_any_secret_holds_nobody():
    services = [service_of("api"), service_of("web", "db_v1")]
    world = world_of(
        document(2), versions("db", GOOD, quarantine(QuarantineCause.SUSPECT)), services
    )
    assert sent(plan_of(desired_of("web"), world)) == [["db_v2"]]


def test_retry_that_was_recorded_is_sent_without_another_backoff():
    assert sent(plan_of(DESIRED, world_with(GOOD, mark(again=True)))) == [["db_v2"]]


@pytest.mark.parametrize(
    ("back", "running", "is_sent"),
    [
        (False, ["db_v1"], True),
        (True, ["db_v1"], False),
        (True, [], False),
        (True, ["db_v3"], True),
    ],
)
def test_newer_version_does_not_queue_behind_a_task_without_a_node(back, running, is_sent):
    api = service_of("api")
    tasks = [task_of(api, "db_v2", number=2, state="pending", error=NO_NODE)]
    tasks += [task_of(api, name) for name in running]
    blocked = mark(reason=Reason.CANNOT_BE_SCHEDULED, is_rollback=back)
    plan = plan_of(DESIRED, world_with(GOOD, blocked, {}, on="db_v2", tasks=tasks))
    assert sent(plan) == ([["db_v3"]] if is_sent else [])


def test_newer_version_does_not_queue_while_the_only_placed_task_is_starting():
    api = service_of("api")
    tasks = [
        task_of(api, "db_v2", state="starting"),
        task_of(api, "db_v2", number=2, state="pending", error=NO_NODE),
    ]
    blocked = mark(reason=Reason.CANNOT_BE_SCHEDULED)
    plan = plan_of(DESIRED, world_with(GOOD, blocked, {}, on="db_v2", tasks=tasks, desired_tasks=2))
    assert (sent(plan), reasons(plan.holds)) == ([], [Reason.CANNOT_BE_SCHEDULED])


def test_removed_alias_is_replaced_by_its_version_beside_an_unhealthy_service():
    alias = replace(reference("db_v1"), docker_id="id-removed", secret_name="db_alias")
    services = [service_of("api"), service_of("web", references=(alias,))]
    world = world_of(document(1), versions("db", quarantine(QuarantineCause.SERVICE)), services)
    assert sent(plan_of(desired_of("web"), world)) == [["db_v1"]]


def test_removed_alias_of_an_existing_version_is_named_while_its_repair_is_held():
    alias = replace(reference("db_v1"), docker_id="id-removed", secret_name="db_alias")
    damped = Memory(rolls={("id-api", "id-db_v1"): (NOW - 6, NOW - 5)})
    plan = plan_of(DESIRED, world_with(GOOD, references=(alias,)), damped)
    assert "the removed Docker secret db_alias" in plan.conditions[0].message


def test_destroyed_version_is_reported_as_such_even_if_it_has_failed_elsewhere():
    services = [service_of("api", "db_v1"), service_of("web", "db_v1")]
    secrets = versions("db", GOOD, quarantine(QuarantineCause.FAILURE))
    world = world_of(document(2, destroyed=True), secrets, services)
    holds = plan_of(desired_of("api", "web"), world).holds
    assert reasons(hold for hold in holds if hold.service == "web") == [Reason.VERSION_DESTROYED]


@pytest.mark.parametrize(("age", "is_sent"), [(5.0, False), (61.0, True)])
def test_update_waits_a_minute_for_a_new_credential_that_could_share_it(age, is_sent):
    desired = desired_of(secrets=[wanted("db", "api"), wanted("key", "api", path=KEY)])
    secrets = [secret_of(1), secret_of(2, age=age), *versions("key", GOOD, {})]
    api = service_of("api", "db_v1", "key_v1")
    world = world_of({PATH: document(2), KEY: document(2)}, secrets, [api])
    db, key = (find_target(s, desired.instance, world, Memory(), NOW) for s in desired.secrets)
    db = replace(db, unproven={"id-db_v2": replace(UNCONFIRMED, waits=True)})
    services = plan_rollouts([db, key], frozenset(), Context(desired, world, Memory(), NOW))
    assert bool(services.decision.chains) == is_sent


def test_rollback_does_not_settle():
    desired = desired_of("api", rollout=serial_rollout(settle=10, settle_max=15))
    world = world_with(GOOD, quarantine(QuarantineCause.FAILURE), on="db_v2")
    assert sent(after(desired, world, 0, 1)[0]) == [["db_v1"]]


def test_own_service_waits_for_no_wave_if_nobody_else_has_the_secret():
    api = service_of("api", "db_v1")
    tasks = [task_of(api, "db_v1", container="c1")]
    world = world_of(document(2), versions("db", GOOD, {}), [api], tasks, container="c1")
    desired = desired_of("api", rollout=serial_rollout(waves=(("canary",),)))
    assert sent(plan_of(desired, world)) == [["db_v2"]]


# --- files ----------------------------------------------------------------------------------------


def test_new_file_is_held_if_another_secret_s_new_file_takes_its_target():
    file = FileFields("pw")
    secrets = [wanted("db", "api", file=file), wanted("key", "api", path=KEY, file=file)]
    stored = versions("db", {}) + versions("key", {})
    world = world_of({PATH: document(1), KEY: document(1)}, stored, [service_of("api")])
    plan = plan_of(desired_of(secrets=secrets), world)
    assert sent(plan) == [["db_v1"]]
    assert [(hold.secret, hold.reason) for hold in plan.holds] == [("key", Reason.TARGET_TAKEN)]


def test_misspelled_file_gets_a_suggestion():
    swarm = world_with(GOOD).swarm
    entries = (FileFields(file="pasword"),)
    hold = service_files_of(
        swarm.services[0], "db", entries, set(), swarm, named=("user", "password")
    ).hold
    assert hold.reason == Reason.FIELD_MISSING
    assert hold.message.endswith("did you mean password?")


# --- status ---------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("completed", "unhealthy", "phase"),
    [
        (False, True, Phase.PROGRESSING),
        (True, True, Phase.FAILED),
        (True, False, Phase.PROGRESSING),
    ],
    ids=["server", "repaired job or dead server", "first exit"],
)
def test_exit_code_0_finishes_no_rollout(completed, unhealthy, phase):
    task = task_of(service_of("api"), "db_v2", state="complete", desired_state="shutdown")
    labels = GOOD | opened("db_v1", unhealthy=unhealthy)
    plan = plan_of(DESIRED, world_with(GOOD, labels, on="db_v2", tasks=[task], completed=completed))
    assert plan.rollouts["api"].phase == phase
    assert not any(note.put for note in actions_of(without_gap_marks(plan), Annotate))


@pytest.mark.parametrize("scaled_up", [False, True])
def test_first_task_after_scaling_up_may_die(scaled_up):
    task, labels = task_of(service_of("api"), "db_v2"), opened("db_v1", untried=scaled_up)
    _, memory = after(DESIRED, world_with(GOOD, labels, on="db_v2", tasks=[task]), 0)
    dead = replace(task, state="failed", desired_state="shutdown", error="exit 3")
    plan = plan_of(DESIRED, world_with(GOOD, labels, on="db_v2", tasks=[dead]), memory, NOW + 1)
    assert plan.rollouts["api"].phase == (Phase.PROGRESSING if scaled_up else Phase.FAILED)


# --- blocks ---------------------------------------------------------------------------------------


def test_block_with_another_cause_keeps_its_count_of_tries():
    refused = task_of(service_of("api"), "db_v2", state="rejected", error=NO_IMAGE)
    labels = opened("db_v1") | mark(reason=Reason.CANNOT_BE_SCHEDULED, is_rollback=False, tries=3)
    world = world_with(GOOD, labels, on="db_v2", tasks=[refused], update=UpdateState.PAUSED)
    block = blocks(plan_of(DESIRED, world))["db_v2"]
    assert (block.reason, block.tries) == (Reason.IMAGE_MISSING, 3)


def test_block_of_a_version_from_a_former_path_is_dropped():
    secrets = [secret_of(1, labels=GOOD), secret_of(2, path=KEY, labels=mark())]
    plan = plan_of(DESIRED, world_of(document(1), secrets, [service_of("api", "db_v1")]))
    assert set(mark()) in [note.drop for note in actions_of(plan, Annotate)]


def test_blocked_rollback_goes_to_no_older_version():
    world = world_with(GOOD, GOOD | opened(is_rollback=True) | mark(), on="db_v2")
    assert sent(plan_of(DESIRED, world)) == []


def test_blocked_version_that_swarm_rolled_back_gets_no_verdict():
    world = world_with(GOOD, opened("db_v1") | mark(), update=UpdateState.ROLLBACK_COMPLETED)
    plan = plan_of(DESIRED, world)
    assert Reason.ROLL_FAILED not in reasons(actions_of(plan, Annotate))
    assert reasons(plan.holds) == [Reason.IMAGE_MISSING]


@pytest.mark.parametrize(
    "unread", [(), (UnparsedObject("service", "id-strange", "strange", error="KeyError"),)]
)
def test_command_is_done_only_if_every_service_could_be_read(unread):
    world = world_with(
        GOOD | {OPERATOR_REQUEST: OperatorRequest(do=RequestCommand.RETRY, at="t").write()}
    )
    plan = plan_of(DESIRED, replace(world, swarm=replace(world.swarm, unread=unread)))
    assert any(OPERATOR_REQUEST in note.drop for note in actions_of(plan, Annotate)) == (not unread)


def test_a_blocked_repair_does_not_take_away_a_file_that_the_service_has_had():
    plan = plan_of(DESIRED, world_with(GOOD | opened(done="t"), opened() | mark(), on="db_v2"))
    assert sent(plan) == [["db_v1"]]


def test_a_block_is_written_once():
    api = service_of("api", "db_v2")
    rejected = task_of(api, "db_v2", state="rejected", desired_state="shutdown", error=NO_IMAGE)
    labels = GOOD | opened("db_v1") | mark(5)  # db_v1 is gone, so there is no way back
    world = world_of(document(2), [secret_of(2, labels=labels)], [api], [rejected])
    plan, _ = after(DESIRED, world, *range(0, 100, 5))
    assert plan.rollouts["api"].phase == Phase.BLOCKED
    assert not blocks(plan)


def test_an_update_keeps_its_place_while_its_rollback_is_due_for_another_service():
    labels = opened("db_v1") | quarantine(QuarantineCause.FAILURE, everywhere=True)
    world = world_with(GOOD, labels, on="db_v2", update=UpdateState.UPDATING)
    assert plan_of(DESIRED, world).rollouts["api"].in_flight


@pytest.mark.parametrize("from_pipeline", [True, False])
def test_an_expiring_credential_waits_for_no_pipeline_to_replace_a_dead_one(from_pipeline):
    key = wanted("key", "api", path=KEY)
    desired = desired_of(secrets=[wanted("db", "api"), key])
    api = service_of(
        "api",
        "db_v1",
        "key_v1",
        index=14,
        update=UpdateState.ROLLBACK_COMPLETED,
        update_started=NOW - 9,
    )
    secrets = [*versions("db", GOOD, opened("db_v1")), *versions("key", GOOD)]
    world = world_of({PATH: document(2), KEY: document(1)}, secrets, [api])
    db, dead = (find_target(each, "default", world, Memory(), NOW) for each in desired.secrets)
    if from_pipeline:
        key = replace(key, content=replace(key.content, lease=HELD.lease))
    targets = [
        replace(db, urgent=EXPIRING),
        replace(dead, secret=key, retired_ids=frozenset({"id-key_v1"})),
    ]
    decision = plan_rollouts(targets, frozenset(), Context(desired, world, Memory(), NOW)).decision
    starts_over = any("says nothing about db_v2" in a.why for a in actions_of(decision, Annotate))
    assert starts_over == from_pipeline


@pytest.mark.parametrize(("second", "is_set_aside"), [("complete", False), ("failed", True)])
def test_a_job_whose_second_attempt_works_has_not_failed_on_a_version(second, is_set_aside):
    job = service_of("api", "db_v2", runs_once=True)
    tasks = []
    for number, state in enumerate(("failed", second)):
        error = "task: non-zero exit (1)" if state == "failed" else ""
        ended = {"state": state, "desired_state": "shutdown", "state_at": NOW - 9 + number}
        tasks.append(task_of(job, "db_v2", number=number, error=error, **ended))
    plan = plan_of(DESIRED, world_with(GOOD, {}, on="db_v2", tasks=tasks, runs_once=True))
    assert (Reason.ROLL_FAILED in reasons(actions_of(plan, Annotate))) == is_set_aside


def test_one_suspect_waits_for_a_healthy_service_even_on_an_unproven_version():
    plan = plan_of(DESIRED, world_with({}, quarantine(QuarantineCause.SUSPECT), tasks=[]))
    assert (sent(plan), reasons(plan.holds)) == ([], [Reason.TRIED_ALONE])


def test_a_version_that_is_superseded_gets_no_further_try():
    failed = GOOD | opened("db_v1", unhealthy=True)
    world = world_with(GOOD, failed, {}, update=UpdateState.ROLLBACK_COMPLETED)
    (label,) = quarantine(QuarantineCause.SERVICE)
    (note,) = (each for each in actions_of(plan_of(DESIRED, world), Annotate) if label in each.put)
    assert not Quarantine.read(note.put[label]).is_undecided


def test_a_lost_file_is_restored_without_settling():
    desired = desired_of("api", rollout=serial_rollout(settle=9000, settle_max=9000))
    secret = secret_of(1, labels=GOOD | opened(done="t"), age=100)
    world = world_of(document(1), [secret], [service_of("api")])
    assert sent(plan_of(desired, world)) == [["db_v1"]]


@pytest.mark.parametrize(("release", "is_resumed"), [("first", True), ("faulty", False)])
def test_a_paused_rollback_is_not_resumed_with_a_failed_release(release, is_resumed):
    api = service_of("api", "db_v1")
    failed = {"state": "failed", "desired_state": "shutdown", "error": "task: non-zero exit (1)"}
    tasks = [
        task_of(api, "db_v1", slot=1, release="first", created=NOW - 900, state_at=NOW - 900),
        task_of(api, "db_v1", number=2, slot=1, release=release, created=NOW - 200, **failed),
    ]
    labels = GOOD | opened(is_rollback=True), quarantine(QuarantineCause.SERVICE)
    world = world_with(*labels, tasks=tasks, update=UpdateState.PAUSED, update_started=NOW - 201)
    assert bool(actions_of(plan_of(DESIRED, world), WakeUpdater)) == is_resumed


@pytest.mark.parametrize("is_leased", [False, True])
def test_an_earlier_crash_loop_excuses_no_failure_of_a_leased_credential(is_leased):
    api = service_of("api", "db_v1", update_started=NOW - 60)
    failed = {"state": "failed", "desired_state": "shutdown", "error": "task: non-zero exit (1)"}
    tasks = [
        task_of(api, "db_v1", number=1, slot=1, created=NOW - 50, state_at=NOW - 35, **failed),
        task_of(api, "db_v1", number=2, slot=1, created=NOW - 35, state_at=NOW - 20, **failed),
        task_of(api, "db_v1", number=3, slot=1, created=NOW - 20, state_at=NOW - 19),
    ]
    lease = lease_labels("db/creds/app/2", "accessor", "shop") if is_leased else {}
    world = world_of(document(2), versions("db", GOOD, lease), [api], tasks)
    notes = actions_of(decide_with(world), Annotate)
    (record,) = (note.put[ROLL + api.id] for note in notes if ROLL + api.id in note.put)
    assert RollRecord.read(record).unhealthy == (not is_leased)


@pytest.mark.parametrize(("replicas", "is_good"), [(1, True), (0, False)])
def test_a_job_does_not_prove_a_version_for_a_server(replicas, is_good):
    api = service_of("api", "db_v2", desired_tasks=replicas)
    job = service_of("job", "db_v2", runs_once=True)
    tasks = [task_of(job, "db_v2", state="complete", desired_state="shutdown")]
    tasks += [task_of(api, "db_v2")] * replicas
    world = world_of(document(2), versions("db", GOOD, {}), [api, job], tasks)
    plan, _ = after(desired_of("api", "job"), world, *range(5))
    assert any(GOOD.keys() <= note.put.keys() for note in actions_of(plan, Annotate)) == is_good


def test_a_rollback_takes_the_former_version_although_it_is_deleted():
    vault = document(2)
    deleted = replace(vault.versions[1], deletion_time=NOW - 100)
    vault = replace(vault, versions={**vault.versions, 1: deleted})
    secrets = versions("db", GOOD, opened("db_v1") | quarantine(QuarantineCause.FAILURE))
    world = world_of(vault, secrets, [service_of("api", "db_v2")], [])
    assert sent(plan_of(DESIRED, world)) == [["db_v1"]]
