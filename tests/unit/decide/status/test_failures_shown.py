"""A failure is shown for as long as it counts, and no value is called unused meanwhile."""

from dataclasses import replace

import pytest

from bridge.decide.status.advice import advice_steps_for
from bridge.model.advice.step import Write
from bridge.model.cycle.findings import failures_of
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import GOOD, UNUSED
from bridge.report.next_step import next_step_for_service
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
from tests.unit.decide.rollout.placement_scenes import ON_GONE, pending, world_with

LONG_AGO = NOW - 3600


@pytest.mark.parametrize("has_failed", [False, True])
def test_no_value_is_called_unused_while_the_newest_version_has_failed(has_failed):
    """The crashes are forgotten, and version 1 was declared unused before them."""
    api, at = service_of("api", "db_v2"), timestamp(LONG_AGO)
    secrets = [secret_of(1, labels={GOOD: at, UNUSED: at}), secret_of(2, labels={GOOD: at})]
    if has_failed:
        failure = Quarantine(QuarantineCause.FAILURE, at, "a task did not stay up on it")
        secrets.append(secret_of(3, labels={quarantine_label_name(api.id): failure.write()}))
    (db,) = plan_of(desired_of("api"), world_of(document(len(secrets)), secrets, [api])).conditions
    expected = (Reason.ROLL_FAILED, ()) if has_failed else (Reason.UP_TO_DATE, (1,))
    assert (db.reason, db.unused) == expected


@pytest.mark.parametrize(("age", "state"), [(30, State.DEGRADED), (90, State.SYNCED)])
def test_one_crash_in_a_short_task_history_is_reported_for_a_minute(age, state):
    api = service_of("api", "db_v1", created=LONG_AGO, written=LONG_AGO, update_started=LONG_AGO)
    crash = {"state": "failed", "desired_state": "shutdown", "error": "task: non-zero exit (3)"}
    began = NOW - age
    tasks = [
        task_of(api, "db_v1", slot=1, created=began, state_at=began + 5, **crash),
        task_of(api, "db_v1", number=2, slot=1, created=began + 5, state_at=began + 10),
    ]
    secret = secret_of(1, labels={GOOD: timestamp(LONG_AGO)})
    (db,) = plan_of(desired_of("api"), world_of(document(1), [secret], [api], tasks)).conditions
    assert db.state == state


def failed_on_web(neighbour):
    """Version 2 has crashed ``web``, and no node takes the task of ``neighbour``."""
    web, other = service_of("web", "db_v1"), service_of(neighbour, "db_v1", constraints=ON_GONE)
    mark = Quarantine(QuarantineCause.FAILURE, timestamp(LONG_AGO), "a task exited with code 3")
    tasks = [task_of(web, "db_v1"), pending(other, "db_v1")]
    return world_with({quarantine_label_name(web.id): mark.write()}, [other, web], tasks)


@pytest.mark.parametrize("neighbour", ["api", "worker"])
def test_cause_and_advice_come_from_the_failure_and_not_from_a_neighbour(neighbour):
    (db,) = plan_of(desired_of(*sorted((neighbour, "web"))), failed_on_web(neighbour)).conditions
    assert {service.reason for service in db.services} == {
        Reason.ROLL_FAILED,
        Reason.CANNOT_BE_SCHEDULED,
    }
    assert db.root_reason == Reason.ROLL_FAILED
    assert "code 3" in db.message
    assert any(isinstance(step.action, Write) for step in advice_steps_for(db))


def test_each_failed_service_gets_the_advice_for_its_own_failure():
    (db,) = plan_of(desired_of("api", "web"), failed_on_web("api")).conditions
    for secret in (db, replace(db, cause=Reason.FIELD_MISSING)):
        api, web = (next_step_for_service(secret, service) for service in db.services)
        assert ("node" in api, "to Vault" in api) == (True, False)
        assert ("node" in web, "to Vault" in web) == (False, True)


def test_the_verdict_on_a_service_is_the_first_failure_of_a_version():
    web, api = service_of("web", "db_v1"), service_of("api", "db_v1")
    causes = {
        api.id: QuarantineCause.SERVICE,
        "id-gone": QuarantineCause.FAILURE,
        web.id: QuarantineCause.FAILURE,
        "": QuarantineCause.OPERATOR,
    }
    labels = {
        quarantine_label_name(id_): Quarantine(by, timestamp(NOW), "protocol v2").write()
        for id_, by in causes.items()
    }
    swarm = world_with(labels, [api, web]).swarm
    failures = failures_of(swarm.versions_of("default", "db")[0], swarm)
    assert [(each.reason, each.service, each.is_service_removed) for each in failures] == [
        (Reason.ROLL_FAILED, "web", False),
        (Reason.ROLL_FAILED, None, True),
        (Reason.SERVICE_UNHEALTHY, "api", False),
    ]
    assert failures[0].sentence() == "v2 failed on web: protocol v2"
