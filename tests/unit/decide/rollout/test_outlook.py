"""Whether a service reaches a version by itself follows from its facts and holds."""

from dataclasses import replace

import pytest

from bridge.decide.rollout.outlook import is_advancing, obstacle_of
from bridge.decide.rollout.service import Fault
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from tests.support.builders import desired_of, document, secret_of, service_of, world_of
from tests.unit.decide.rollout.candidate_scenes import GOOD, versions
from tests.unit.decide.rollout.damage_scenes import rollout_in


def hold(reason, *, waits=False):
    return (Hold(secret="db", service="api", reason=reason, message="why", waits=waits),)


PROGRESS = {"advancing": frozenset({"db"})}
FAILED = {"faults": (Fault("db", Reason.ROLL_FAILED, "why"),)}
BLOCKED = {"rollout_holds": hold(Reason.IMAGE_MISSING)}
PAUSED = {"change_holds": hold(Reason.PAUSED)}
QUEUED = {"change_holds": hold(Reason.WAITING_FOR_TURN, waits=True)}


@pytest.mark.parametrize(
    ("facts", "lacks_tasks", "obstacle", "advances"),
    [
        ({}, False, None, False),
        (PROGRESS, False, None, True),
        (PROGRESS | FAILED, False, Reason.ROLL_FAILED, False),
        (PROGRESS | {"failure": "why"}, False, Reason.SERVICE_UNHEALTHY, False),
        (PROGRESS | BLOCKED, False, Reason.IMAGE_MISSING, False),
        (PROGRESS | PAUSED, False, Reason.PAUSED, False),
        (PROGRESS | {"down_since": 1.0}, True, None, True),
        (PROGRESS | FAILED | QUEUED, False, None, True),
        (PROGRESS | FAILED | QUEUED, True, Reason.ROLL_FAILED, False),
        (PROGRESS | BLOCKED | QUEUED, True, None, True),
    ],
)
def test_the_outlook_follows_from_all_facts(facts, lacks_tasks, obstacle, advances):
    world = world_of(document(1), [secret_of(1, labels=GOOD)], [service_of("api", "db_v1")])
    rollout = rollout_in(world, desired_of("api"))
    rollout = replace(rollout, status=replace(rollout.status, lacks_tasks=lacks_tasks), **facts)
    assert getattr(obstacle_of(rollout, "db"), "reason", None) == obstacle
    assert is_advancing(rollout, "db") == advances


def test_an_update_that_is_sent_outweighs_a_failure():
    world = world_of(document(2), versions("db", GOOD, {}), [service_of("api", "db_v1")])
    rollout = replace(rollout_in(world, desired_of("api")), **FAILED)
    assert is_advancing(rollout, "db")
    assert not is_advancing(replace(rollout, update=None), "db")
