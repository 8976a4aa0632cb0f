"""A service that a deploy has sent back waits on the alias only for a switch that can come."""

from dataclasses import replace

import pytest

from bridge.model.configuration.probe import Probe
from bridge.model.stored.alias import alias_labels
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.by_version import with_version_ids
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import ROLL
from tests.support.builders import (
    NOW,
    desired_of,
    document,
    plan_of,
    service_of,
    task_of,
    wanted,
    world_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.aliases.stack import Stack
from tests.unit.decide.rollout.candidate_scenes import GOOD, rolled, versions
from tests.unit.decide.rollout.rollout_scenes import rolls


def updates(neighbours_state, own_tasks=None):
    """``api`` has proved db_v2 and is back on the alias; ``web`` was unhealthy before db_v2."""
    api, web = service_of("api", "db"), service_of("web", "db_v2")
    repair = RollRecord(before=(), index=9, at=timestamp(NOW - 5), unhealthy=True)
    labels = rolled("db_v1", index=5, done=timestamp(NOW - 20)) | {ROLL + web.id: repair.write()}
    alias = DockerSecret("id-db", "db", NOW - 900, alias_labels("default", "db", "", "id-db_v1"))
    tasks = own_tasks or [task_of(api, "db")]
    tasks = [*tasks, task_of(web, "db_v2", state=neighbours_state)]
    world = world_of(document(2), [*versions("db", GOOD, labels), alias], [api, web], tasks)
    secret = replace(wanted("db", "api", "web"), aliases=(("", "db"),))
    desired = desired_of(secrets=[secret], rollout=serial_rollout(max_in_flight=2))
    return rolls(plan_of(desired, replace(world, swarm=with_version_ids(world.swarm))))


@pytest.mark.parametrize(("state", "updated"), [("running", []), ("starting", ["api"])])
def test_it_waits_for_an_unhealthy_neighbour_only_once_that_has_its_tasks(state, updated):
    assert updates(state) == updated


def test_it_does_not_wait_while_its_own_tasks_fail():
    failed = {"state": "failed", "desired_state": "shutdown", "error": "task: non-zero exit (1)"}
    task = task_of(service_of("api"), "db", slot=1, created=NOW - 3, state_at=NOW - 1, **failed)
    assert updates("running", [task]) == ["api"]


@pytest.mark.parametrize("verify", [(), (Probe(services="*", http="http://{service}/"),)])
def test_a_bake_between_deploys_does_not_replace_the_verification(verify):
    stack = Stack(bake=29.0, max_in_flight=3)
    stack.desired = replace(stack.desired, verify=verify)
    stack.refuted.update(stack.ids)
    stack.write("p2")
    stack.deploy_every(2, 50)
    assert stack.version("db_v2").baked_anywhere == (not verify)
