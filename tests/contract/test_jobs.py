"""The models' assumptions about jobs of all forms, and about a restart delay."""

import pytest

from tests.contract.sides import is_finished
from tests.support.fakes import HASTY
from tests.support.fakes.store import forced, with_count

pytestmark = pytest.mark.delivery

FORMS = {
    "restart: none": ({"Condition": "none"}, False),
    "on-failure": ({"Condition": "on-failure", "Delay": 0}, False),
    "replicated-job": ({"Condition": "on-failure", "Delay": 0}, True),
}
HOUR = 3600 * 10**9


def completed(side, service):
    tasks = side.tasks(service)
    return [side.held(task["Spec"]) for task in tasks if task["Status"]["State"] == "complete"]


def rewrite(side, service, secret, count):
    """Change the reference and the count in one update."""

    def change(spec):
        spec["TaskTemplate"]["ContainerSpec"]["Secrets"] = [side.reference(secret)]
        spec.update(with_count(spec, count))

    side.edit(service, change)


def finished_job(side, form):
    restart, job = FORMS[form]
    side.secret("one", HASTY)
    side.secret("two", HASTY)
    service = side.deploy_exiting("migrate", "one", restart, job=job)
    side.until(lambda: completed(side, service))
    return service


@pytest.mark.parametrize("form", FORMS)
def test_a_finished_job_that_is_scaled_to_0_runs_only_when_its_count_is_raised(side, form):
    _, is_replicated_job = FORMS[form]
    service = finished_job(side, form)
    (task,) = side.tasks(service)
    if is_replicated_job:
        assert (task["DesiredState"], task.get("Slot", 0)) == ("complete", 0)

    rewrite(side, service, "two", 0)
    side.pass_by()
    assert side.holders(service, "two") == []
    assert side.state(service) is None
    (listed,) = side.client.services([service])
    assert listed["ServiceStatus"]["DesiredTasks"] == is_replicated_job
    # Only a replicated job keeps its finished tasks.
    assert len(side.tasks(service)) == is_replicated_job

    side.edit(service, lambda spec: spec.update(forced(spec)))
    side.pass_by()
    assert side.holders(service, "two") == []

    rewrite(side, service, "two", 1)
    side.until(lambda: ("two",) in completed(side, service))
    side.pass_by()
    assert len(side.holders(service, "two")) == 1


@pytest.mark.parametrize("form", FORMS)
def test_only_a_replicated_job_runs_again_at_any_write_and_all_for_a_new_secret(side, form):
    _, is_replicated_job = FORMS[form]
    service = finished_job(side, form)
    side.edit(service, lambda _spec: None)
    side.pass_by()
    side.until(lambda: all(map(is_finished, side.tasks(service))))
    assert len(side.tasks(service)) == 1 + is_replicated_job

    side.roll(service, "two")
    side.until(lambda: ("two",) in completed(side, service))


@pytest.mark.parametrize("replicas", [1, 2])
def test_a_label_replaces_the_previous_spec_of_a_finished_service_and_runs_nothing(side, replicas):
    service = finished_job(side, "on-failure")
    rewrite(side, service, "two", replicas)
    side.until(lambda: completed(side, service).count(("two",)) == replicas)
    side.until(lambda: side.state(service) != "updating")
    tasks = {task["ID"] for task in side.tasks(service)}

    side.edit(service, lambda spec: spec.update(Labels={**spec["Labels"], "woken": "1"}))
    side.pass_by()
    assert {task["ID"] for task in side.tasks(service)} == tasks
    assert side.held(side.client.service(service)["PreviousSpec"]["TaskTemplate"]) == ("two",)


@pytest.mark.parametrize("form", FORMS)
def test_scaling_a_running_job_to_0_stops_it(side, form):
    restart, job = FORMS[form]
    side.secret("endless")
    service = side.deploy_exiting("migrate", "endless", restart, job=job)
    side.until(lambda: [task["Status"]["State"] for task in side.tasks(service)] == ["running"])
    rewrite(side, service, "endless", 0)
    side.until_ended(service, "endless")


def test_a_successor_waits_ready_for_the_restart_delay_and_an_update_does_not(side):
    side.secret("one", HASTY)
    side.secret("two", HASTY)
    service = side.deploy_exiting("timer", "one", {"Condition": "any", "Delay": HOUR})

    def states(secret):
        tasks = side.holders(service, secret)
        return sorted((task["Status"]["State"], task["DesiredState"]) for task in tasks)

    waiting = [("complete", "shutdown"), ("ready", "ready")]
    side.until(lambda: states("one") == waiting)
    side.roll(service, "two")
    side.until(lambda: states("two") == waiting)
    assert states("one") == [("complete", "shutdown"), ("shutdown", "shutdown")]


def test_the_successor_of_a_task_on_a_drained_node_does_not_wait(side):
    side.secret("one")
    service = side.deploy_exiting("timer", "one", {"Condition": "any", "Delay": HOUR})
    side.until_running(service, "one")
    (first,) = side.running(service)
    side.drain()
    side.until(lambda: first not in side.running(service))
    side.room()
    side.until_running(service, "one")
