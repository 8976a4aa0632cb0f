"""Which tasks make a release count as failed, beside one running task of the former release."""

import pytest

from bridge.model.swarm.releases import failed_release
from bridge.model.swarm.service import UpdateState
from tests.support.builders import NOW, document, secret_of, service_of, task_of, world_of

PAUSED, COMPLETED = UpdateState.PAUSED, UpdateState.COMPLETED


@pytest.mark.parametrize(
    ("update", "tasks", "has_failed"),
    [
        (PAUSED, [("failed", 200)], True),  # `max_attempts` is spent
        (PAUSED, [("failed", 900)], False),  # of a slot that was scaled away before the update
        (PAUSED, [("shutdown", 200)], False),
        (PAUSED, [("failed", 9), ("running", 3)], True),
        (PAUSED, [("failed", 40), ("running", 30)], False),
        (PAUSED, [("failed", 50), ("failed", 40), ("running", 30)], True),
        (PAUSED, [("failed", 90), ("failed", 80), ("running", 70)], False),
        (COMPLETED, [("failed", 9), ("starting", 3)], True),  # `start-first` with `continue`
        (COMPLETED, [("starting", 3)], False),
        (UpdateState.ROLLBACK_COMPLETED, [("failed", 9)], False),
    ],
)
def test_histories(update, tasks, has_failed):
    api = service_of("api", "db_v1", desired_tasks=2, update=update, update_started=NOW - 300)
    history = [task_of(api, "db_v1", slot=1, created=NOW - 3600, release="former")]
    for number, (state, age) in enumerate(tasks, 2):
        desired = "shutdown" if state in ("failed", "shutdown") else "running"
        fields = {
            "state": state,
            "desired_state": desired,
            "created": NOW - age,
            "state_at": NOW - age,
        }
        history.append(task_of(api, "db_v1", number=number, slot=2, release="new", **fields))
    swarm = world_of(document(1), [secret_of(1)], [api], history).swarm
    assert (failed_release(api, swarm, NOW) is not None) == has_failed
