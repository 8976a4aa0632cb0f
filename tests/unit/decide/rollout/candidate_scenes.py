"""Services that have an unproven version."""

from typing import Any

from bridge.model.cycle.actions import RollService
from bridge.model.cycle.plan import Plan
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.marks import Quarantine, QuarantineCause, RollRecord
from bridge.model.swarm.service import UpdateState
from bridge.sources.kv.source import KvPath
from tests.support.builders import (
    PATH,
    actions_of,
    after,
    desired_of,
    document,
    reference,
    secret_of,
    service_of,
    wanted,
    world_of,
)
from tests.support.rollout_rules import serial_rollout

GOOD = {"vault-bridge.good": "t"}
KEY = KvPath("", "secret", "apps/key")
BOTH = desired_of(
    secrets=[wanted("db", "api"), wanted("key", "api", path=KEY)], rollout=serial_rollout(bake=2.0)
)


def rolled(*before: str, back: bool = False, index: int = 10, done: str = "") -> dict[str, str]:
    """Return the label of a roll record, which is open unless ``done`` is given."""
    references = tuple(reference(name, name.split("_v")[0]).write() for name in before)
    record = RollRecord(before=references, index=index, at="t", is_rollback=back, done=done)
    return {"vault-bridge.roll.id-api": record.write()}


def quarantine(by: QuarantineCause, *, everywhere: bool = False, **more: Any) -> dict[str, str]:
    """Return the label of a quarantine."""
    suffix = "" if everywhere else ".id-api"
    return {f"vault-bridge.aside{suffix}": Quarantine(by, "t", "it died", **more).write()}


def versions(name: str, *labels: dict[str, str]) -> list[DockerSecret]:
    """Return the versions of a secret, one for each set of labels, oldest first."""
    path = PATH if name == "db" else KEY
    return [secret_of(n, name=name, path=path, labels=own) for n, own in enumerate(labels, 1)]


def plan_for(
    db: list[DockerSecret], key: list[DockerSecret], *held: str, at: int = 0, **service: Any
) -> Plan:
    """Return the plan for a service with two secrets, ``at`` seconds after it was first seen."""
    paths = {PATH: document(len(db)), KEY: document(len(key))}
    world = world_of(paths, [*db, *key], [service_of("api", *held, **service)])
    return after(BOTH, world, *range(at + 1))[0]


def sent(plan: Plan) -> list[list[str]]:
    """Return the versions that services are rolled to, update by update."""
    return [[swap.to_name for swap in roll.swaps] for roll in actions_of(plan, RollService)]


MOVES: dict[str, Any] = {"update": UpdateState.UPDATING, "desired_tasks": 1}


DIED: dict[str, Any] = {"update": UpdateState.PAUSED, "update_message": "died"}
