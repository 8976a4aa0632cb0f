"""A service that is down is never exit 0, and the first step helps."""

from dataclasses import replace
from itertools import groupby
from unittest.mock import patch

import pytest

from bridge.decide.status.advice import advice_steps_for
from bridge.model.advice.step import Command, Write
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.reasons import Reason, State
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS
from bridge.report.status.exits import exit_code
from tests.model.models.kv_model import Model
from tests.model.models.leased_model import at_rest
from tests.support.fakes import POISON
from tests.unit.decide.rollout.repair_shop import Shop, secret

ACTIONS = ["pause", "rollback", "continue"]


def settled(action="pause", replicas=(1, 1, 1)):
    """Return a model with the default timeout, which ends no rollout within a test."""
    model = Model()
    model.begin((action,) * 3, replicas, in_flight=1, everybody=False, lags=False, keep=2)
    model.configure_rollout(timeout=600.0)
    model.cycles_come_to_rest()
    return model


def scale(model, count, *names):
    for name in names:
        model.edit_service(
            model.ids[name], lambda spec: spec["Mode"]["Replicated"].update(Replicas=count)
        )


def status_of(model, name="db"):
    return next(c for c in model.plan_of_status().conditions if c.name == name)


def written_at_zero(kind, action="pause"):
    model = settled(action)
    scale(model, 0, "a", "b")
    model.rotate("db", kind)
    model.cycles_come_to_rest()
    return model


@pytest.mark.parametrize("action", ACTIONS)
def test_first_tasks_on_a_bad_value_are_rolled_back_long_before_the_timeout(action):
    model = written_at_zero(POISON, action)
    scale(model, 1, "a")
    model.seconds_pass(60)
    service = status_of(model).services[0]
    assert (service.reason, service.version, service.tasks) == (Reason.ROLL_FAILED, 1, (1, 1))


@pytest.mark.parametrize("action", ACTIONS)
def test_first_tasks_whose_database_starts_late_cost_no_good_value(action):
    model = written_at_zero("good", action)
    model.falls_ill("a")
    scale(model, 1, "a")
    model.seconds_pass(15)
    model.all_are_cured()
    model.seconds_pass(100)
    service = status_of(model).services[0]
    assert (service.version, service.tasks) == (2, (1, 1))
    assert not any(version.quarantined for version in model.look().versions)
    model.seconds_pass(int(RECENT_FAILURE_SECONDS))  # any crash loop is reported for this long
    condition = status_of(model)
    assert (condition.state, condition.running_version) == (State.SYNCED, 2)


def scaled_up_before_its_database(action="pause", *, has_port=False, history=5, revoked=True):
    model = written_at_zero("good", action)
    model.swarm.history = history
    if has_port:
        ports = {"Ports": [{"TargetPort": 80, "PublishedPort": 80}]}
        model.edit_service(model.ids["a"], lambda spec: spec.update(EndpointSpec=ports))
    if revoked:
        _, former = model.look().versions_of("default", "db")
        model.swarm.rejected.add(model.swarm.value(former.id))
    model.falls_ill("a")
    scale(model, 1, "a")
    return model


@pytest.mark.parametrize(
    ("has_port", "history"), [(False, 5), (True, 5), (False, 2), (False, 1), (False, 0)]
)
def test_no_kind_of_service_is_rolled_back_while_its_database_starts(has_port, history):
    model = scaled_up_before_its_database(has_port=has_port, history=history)
    model.seconds_pass(20)
    model.swarm.sick.clear()
    model.seconds_pass(40)
    service = status_of(model).services[0]
    assert (service.version, service.tasks) == (2, (1, 1))


@pytest.mark.parametrize("action", ACTIONS)
@pytest.mark.parametrize("revoked", [True, False])
def test_a_service_whose_database_starts_after_its_rollback_recovers(action, revoked):
    model = scaled_up_before_its_database(action, revoked=revoked)
    model.configure_rollout(timeout=90.0)
    model.seconds_pass(70)
    assert any(version.quarantined for version in model.look().versions)
    model.swarm.sick.clear()
    model.seconds_pass(120)
    service = status_of(model).services[0]
    assert (service.version, service.tasks) == (2, (1, 1))
    newest, _ = model.look().versions_of("default", "db")
    assert newest.good
    assert not newest.quarantined


def test_a_service_that_runs_on_neither_value_tries_them_in_turn():
    model = scaled_up_before_its_database()
    model.configure_rollout(timeout=60.0)
    model.seconds_pass(15)
    versions = []
    for _ in range(220):
        model.seconds_pass(1)
        service = status_of(model).services[0]
        versions.append(service.version)
        # The first task of an update is up for a moment, and nothing is known against it yet.
        is_starting = service.state == State.ROLLING and service.tasks == (1, 1)
        assert is_starting or exit_code(model.plan_of_status())
    assert [version for version, _ in groupby(versions)] == [2, 1] * 4


def scaled_up_on_a_proven_version():
    model = settled()
    scale(model, 0, "a")
    model.rotate("db", "good")
    model.cycles_come_to_rest()
    model.falls_ill("a")
    scale(model, 1, "a")
    return model


def scaled_up_without_a_former_version():
    model = settled(replicas=(0, 0, 1))
    model.falls_ill("a")
    scale(model, 1, "a")
    return model


def in_a_slow_release():
    model = settled("continue", replicas=(3, 1, 1))
    model.falls_ill("a")
    model.edit_service(
        model.ids["a"], lambda spec: spec["UpdateConfig"].update(Monitor=300 * 10**9)
    )
    model.edited("a", "env")
    return model


@pytest.mark.parametrize(
    "scene", [scaled_up_on_a_proven_version, scaled_up_without_a_former_version, in_a_slow_release]
)
def test_crashes_that_get_no_verdict_are_reported(scene):
    model = scene()
    model.seconds_pass(40)
    for _ in range(5):
        model.seconds_pass(1)
        condition = status_of(model)
        assert (condition.state, condition.reason) == (State.DEGRADED, Reason.SERVICE_UNHEALTHY)


def test_the_models_notice_a_crash_loop_with_exit_0():
    model = scaled_up_on_a_proven_version()
    silenced = patch(
        "bridge.decide.rollout.reporting.findings._on_lasting_failure", return_value=()
    )
    with silenced, pytest.raises(AssertionError, match="keeps crashing, with exit 0"):
        model.seconds_pass(45)


@pytest.mark.parametrize(
    ("hold", "command"),
    [("window", Command("approve", flag="outside-windows")), ("pause", Command("resume"))],
)
def test_a_release_with_a_bug_leads_to_its_log_before_the_held_version(hold, command):
    model = settled()
    if hold == "window":
        model.close_window(3600)
    else:
        model.pause("db")
    model.rotate("db", "good")
    model.seconds_pass(10)
    model.falls_ill("a")
    model.edited("a", "env")
    model.seconds_pass(20)
    condition = status_of(model)
    assert condition.root_reason == Reason.SERVICE_UNHEALTHY
    actions = [step.action for step in advice_steps_for(condition)]
    assert actions[:2] == [step.action for step in USUAL_STEPS[Reason.SERVICE_UNHEALTHY][:2]]
    assert actions[-1] == command


def test_a_revoked_credential_is_reported_until_its_service_is_up_again():
    model = at_rest(["pause", "pause"])
    (name,) = (service.name for service in status_of(model, "mq").services)
    (old,) = model.look().versions_of("default", "mq")
    model.swarm.slow.add(name)
    model.swarm.rejected.add(model.swarm.value(old.id))
    model.somebody_revokes("mq", 0, custody=False)
    seconds_down = 0
    for _ in range(90):
        model.seconds_pass(1)
        condition = status_of(model, "mq")
        (service,) = condition.services
        if service.version == 2 and service.tasks[0] == 0:
            seconds_down += 1
            assert condition.has_lost_credential
            assert exit_code(model.plan_of_status())
            assert "revoked" in condition.message
    assert seconds_down
    assert not exit_code(model.plan_of_status())


@pytest.mark.parametrize(("leased", "rotation"), [(False, Write()), (True, Command("rotate"))])
def test_the_steps_for_taking_a_secret_away_leave_the_service_without_it(leased, rotation):
    shop = Shop(leased=leased)
    shop.swarm.edit(
        shop.api, lambda spec: spec["Labels"].update({"com.docker.stack.namespace": "shop"})
    )
    shop.deploy()
    shop.runs()
    *_, unlist, deploy, rotate = advice_steps_for(shop.db)
    assert (unlist.then, deploy.then, rotate.then, rotate.action) == (False, True, True, rotation)

    shop.desired = replace(shop.desired, secrets=(secret("db", "canary", leased=leased),))
    shop.runs()
    assert shop.spec == {"db_v2"}  # the first step alone takes nothing away
    shop.deploy()
    shop.rotate("p3")
    shop.runs()
    assert not shop.spec | shop.running
    assert (shop.db.reason, shop.db.running_version) == (Reason.UP_TO_DATE, 3)


def test_a_value_that_settles_hides_no_crashes_and_is_not_hidden_by_them():
    model = settled()
    model.configure_rollout(settle=30.0, settle_max=60.0)
    model.falls_ill("a")
    scale(model, 2, "a")
    model.seconds_pass(30)
    model.rotate("db", "good")
    model.seconds_pass(3)
    is_rolling = set()
    for _ in range(4):  # its tasks are up between two crashes
        model.seconds_pass(1)
        service = status_of(model).services[0]
        assert service.state == State.DEGRADED
        is_rolling.add(service.is_rolling)
    assert True in is_rolling


def test_a_repair_is_not_exit_0_while_the_service_has_no_task():
    model = settled()
    (old,) = model.look().versions_of("default", "db")
    model.swarm.slow.add("a")
    model.swarm.rejected.add(model.swarm.value(old.id))
    scale(model, 0, "b")
    model.seconds_pass(2)
    model.rotate("db", "good")
    codes = []
    for _ in range(15):
        model.seconds_pass(1)
        service = status_of(model).services[0]
        if (service.version, service.tasks) == (2, (0, 1)):
            codes.append(exit_code(model.plan_of_status()))
    assert codes
    assert all(codes)
