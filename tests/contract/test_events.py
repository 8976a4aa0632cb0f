"""The bridge's assumptions about events, and about reads of single objects.

Between two full reads of the swarm, it reads only objects that an event named, and services whose
tasks are changing.
"""

import pytest

from bridge.errors import NotFound
from tests.contract.sides import SwarmSide
from tests.support.fakes import LATE


def test_each_change_of_a_docker_secret_sends_an_event(side: SwarmSide) -> None:
    secret_id = side.secret("db")
    side.until(lambda: ("secret", "create", secret_id) in side.new_events())
    index = side.client.secret(secret_id)["Version"]["Index"]
    side.client.set_secret_labels(secret_id, index, side.name("db"), {"a": "1"})
    side.until(lambda: ("secret", "update", secret_id) in side.new_events())
    side.client.remove_secret(secret_id)
    side.until(lambda: ("secret", "remove", secret_id) in side.new_events())


def test_each_service_change_and_update_state_sends_an_event(side: SwarmSide) -> None:
    side.secret("db")
    side.secret("other")
    service = side.deploy("api", "db")
    side.until(lambda: ("service", "create", service) in side.new_events())
    side.until(lambda: not side.new_events())
    side.label(service, "x")
    side.until(lambda: ("service", "update", service) in side.new_events())
    side.roll(service, "other")
    side.until(lambda: ("service", "update", service) in side.new_events())
    side.until(lambda: not side.new_events() and side.state(service) == "updating")
    side.until_state(service, "completed")
    side.until(lambda: ("service", "update", service) in side.new_events())
    side.remove(service)
    side.until(lambda: ("service", "remove", service) in side.new_events())


def test_task_crash_after_an_update_sends_no_event(side: SwarmSide) -> None:
    """Nor does its replacement: only a read of the tasks shows a late crash."""
    side.secret("db")
    side.secret("bad", LATE)
    service = side.deploy("api", "db", 1)
    side.roll(service, "bad")
    side.until_state(service, "completed")
    index = side.index(service)
    side.pass_by()
    side.until(lambda: not side.new_events())
    before = {task["ID"] for task in side.tasks(service)}
    side.until(lambda: not side.running(service).keys() <= before)
    assert any(task["Status"]["State"] == "failed" for task in side.holders(service, "bad"))
    assert ("service", "update", service) not in side.new_events()
    assert side.index(service) == index


def test_config_event_carries_its_name(side: SwarmSide) -> None:
    """The bridge recognises its own configs, and the leader's heartbeats, by name."""
    config_id = side.client.create_config(side.name("state"), b"x", {})
    names: dict[str, str] = {}

    def has_event() -> bool:
        for event in side.happened():
            names[event["Actor"]["ID"]] = event["Actor"]["Attributes"].get("name", "")
        return config_id in names

    side.until(has_event)
    assert names[config_id] == side.name("state")


def test_services_and_tasks_are_found_by_ids(side: SwarmSide) -> None:
    """A removed service is omitted from the service list, but makes the task list fail."""
    side.secret("db")
    api, web = side.deploy("api", "db", 1), side.deploy("web", "db", 1)
    (listed,) = side.client.services([api])
    assert listed["ID"] == api
    assert listed["ServiceStatus"]["DesiredTasks"] == 1
    assert {s["ID"] for s in side.client.services([api, web])} == {api, web}
    assert {task["ServiceID"] for task in side.client.tasks([api, web])} == {api, web}
    assert {task["ID"] for task in side.client.tasks([api])} == {t["ID"] for t in side.tasks(api)}
    side.remove(web)
    assert {s["ID"] for s in side.client.services([api, web])} == {api}
    with pytest.raises(NotFound):
        side.client.tasks([api, web])
