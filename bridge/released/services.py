"""The questions about services and versions that the rules no longer ask."""

from __future__ import annotations

from collections.abc import Iterable

from bridge.decide.rollout.service import ServiceRollout
from bridge.model.swarm.service import Service, Task
from bridge.model.swarm.task_history import TaskHistory
from bridge.model.text.times import parse_nanoseconds, parse_seconds
from bridge.model.versions.source import Identity


def last_bake_finished_at(rollout: ServiceRollout) -> float | None:
    """Return when the service last finished a bake on a version in its spec; else None.

    The result is rounded up by one second, because labels store only whole seconds. Kept for
    external programs.
    """
    times = []
    for version in rollout.versions:
        record = version.records.get(rollout.service.id)
        if record and not record.untried:
            times.append(parse_seconds(record.done) + 1)  # labels keep whole seconds
    return max(times, default=None)


def is_missing_task_starting(service: Service, tasks: Iterable[Task]) -> bool:
    """Return whether Swarm is starting a task for a service, and that task is likely to run.

    An example is the new task after a rollback. Only tasks with the secrets in the service's spec
    count. The result is False if the last such task exited or failed by itself, since the new task
    may do so too.
    """
    return TaskHistory.of(service, tasks).is_task_starting_without_failure()


def is_replacing_lost_tasks(service: Service, tasks: Iterable[Task], since: float) -> bool:
    """Return whether all missing tasks were lost with their nodes, and are being replaced.

    A replacement that was created before ``since`` has taken too long, and does not count.
    """
    return TaskHistory.of(service, tasks).is_replacing_lost_tasks(since)


def created_at(identity: Identity) -> float:
    """Return when Vault created a version, seconds since the epoch."""
    return parse_nanoseconds(identity.created) / 1e9
