"""Nodes, and services that Swarm cannot schedule on them."""

from dataclasses import replace

from bridge.model.cycle.actions import Annotate, RollService
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.by_version import with_version_ids
from bridge.model.swarm.placement import Node
from bridge.model.text.times import timestamp
from bridge.model.versions import labels
from tests.support.builders import (
    NOW,
    actions_of,
    document,
    reference,
    secret_of,
    task_of,
    world_of,
)
from tests.unit.check.nodes import node

THEN = timestamp(NOW - 5000)
GOOD = {labels.GOOD: THEN}
ACTIVE, PAUSED = Node.read(node(1)), Node.read(node(2, Availability="pause"))
NODES = (ACTIVE, PAUSED)
ON_PAUSED, ON_GONE = ("node.hostname==host2",), ("node.hostname==gone",)
UNSATISFIED = "no suitable node (scheduling constraints not satisfied on 2 nodes)"
TOO_LARGE = "no suitable node (insufficient resources on 1 node)"


def record(service, *before, **fields):
    baseline = tuple(reference(name).recorded() for name in before)
    return {
        f"{labels.ROLL}id-{service}": RollRecord(
            before=baseline, index=5, at=THEN, **fields
        ).write()
    }


BAKED = record("api", done=THEN)


def pending(service, name, error=UNSATISFIED):
    return task_of(service, name, number=2, state="pending", error=error)


def rolled(plan):
    return [action.service_name for action in actions_of(plan, RollService)]


def marks(plan):
    return {label for note in actions_of(plan, Annotate) for label in note.put}


def world_with(newest, services, tasks=None, nodes=NODES, more=()):
    secrets = [secret_of(1, labels=GOOD), secret_of(2, labels=newest), *more]
    world = world_of(document(2), secrets, services, tasks, all_nodes=tuple(nodes))
    return replace(world, swarm=with_version_ids(world.swarm))
