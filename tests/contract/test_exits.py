"""The bridge's assumptions about tasks that exit with 0, and about a swarm without history."""

import pytest

from bridge.model.text.times import parse_nanoseconds
from tests.support.fakes import HASTY, LATE, POISON, Failing

pytestmark = pytest.mark.delivery


def test_a_task_that_exits_with_0_is_complete_and_its_successor_dates_the_exit(side):
    side.secret("one", HASTY)
    service = side.deploy("worker", "one", 1)
    side.until(lambda: len(side.tasks(service)) > 1)
    first, second, *_ = sorted(
        side.tasks(service), key=lambda task: parse_nanoseconds(task["CreatedAt"])
    )
    assert (first["Status"]["State"], first["DesiredState"]) == ("complete", "shutdown")
    assert not first["Status"].get("Err")
    assert second["Slot"] == first["Slot"]
    assert parse_nanoseconds(second["CreatedAt"]) >= parse_nanoseconds(first["Status"]["Timestamp"])


def test_swarm_pauses_for_an_exit_with_0_within_monitor_and_names_the_task(side):
    side.secret("one")
    side.secret("two", HASTY)
    service = side.deploy("worker", "one", 1, "pause", Monitor=30 * 10**9)
    side.roll(service, "two")
    side.until_state(service, "paused")
    blamed = side.client.service(service)["UpdateStatus"]["Message"].split()[-1]
    (task,) = (task for task in side.tasks(service) if task["ID"] == blamed)
    assert task["Status"]["State"] == "complete"


@pytest.mark.parametrize(
    ("failing", "content", "was_healthy"),
    [(Failing.HEALTH_STOP, LATE, True), (Failing.NEVER_HEALTHY, POISON, False)],
)
def test_a_server_that_is_stopped_as_unhealthy_is_complete(side, failing, content, was_healthy):
    side.secret("one")
    side.secret("two", content)
    service = side.deploy_checked("api", "one", failing)
    side.until_running(service, "one")
    side.roll(service, "two")
    states = set()

    def is_replaced():
        tasks = side.holders(service, "two")
        states.update(task["Status"]["State"] for task in tasks)
        return len(tasks) > 1

    side.until(is_replaced)
    first = min(side.holders(service, "two"), key=lambda task: parse_nanoseconds(task["CreatedAt"]))
    assert (first["Status"]["State"], first["DesiredState"]) == ("complete", "shutdown")
    assert not first["Status"].get("Err")
    assert ("running" in states) == was_healthy


def test_without_history_a_failed_task_vanishes_and_its_slot_has_a_successor(side):
    side.keep_history(0)
    side.secret("one", LATE)
    service = side.deploy("api", "one", 1)
    (first,) = side.tasks(service)
    side.until(lambda: first["ID"] not in {task["ID"] for task in side.tasks(service)})
    assert {task["Slot"] for task in side.tasks(service)} == {first["Slot"]}
