"""Rules that a simulation reaches only after many cycles, each on one prepared world."""

from dataclasses import replace

import pytest

from bridge.model.configuration.desired import FileFields
from bridge.model.cycle.actions import Annotate, RollService
from bridge.model.reasons import Reason
from bridge.model.stored.alias import alias_labels
from bridge.model.stored.marks import (
    Quarantine,
    QuarantineCause,
    RetriesWithoutVerdict,
    RollRecord,
    quarantine_label_name,
)
from bridge.model.swarm.by_version import with_version_ids
from bridge.model.swarm.service import UpdateState
from bridge.model.swarm.spec import references_after_swap
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import RESTARTS, ROLL
from tests.support.builders import (
    NOW,
    PATH,
    actions_of,
    after,
    desired_of,
    document,
    plan_of,
    reference,
    service_of,
    task_of,
    unmanaged_secret,
    wanted,
    world_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.rollout.candidate_scenes import (
    BOTH,
    GOOD,
    KEY,
    quarantine,
    rolled,
    sent,
    versions,
)
from tests.unit.decide.services.unstarted_scenes import opened

DESIRED = desired_of("api")
MARK = quarantine_label_name("id-api")
RECORD = ROLL + "id-api"
CRASHED = {"state": "failed", "desired_state": "shutdown", "error": "task: non-zero exit (1)"}


def written(plan, docker_name):
    """Return the labels that a plan puts on a Docker secret."""
    labels = {}
    for note in actions_of(plan, Annotate):
        if note.secret_id == f"id-{docker_name}":
            labels |= note.put
    return labels


def plan_on_alias(secrets, services, tasks=None):
    """Plan one rollout at a time, while the alias ``db`` holds version 1."""
    alias = replace(unmanaged_secret("db"), labels=alias_labels("default", "db", "", "id-db_v1"))
    world = world_of(document(len(secrets)), [*secrets, alias], services, tasks)
    secret = replace(wanted("db"), aliases=(("", "db"),))
    desired = desired_of(secrets=[secret], rollout=serial_rollout(bake=2.0, max_in_flight=1))
    return plan_of(desired, replace(world, swarm=with_version_ids(world.swarm)))


def test_services_that_never_had_a_good_version_leave_the_alias_in_turn():
    services = [service_of("api", "db"), service_of("web", "db")]
    assert sent(plan_on_alias(versions("db", GOOD, GOOD), services)) == [["db_v2"]]


@pytest.mark.parametrize(("rollback_index", "is_blamed"), [(4, True), (6, False)])
def test_the_bridges_own_rollback_to_the_alias_is_no_deploy(rollback_index, is_blamed):
    api = service_of("api", "db")
    rollback = rolled(back=True, index=rollback_index)
    secrets = versions("db", GOOD | rollback, rolled("db_v1", index=5))
    crashes = [
        task_of(
            api, "db_v2", number=n, slot=1, created=NOW - 20 + n, state_at=NOW - 19 + n, **CRASHED
        )
        for n in (1, 2)
    ]
    tasks = [*crashes, task_of(api, "db", number=3, slot=1, created=NOW - 5)]
    assert (MARK in written(plan_on_alias(secrets, [api], tasks), "db_v2")) == is_blamed


def test_a_verdict_is_final_once_a_later_task_has_stayed_up_on_the_former_version():
    api = service_of("api", "db_v1", update_started=NOW - 3000)
    at = timestamp(NOW - 3000)
    mark = Quarantine(
        QuarantineCause.FAILURE,
        at,
        "it died",
        tries=RetriesWithoutVerdict(template_hash=api.template_hash, at=at),
    )
    task = task_of(api, "db_v1", created=NOW - 2990, state_at=NOW - 2980)
    world = world_of(document(2), versions("db", GOOD, {MARK: mark.write()}), [api], [task])
    assert Quarantine.read(written(plan_of(DESIRED, world), "db_v2")[MARK]).is_final


@pytest.mark.parametrize("everywhere", [False, True])
def test_only_a_services_own_mark_says_that_the_version_failed_on_it(everywhere):
    secrets = versions("db", GOOD, quarantine(QuarantineCause.FAILURE, everywhere=everywhere))
    plan = plan_of(DESIRED, world_of(document(2), secrets, [service_of("api", "db_v1")]))
    (service,) = plan.conditions[0].services
    assert service.reason == Reason.ROLL_FAILED
    assert ("failed on api" in service.message) != everywhere


@pytest.mark.parametrize(("seconds", "baseline"), [(0, "id-db_v1"), (5, "id-db_v2")])
def test_a_version_is_the_next_baseline_from_the_cycle_that_ends_its_bake(seconds, baseline):
    api = service_of("api", "db_v2", update=UpdateState.COMPLETED)
    world = world_of(document(3), versions("db", GOOD, opened("db_v1"), {}), [api])
    plan, _ = after(DESIRED, world, *range(seconds + 1))
    assert RollRecord.read(written(plan, "db_v3")[RECORD]).baseline_ids == {baseline}


@pytest.mark.parametrize(("record", "updates"), [(rolled(done="t"), [["db_v1"]]), ({}, [])])
def test_a_deleted_version_is_a_rollback_target_only_for_those_who_had_it(record, updates):
    vault = document(2)
    deleted = replace(vault.versions[1], deletion_time=NOW - 100)
    vault = replace(vault, versions={**vault.versions, 1: deleted})
    secrets = versions("db", GOOD | record, quarantine(QuarantineCause.FAILURE))
    world = world_of(vault, secrets, [service_of("api", "db_v2")], [])
    assert sent(plan_of(DESIRED, world)) == updates


def test_a_rollback_adds_no_file_that_was_configured_meanwhile():
    secrets = versions("db", GOOD, quarantine(QuarantineCause.FAILURE))
    world = world_of(document(2), secrets, [service_of("api", "db_v2")], [])
    desired = desired_of(secrets=[wanted("db", "api", file=FileFields("other"))])
    (update,) = actions_of(plan_of(desired, world), RollService)
    assert list(references_after_swap([reference("db_v2").write()], *update.swaps)) == [
        reference("db_v1").write()
    ]


def test_a_suspect_stays_one_while_another_secret_may_repair_the_service():
    suspect = opened("db_v1", unhealthy=True) | quarantine(QuarantineCause.SUSPECT)
    secrets = [*versions("db", GOOD, suspect, {}), *versions("key", GOOD, {})]
    api = service_of("api", "db_v2", "key_v1", update=UpdateState.PAUSED)
    world = world_of({PATH: document(3), KEY: document(2)}, secrets, [api], [])
    labels = suspect | written(plan_of(BOTH, world), "db_v2")
    assert Quarantine.read(labels[MARK]).by == QuarantineCause.SUSPECT


def test_a_failed_job_blames_no_version_on_which_a_server_runs():
    job = service_of("api", "db_v2", runs_once=True)
    web = service_of("web", "db_v2")
    tasks = [
        task_of(job, "db_v2", created=NOW - 9, state_at=NOW - 5, **CRASHED),
        task_of(web, "db_v2"),
    ]
    secrets = versions("db", GOOD, {})
    alone = world_of(document(2), secrets, [job], tasks[:1])
    assert MARK in written(plan_of(DESIRED, alone), "db_v2")
    together = world_of(document(2), secrets, [job, web], tasks)
    assert MARK not in written(plan_of(desired_of("api", "web"), together), "db_v2")


@pytest.mark.parametrize("held", [["db_v1"], []])
def test_a_restart_is_noted_only_on_a_version_that_the_service_has(held):
    api = service_of("api", *held, written=NOW - 900, update_started=NOW - 900)
    task = task_of(api, *held, slot=1, created=NOW - 5, state_at=NOW - 4)
    plan = plan_of(DESIRED, world_of(document(1), versions("db", GOOD), [api], [task]))
    assert (RESTARTS + api.id in written(plan, "db_v1")) == bool(held)


def test_a_hand_made_secret_stays_beside_the_file_that_the_service_has():
    api = service_of("api", references=(reference("db_v1"), reference("db_v7", "other")))
    world = world_of(document(2), [*versions("db", GOOD, {}), unmanaged_secret("db_v7")], [api])
    record = RollRecord.read(written(plan_of(DESIRED, world), "db_v2")[RECORD])
    assert record.baseline_ids == {"id-db_v1"}


@pytest.mark.parametrize("torn", [False, True])
@pytest.mark.parametrize("state", [UpdateState.ROLLBACK_STARTED, UpdateState.ROLLBACK_COMPLETED])
def test_a_version_that_swarm_has_rolled_back_reaches_no_further_service(state, torn):
    api = service_of("api", "db_v1", update=state, update_started=NOW - 9, is_inconsistent=torn)
    secrets = versions("db", GOOD, rolled("db_v1"))
    world = world_of(document(2), secrets, [api, service_of("web", "db_v1")])
    assert sent(plan_of(desired_of("api", "web"), world)) == []
