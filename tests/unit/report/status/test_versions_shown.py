"""``status`` shows which versions may be retired, and which have failed."""

import pytest

from bridge.decide.status.standing import standing_of
from bridge.model.swarm.service import UpdateState
from bridge.model.versions.labels import FAILED, UNUSED
from tests.support.builders import (
    PATH_CREATED,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    task_of,
    world_of,
)

AGAIN = "2026-11-20T00:00:00Z"
"""When the path was written again after it had been deleted with its metadata."""


def test_a_number_that_is_in_use_again_is_not_to_be_retired() -> None:
    """The path was deleted and written again, so it has two versions 1, and services use one."""
    unused = {"vault-bridge.good": PATH_CREATED, UNUSED: PATH_CREATED}
    former = [secret_of(number, labels=unused) for number in (1, 2)]
    new = secret_of(1, born=AGAIN, docker_name="db_v1_dmrc", labels={"vault-bridge.good": AGAIN})
    services = [service_of("api", "db_v1_dmrc")]
    world = world_of(document(1, born=AGAIN), [*former, new], services)
    (condition,) = plan_of(desired_of("api"), world).conditions
    assert condition.running_version == 1
    assert condition.unused == (2,)


def test_a_version_that_failed_and_may_be_tried_again_is_not_on_trial() -> None:
    world = world_of(document(2), [secret_of(1), secret_of(2, labels={FAILED: PATH_CREATED})])
    newest, former = world.swarm.versions_of("default", "db")
    (condition,) = plan_of(desired_of(), world).conditions
    assert standing_of(newest, condition) == "failed before"
    assert standing_of(former, condition) == "on trial"


@pytest.mark.parametrize(
    ("tasks", "running"),
    [
        ([("running", ""), ("running", "")], None),
        ([("running", ""), ("preparing", "db_v1")], None),
        ([("running", ""), ("running", "db_v1")], 1),
        ([("running", "db_v1"), ("running", "db_v1")], 1),
        ([("running", "db_v1"), ("preparing", "db_v2")], 1),
        ([("ready", "db_v2"), ("starting", "db_v2")], None),
        ([("running", "db_v2"), ("starting", "db_v2")], 2),
    ],
)
def test_a_version_is_shown_as_running_once_a_task_runs_with_it(
    tasks: list[tuple[str, str]], running: int | None
) -> None:
    """The engine lists new tasks long before they run, as while it pulls the image."""
    newest = 2 if any(secret_name == "db_v2" for _, secret_name in tasks) else 1
    service = service_of("api", f"db_v{newest}", desired_tasks=2, update=UpdateState.UPDATING)
    service_tasks = [
        task_of(service, *filter(None, [secret_name]), number=number, state=state)
        for number, (state, secret_name) in enumerate(tasks)
    ]
    secrets = [secret_of(number) for number in range(1, newest + 1)]
    world = world_of(document(newest), secrets, [service], service_tasks)
    (condition,) = plan_of(desired_of("api"), world).conditions
    assert condition.running_version == running
    assert (condition.created is None) == (running is None)
