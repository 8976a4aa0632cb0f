"""Jobs, as inputs of a decision."""

from dataclasses import replace

from bridge.model.cycle.actions import Annotate
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.service_kinds import with_service_kinds
from bridge.model.text.times import timestamp
from tests.support.builders import (
    NOW,
    actions_of,
    desired_of,
    document,
    plan_of,
    secret_of,
    service_of,
    task_of,
    world_of,
)
from tests.support.rollout_rules import serial_rollout

GOOD = {"vault-bridge.good": "2026-11-02T00:00:00Z"}
SCALES = serial_rollout(scales_finished_jobs=True)
MIGRATE = service_of("migrate", "db_v1", runs_once=True, stack="shop", written=NOW - 900)
RECORD = "vault-bridge.roll.id-migrate"


def scene(service=MIGRATE, rollout=SCALES, state="complete", ago=100.0, labels=None, error=""):
    task = task_of(
        service, "db_v1", state=state, state_at=NOW - ago, written=NOW - ago, error=error
    )
    secrets = [secret_of(1, labels={**GOOD, **(labels or {})}), secret_of(2)]
    world = world_of(document(2), secrets, [service], [task])
    world = replace(world, swarm=with_service_kinds(world.swarm, rollout))
    return desired_of("migrate", rollout=rollout), world


def at_zero(service, **fields):
    """Return the secret's condition once the bridge has scaled its job to 0."""
    (note,) = (n for n in actions_of(plan_of(*scene(service)), Annotate) if RECORD in n.put)
    closed = replace(RollRecord.read(note.put[RECORD]), done=timestamp(NOW), untried=True)
    references = service_of("migrate", "db_v2").references
    scaled = replace(service, references=references, desired_tasks=0, completions=0)
    scaled = replace(scaled, **fields)
    secrets = [secret_of(1, labels=GOOD), secret_of(2, labels={RECORD: closed.write()})]
    plan = plan_of(desired_of("migrate"), world_of(document(2), secrets, [scaled], []))
    return plan.conditions[0]
