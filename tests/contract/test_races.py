"""The order and the timing in which Swarm takes slots and handles failures.

A real engine cannot be made to lose a race. So it must show one of the listed outcomes, and the
fake must show each of them on some seed.
"""

import pytest

from bridge.model.text.times import parse_nanoseconds
from tests.contract.sides import InMemory, is_finished
from tests.support.fakes import LATE, POISON
from tests.support.fakes.application import Application, WithoutLogin
from tests.support.swarm import LONG_MONITOR

pytestmark = pytest.mark.delivery

SECOND = 10**9


def assert_outcomes(side, scene, outcomes):
    assert scene(side) in outcomes
    if isinstance(side, InMemory):
        assert {scene(InMemory(seed=str(seed))) for seed in range(20)} == outcomes


def deployed(side, replicas, action, **update):
    for content in ("one", "two", POISON):
        side.secret(content)
    return side.deploy("api", "one", replicas, action, **update)


def in_order(tasks):
    return sorted(tasks, key=lambda task: parse_nanoseconds(task["CreatedAt"]))


def break_owner(spec):
    """Let new tasks fail before they run."""
    spec["TaskTemplate"]["ContainerSpec"]["Secrets"][0]["File"]["UID"] = "www"


def order_of_slots(side):
    service = deployed(side, 2, "pause")
    side.roll(service, "two")
    side.until_running(service, "two", "two")
    return tuple(task["Slot"] for task in in_order(side.holders(service, "two")))


def test_slots_are_updated_in_any_order(side):
    assert_outcomes(side, order_of_slots, {(1, 2), (2, 1)})


def slots_begun_by_a_failed_update(side, **update):
    service = deployed(side, 2, "pause", Monitor=LONG_MONITOR, **update)
    old_tasks = side.running(service)
    side.edit(service, break_owner)
    side.until_state(service, "paused")
    assert side.running(service) == old_tasks
    return len({task["Slot"] for task in side.tasks(service) if task["ID"] not in old_tasks})


def test_the_next_slot_may_begin_before_a_failure_is_handled(side):
    assert_outcomes(side, slots_begun_by_a_failed_update, {1, 2})


def test_with_a_delay_a_failure_is_handled_before_the_next_slot(side):
    assert_outcomes(side, lambda each: slots_begun_by_a_failed_update(each, Delay=10 * SECOND), {1})


def old_task_after_one_that_was_never_healthy(side):
    service = deployed(side, 1, "pause", Monitor=LONG_MONITOR)
    (old,) = side.running(service)
    if isinstance(side, InMemory):
        application = Application(logs_in={"one"}.__eq__, without_login=WithoutLogin.EXITS_0)
        side.fake.applications[side.name("api")] = application

    def change(spec):
        check = {"Test": ["CMD-SHELL", "exit 1"], "Interval": SECOND, "Timeout": SECOND}
        spec["TaskTemplate"]["RestartPolicy"]["Condition"] = "on-failure"
        spec["TaskTemplate"]["ContainerSpec"].update(
            Healthcheck=check | {"Retries": 2},
            Secrets=[side.reference("two")],
            StopGracePeriod=10 * SECOND,
        )

    side.edit(service, change)
    side.until_state(service, "paused")
    assert [task["Status"]["State"] for task in side.holders(service, "two")] == ["complete"]
    return "kept" if old in side.running(service) else "stopped"


def test_a_task_that_is_never_healthy_and_exits_with_0_may_stop_the_old_one(side):
    assert_outcomes(side, old_task_after_one_that_was_never_healthy, {"kept", "stopped"})


def test_a_delay_follows_each_slot_and_prolongs_the_monitor(side):
    delay = 2 * SECOND
    service = deployed(side, 2, "pause", Delay=delay)
    side.roll(service, "two")
    side.until_state(service, "completed")
    first, last = in_order(side.holders(service, "two"))
    completed = parse_nanoseconds(side.client.service(service)["UpdateStatus"]["CompletedAt"])
    assert (
        parse_nanoseconds(last["CreatedAt"]) - parse_nanoseconds(first["Status"]["Timestamp"])
        >= delay
    )
    assert completed - parse_nanoseconds(last["Status"]["Timestamp"]) >= delay + (delay + SECOND)


def test_the_failure_of_the_last_slot_waits_for_its_delay(side):
    delay = 3 * SECOND
    service = deployed(side, 1, "pause", Delay=delay, Monitor=LONG_MONITOR)
    side.edit(service, break_owner)
    side.until_state(service, "paused")
    paused = side.client.service(service)
    assert (
        parse_nanoseconds(paused["UpdatedAt"])
        - parse_nanoseconds(paused["UpdateStatus"]["StartedAt"])
        >= delay
    )


def test_a_rollback_refills_a_dead_slot_without_monitoring_it(side):
    """The slot's last task has the spec to which the service returns."""
    side.secret(POISON)
    service = side.deploy_exiting("api", POISON, {"Condition": "none"})
    side.until(lambda: [task["DesiredState"] for task in side.tasks(service)] == ["shutdown"])
    side.label(service, "any")
    side.roll_back(service)
    side.until(lambda: sum(map(is_finished, side.tasks(service))) == 2)
    assert side.state(service) == "rollback_completed"


def test_an_earlier_failure_waits_for_the_last_slot(side):
    """The first new task crashes while the second awaits its first probe."""
    side.secret(LATE)
    service = deployed(side, 2, "pause", Order="stop-first", Monitor=LONG_MONITOR)
    if isinstance(side, InMemory):
        side.fake.seed_races("any")
        side.fake.slow.add(side.name("api"))

    def change(spec):
        spec["TaskTemplate"]["RestartPolicy"]["Condition"] = "none"
        spec["TaskTemplate"]["ContainerSpec"].update(
            Command=["sh", "-c", "until [ -e /tmp/probed ]; do sleep 1; done; sleep 2; exit 3"],
            Healthcheck={"Test": ["CMD-SHELL", ": >/tmp/probed"], "Interval": 6 * SECOND},
            Secrets=[side.reference(LATE)],
        )

    side.edit(service, change)
    side.until_state(service, "paused")
    _, last = in_order(side.holders(service, LATE))
    assert last["Status"]["State"] in ("running", "failed")
