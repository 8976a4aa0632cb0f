"""A version has failed only if the former one then works."""

from dataclasses import replace
from itertools import pairwise

import pytest

from bridge.decide.status.advice import advice_steps_for
from bridge.model.advice.step import Command, Write
from bridge.model.configuration.desired import ServiceKind
from bridge.model.stored.marks import QuarantineCause, quarantine_label_name
from bridge.report.status.messages import message_and_step_lines
from tests.support.fakes import POISON, Failing
from tests.support.one_service import OneService


def in_an_outage(*args, value="db2", seconds=20, **settings):
    """Return a service that was rotated while no new task could reach its database."""
    scene = OneService(*args, bake=8.0, **settings)
    scene.swarm.sick.add("api")
    scene.vault.write("db", value)
    if "secrets" in settings:
        scene.vault.write("key", "key2")
    scene.seconds_pass(seconds)
    return scene


def database_is_back(scene, *revoked):
    scene.swarm.sick.clear()
    scene.swarm.rejected.update(revoked)


def tries(scene):
    return [at for at, values in scene.sent if values != "db1"]


def blame(scene):
    mark = scene.version(2).quarantine_for(scene.api)
    return mark and mark.by


@pytest.mark.parametrize("revoked", [(), ("db1",)])
@pytest.mark.parametrize(
    "service",
    [
        {},
        {"action": "rollback"},
        {"action": "continue"},
        {"replicas": 3},
        {"rolls_back_all": True},
        {"failing": Failing.NEVER_HEALTHY},
    ],
    ids=str,
)
def test_a_good_value_is_confirmed_after_an_outage(service, revoked):
    scene = in_an_outage(seconds=50, **service)
    assert scene.status()[0]
    database_is_back(scene, *revoked)
    scene.until(lambda: scene.version(2).good, 120 if revoked else 260)
    assert set(scene.up) == {"db2"}


def test_the_pause_stays_short_and_a_bad_value_then_fails_with_a_prompt_rollback():
    scene = in_an_outage(value=POISON, seconds=250)
    pauses = [later - earlier for earlier, later in pairwise(tries(scene))]
    assert len(pauses) == 4
    assert all(0 <= got - want <= 10 for got, want in zip(pauses, (30, 60, 60, 60), strict=True))
    database_is_back(scene)
    scene.until(lambda: blame(scene) == QuarantineCause.FAILURE, 100)
    scene.until(lambda: scene.up == ["db1"], 12)
    sent = len(scene.sent)
    scene.clock.now += 3600
    scene.seconds_pass(20)
    assert (len(scene.sent), blame(scene)) == (sent, QuarantineCause.FAILURE)


def test_status_says_when_the_next_try_comes_and_retry_starts_it_outside_a_window():
    scene = in_an_outage(seconds=55)
    scene.close_window(7200)
    for _ in range(8):
        scene.seconds_pass(1)
        code, condition = scene.status()
        actions = [step.action for step in advice_steps_for(condition)]
        assert code
        assert "may lie elsewhere" in condition.message
        assert "tried again at 20" in condition.message
        assert " ".join(message_and_step_lines(condition)).count("tried again at 20") == 1
        assert Command("retry") in actions
        assert Write() not in actions
    database_is_back(scene, "db1")
    scene.operator.retry("db", "")
    scene.until(lambda: scene.up == ["db2"], 12)


def newer_value_waits(scene):
    scene.close_window(7200)
    scene.vault.write("db", "db3")


def release(scene):
    scene.edit_service(
        scene.api, lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Env=["A=1"])
    )


def mark_as_an_earlier_release(scene):
    version = scene.version(2)
    raw = scene.swarm.secret(version.id)
    mark = replace(version.quarantine_for(scene.api), tries=None)
    raw["Spec"]["Labels"][quarantine_label_name(scene.api)] = mark.write()
    scene.swarm.set_secret_labels(
        version.id, raw["Version"]["Index"], version.docker_name, raw["Spec"]["Labels"]
    )


MEANWHILE = {
    "window": (lambda scene: scene.close_window(7200), True),
    "newer value waits": (newer_value_waits, True),
    "restart": (OneService.restart, True),
    "Vault away": (lambda scene: setattr(scene.vault, "away", True), True),
    "no task history": (lambda scene: scene.swarm.keep_history(0), True),
    "pause": (lambda scene: scene.operator.pause("db", ""), False),
    "deleted": (lambda scene: scene.vault.delete("db", 2), False),
    "set aside": (lambda scene: scene.operator.rollback("db", "db_v1", ""), False),
    "earlier release": (mark_as_an_earlier_release, False),
    "release": (release, False),
}


@pytest.mark.parametrize("case", MEANWHILE)
def test_what_the_repair_passes(case):
    event, passes = MEANWHILE[case]
    scene = in_an_outage()
    event(scene)
    database_is_back(scene, "db1")
    scene.seconds_pass(45)
    assert [values for _, values in scene.sent] == ["db2", "db1"] + ["db2"] * passes


def test_no_task_that_stays_up_is_stopped_during_the_outage():
    scene = in_an_outage(replicas=3, seconds=120)
    assert len(tries(scene)) == 1
    assert scene.up.count("db1") >= 1


def test_a_task_that_has_come_up_is_not_cut_short_and_the_verdict_waits_for_a_window():
    scene = in_an_outage()
    scene.close_window(7200)
    database_is_back(scene)
    scene.seconds_pass(120)
    assert (len(tries(scene)), scene.up) == (1, ["db1"])


def test_at_most_three_tries_stop_healthy_tasks():
    scene = in_an_outage()
    for _ in range(5):
        database_is_back(scene)
        scene.seconds_pass(12)
        scene.clock.now += 60
        scene.swarm.sick.add("api")
        scene.seconds_pass(18)
    assert (len(tries(scene)), scene.up) == (1 + 3, ["db1"])
    assert "tried again" not in scene.status()[1].message


@pytest.mark.parametrize(
    ("value", "revoked", "working"),
    [("db2", ("db1", "key1"), "db2 key2"), (POISON, ("key1",), "db1 key2")],
)
def test_the_working_combination_of_two_secrets_is_found(value, revoked, working):
    scene = in_an_outage(value=value, secrets=("db", "key"))
    database_is_back(scene, *revoked)
    scene.until(lambda: scene.version(2, "key").good, 260)
    assert scene.up == [working]


@pytest.mark.parametrize("seconds", [22, 31, 44])
def test_a_rollback_that_swarm_undoes_stops_no_task_once_the_database_is_back(seconds):
    scene = OneService("rollback")
    scene.vault.write("db", "db2")
    scene.seconds_pass(15)
    scene.swarm.rejected.update(("db1", "db2"))
    scene.seconds_pass(seconds)
    scene.swarm.rejected.remove("db2")
    scene.until(lambda: scene.up == ["db2"], 60)
    (task,) = scene.running(scene.api)
    scene.until(lambda: scene.version(2).good, 310)
    assert scene.running(scene.api) == [task]


def test_a_verdict_of_an_earlier_release_starts_no_try_when_the_former_version_fails():
    scene = in_an_outage(seconds=2)
    scene.until(lambda: blame(scene) == QuarantineCause.FAILURE, 10)
    mark_as_an_earlier_release(scene)
    scene.seconds_pass(60)
    assert len(tries(scene)) == 1


def test_of_two_new_values_that_swarm_rolls_back_only_the_wrong_one_fails():
    scene = OneService("rollback", secrets=("db", "key"), bake=8.0)
    scene.vault.write("db", "db2")
    scene.vault.write("key", POISON)
    scene.until(lambda: scene.version(2).good, 120)
    scene.until(lambda: scene.version(2, "key").failed_service_ids, 120)


def behind_a_good_version(**settings):
    """Return a service that somebody has moved back to v1, before the bridge has seen that."""
    scene = OneService("rollback", bake=8.0, **settings)
    scene.vault.write("db", "db2")
    scene.until(lambda: scene.version(2).good, 30)
    scene.move_by_hand(scene.api, "db", 1)
    for _ in range(15):
        scene.tick()
    return scene


def test_a_good_version_that_swarm_rolls_back_with_a_wrong_one_comes_again():
    scene = behind_a_good_version(secrets=("db", "key"))
    scene.vault.write("key", POISON)
    scene.until(lambda: scene.version(2, "key").quarantined, 30)
    assert scene.sent[-1][1] == f"db2 {POISON}"
    scene.until(lambda: scene.up == ["db2 key1"], 60)


def test_a_good_version_that_swarm_rolls_back_in_an_outage_comes_again():
    scene = behind_a_good_version()
    scene.swarm.sick.add("api")
    scene.seconds_pass(25)
    database_is_back(scene, "db1")
    scene.until(lambda: scene.up == ["db2"], 90)


@pytest.mark.parametrize("kind", [None, ServiceKind.SERVER])
def test_vanishing_tasks_bring_advice_on_the_kind_only_if_it_is_not_set(kind):
    shop = OneService(kind=kind)
    shop.swarm.keep_history(1)
    shop.swarm.rejected.add("db1")
    shop.until(lambda: "keep vanishing" in shop.plan.conditions[0].message, 200)
    assert ("`kind: worker`" in shop.plan.conditions[0].message) == (kind is None)
