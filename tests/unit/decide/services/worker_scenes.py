"""Services whose tasks exit and are started again."""

from dataclasses import replace

from bridge.decide.next_cycle.remember import next_memory
from bridge.model.configuration.desired import ServiceRule
from bridge.model.cycle.memory import Memory
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.service_kinds import with_service_kinds
from bridge.model.text.times import timestamp
from tests.support.builders import (
    NOW,
    desired_of,
    document,
    plan_of,
    reference,
    secret_of,
    service_of,
    task_of,
    world_of,
)
from tests.support.rollout_rules import serial_rollout

GOOD = {"vault-bridge.good": "2026-11-02T00:00:00Z"}
API = service_of("api", "db_v2", update_started=NOW - 3600, restart_delay=5.0)
DESIRED = desired_of("api", rollout=serial_rollout(bake=30.0))
OPEN = RollRecord(before=(reference("db_v1").write(),), index=9, at=timestamp(NOW - 99), run=25.0)
BAKED = replace(OPEN, done=timestamp(NOW - 50))


def slot(*runs, last="ready", ago=1.0, state="complete", **more):
    """Return a slot whose tasks ran for some seconds each, and the successor of the latest."""
    at = NOW - ago
    tasks = [task_of(API, "db_v2", number=0, slot=1, state=last, created=at, state_at=at)]
    for number, run in enumerate(reversed(runs), 1):
        times = {"created": at - run - API.restart_delay, "written": at, "state_at": at}
        fields = {"state": state, "desired_state": "shutdown", **times, **more}
        tasks.append(task_of(API, "db_v2", number=number, slot=1, **fields))
        at = times["created"]
    return tasks


def world(tasks, record=BAKED, service=API):
    """Return a world with ``guess_workers: true``, in which a record's ``run`` marks a worker."""
    labels = {f"vault-bridge.roll.{API.id}": record.write()} if record else {}
    labels |= {} if record and not record.done else GOOD
    secrets = [secret_of(1, labels=GOOD), secret_of(2, labels=labels)]
    result = world_of(document(2), secrets, [service], tasks)
    rules = (ServiceRule(service.name, service.configured_kind),)
    kinds = serial_rollout(guesses_workers=True, services=rules)
    return replace(result, swarm=with_service_kinds(result.swarm, kinds))


def condition(*worlds):
    """Return the condition in the last world, after a cycle a second in each of the others."""
    memory = Memory()
    for ago, earlier in zip(range(len(worlds) - 1, 0, -1), worlds, strict=False):
        memory = next_memory(DESIRED, memory, earlier, (), NOW - ago)
    return plan_of(DESIRED, worlds[-1], memory).conditions[0]
