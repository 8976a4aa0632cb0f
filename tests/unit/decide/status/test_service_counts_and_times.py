"""The task counts and the time of the last change in a service's condition."""

import json

import pytest

from bridge.model.stored.marks import Quarantine, QuarantineCause, quarantine_label_name
from bridge.model.text.times import parse_seconds
from bridge.model.versions.labels import ROLL
from tests.support.builders import (
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    task_of,
    world_of,
)


@pytest.mark.parametrize(("held", "ready"), [(("db_v1",), 1), ((), 0)], ids=["one", "no version"])
def test_only_tasks_with_the_services_version_count(held: tuple[str, ...], ready: int) -> None:
    """No task counts while the service refers to no version."""
    service = service_of("api", *held, desired_tasks=2)
    tasks = [task_of(service, *held), task_of(service, number=2)]
    world = world_of(document(1), [secret_of(1)], [service], tasks=tasks)
    (condition,) = plan_of(desired_of("api"), world).conditions
    assert condition.services[0].tasks == (ready, 2)


def test_a_service_changed_last_when_its_roll_failed() -> None:
    """Only the mark is left of a rollout that Swarm rolled back."""
    began, failed = "2026-11-05T00:00:00Z", "2026-11-09T00:00:00Z"
    rolled = {f"{ROLL}id-api": json.dumps({"at": began, "done": began})}
    quarantine = {
        quarantine_label_name("id-api"): Quarantine(
            QuarantineCause.FAILURE, failed, "task: exit 3"
        ).write()
    }
    secrets = [secret_of(1, labels=rolled), secret_of(2, labels=quarantine)]
    world = world_of(document(2), secrets, [service_of("api", "db_v1")])
    (condition,) = plan_of(desired_of("api"), world).conditions
    assert condition.services[0].changed == parse_seconds(failed)
