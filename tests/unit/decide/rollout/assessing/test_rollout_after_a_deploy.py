"""A rollout that begins again after a deploy has cut it short."""

from dataclasses import replace

import pytest

from bridge.model.cycle.actions import Annotate
from bridge.model.stored.alias import alias_labels
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.by_version import with_version_ids
from tests.support.builders import (
    NOW,
    actions_of,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    task_of,
    wanted,
    world_of,
)

RECORD = "vault-bridge.roll.id-api"


@pytest.mark.parametrize(("crashed_on", "was_unhealthy"), [("db_v2", False), ("db", True)])
def test_the_harm_of_an_earlier_try_does_not_excuse_the_version(crashed_on, was_unhealthy):
    api = service_of("api", "db")
    alias = DockerSecret("id-db", "db", NOW - 900, alias_labels("default", "db", "", "id-db_v1"))
    secrets = [secret_of(1, labels={"vault-bridge.good": "2026-11-02T00:00:00Z"}), secret_of(2)]
    crashed = {"state": "failed", "desired_state": "shutdown", "state_at": NOW - 2}
    tasks = [
        task_of(api, crashed_on, number=1, slot=1, **crashed),
        task_of(api, "db", number=2, slot=1, state="starting", created=NOW - 1),
    ]
    world = world_of(document(2), [*secrets, alias], [api], tasks)
    world = replace(world, swarm=with_version_ids(world.swarm))
    desired = desired_of(secrets=[replace(wanted("db", "api"), aliases=(("", "db"),))])
    (note,) = (note for note in actions_of(plan_of(desired, world), Annotate) if RECORD in note.put)
    assert RollRecord.read(note.put[RECORD]).unhealthy == was_unhealthy
