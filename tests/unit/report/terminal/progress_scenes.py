"""A service in the middle of a rollout."""

from collections.abc import Iterable

from bridge.model.cycle.plan import CycleReport
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.service import Service, Task, UpdateState
from bridge.model.text.times import timestamp
from bridge.model.versions.labels import GOOD, ROLL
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

OLD = secret_of(1, labels={GOOD: timestamp(NOW - 900)})
UPDATING = {"update": UpdateState.UPDATING, "desired_tasks": 2}


def record(*, done: bool = False, back: bool = False, before: str = "db_v1") -> dict[str, str]:
    """Return the label of a roll of ``api`` that was begun 70 s ago."""
    references = () if back else (reference(before).write(),)
    at, finished = timestamp(NOW - 70), timestamp(NOW) if done else ""
    roll = RollRecord(before=references, index=9, at=at, done=finished, is_rollback=back)
    return {f"{ROLL}id-api": roll.write()}


def cycle(
    secrets: Iterable[DockerSecret],
    services: Iterable[Service],
    tasks: Iterable[Task] | None = None,
    *,
    leader: str = "",
) -> CycleReport:
    """Return the report of a cycle that saw this swarm."""
    services = tuple(services)
    world = world_of(document(2), secrets, services, tasks)
    plan = plan_of(desired_of(*(service.name for service in services)), world)
    return CycleReport(at=NOW, took=0.1, leader=leader, world=world, plan=plan)


def rolling(*, leader: str = "") -> CycleReport:
    """Return a cycle in which ``api`` has one new task, one old one and one that failed."""
    api = service_of("api", "db_v2", **UPDATING)
    tasks = (
        task_of(api, "db_v2", number=1),
        task_of(api, "db_v1", number=2),
        task_of(api, "db_v2", number=3, state="failed", desired_state="shutdown"),
    )
    return cycle((OLD, secret_of(2, labels=record())), [api], tasks, leader=leader)
