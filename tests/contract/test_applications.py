"""The behaviour of Swarm on which the table of ordinary days relies."""

import pytest

from tests.contract.sides import InMemory
from tests.support.fakes import LATE, POISON, Failing
from tests.support.fakes.application import Application, WithoutLogin

pytestmark = pytest.mark.delivery


def states(side, service, secret):
    return [task["Status"]["State"] for task in side.holders(service, secret)]


def checked_service(side, without_login, retries, order):
    """Return a service that is probed each second, and up on a working value."""
    for content in ("zero", "one", LATE, POISON):
        side.secret(content)
    service = side.deploy_checked("api", "zero", Failing.HEALTH_STOP)
    side.until_running(service, "zero")

    def change(spec):
        container = spec["TaskTemplate"]["ContainerSpec"]
        container["Healthcheck"] |= {"Interval": 10**9, "Timeout": 5 * 10**9, "Retries": retries}
        container["Secrets"] = [side.reference("one")]

    side.edit(service, change)
    if isinstance(side, InMemory):
        application = Application(logs_in={"one"}.__eq__, without_login=without_login, start=0)
        side.fake.applications[side.name("api")] = application
    side.until_running(service, "one")
    side.edit(service, lambda spec: spec["UpdateConfig"].update(Order=order))
    return service


def test_a_task_runs_from_its_first_good_probe_until_the_retries_are_used_up(side):
    service = checked_service(side, WithoutLogin.ONE_PROBE, 5, "stop-first")
    side.roll(service, LATE)
    side.until_running(service, LATE)
    side.until(lambda: "complete" in states(side, service, LATE))


def test_a_write_during_start_first_stops_the_old_task_before_the_new_one_is_healthy(side):
    service = checked_service(side, WithoutLogin.UNHEALTHY, 1000, "start-first")
    side.roll(service, POISON)
    side.until(lambda: states(side, service, POISON) == ["starting"])
    assert list(side.running(service).values()) == [("one",)]
    side.label(service, "any")
    side.until_ended(service, "one")
    assert states(side, service, POISON) == ["starting"]


def test_max_attempts_count_anew_after_an_update_and_limit_the_history(side):
    side.secret("first-bad", POISON)
    side.secret("second-bad", POISON)
    restart = {"Condition": "on-failure", "MaxAttempts": 1, "Delay": 10**9}
    service = side.deploy_exiting("api", "first-bad", restart)
    side.until(lambda: states(side, service, "first-bad") == ["failed"] * 2)
    side.roll(service, "second-bad")
    side.until(lambda: states(side, service, "second-bad") == ["failed"] * 2)
    last_tasks = {task["ID"] for task in side.holders(service, "second-bad")}
    side.pass_by()
    side.until(lambda: {task["ID"] for task in side.tasks(service)} == last_tasks)


def test_the_history_limit_counts_an_old_running_task_and_drops_what_ended_first(side):
    side.keep_history(3)
    side.secret("one")
    side.secret("two")
    side.secret("bad", POISON)
    service = side.deploy_checked("api", "one", Failing.NEVER_HEALTHY)
    side.until_running(service, "one")
    (old,) = side.running(service)
    update = {"Order": "start-first", "FailureAction": "rollback", "Monitor": 20 * 10**9}
    side.edit(service, lambda spec: spec["UpdateConfig"].update(update))
    for _ in range(3):
        side.roll(service, "bad")
        side.until(lambda: side.spec(service) == ("one",))
        side.until_state(service, "rollback_completed")
    side.pass_by()
    assert list(side.running(service)) == [old]
    assert len(side.tasks(service)) == 3

    side.roll(service, "two")
    side.until_running(service, "two")
    side.until_ended(service, "one")
    side.pass_by()
    assert len(side.tasks(service)) == 3
    assert old in {task["ID"] for task in side.tasks(service)}


def test_the_task_of_a_global_service_has_no_slot(side):
    side.secret("one")
    side.secret("two")
    service = side.deploy_global("agent", "one")
    side.until_running(service, "one")
    side.roll(service, "two")
    side.until_running(service, "two")
    assert [task.get("Slot") for task in side.tasks(service)] == [None, None]
