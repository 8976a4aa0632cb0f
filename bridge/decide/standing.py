"""How do services stand in numbers: tasks ready of those wanted, and when did they last change?"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from bridge.decide.rollout.records import changed_at
from bridge.model.cycle.conditions import Condition, ServiceCondition
from bridge.model.cycle.rollout import RolloutStatus
from bridge.model.stored.history import VersionHistory
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.view import SwarmView


def with_standing(
    conditions: Iterable[Condition],
    swarm: SwarmView,
    instance: str,
    rollouts: Mapping[str, RolloutStatus] | None = None,
) -> Iterator[Condition]:
    """Yield the conditions with their services' tasks and phases, and the time of the last change.

    A change is what the bridge has written down: a mirror, the begin and the end of a roll, a mark.
    """
    for condition in conditions:
        mirrors = swarm.mirrors_of(instance, condition.name)
        services = tuple(
            _service(found, mirrors, swarm, rollouts or {}) for found in condition.services
        )
        changes = [service.changed for service in services if service.changed is not None]
        changes += [VersionHistory(mirror).changed for mirror in mirrors]
        yield replace(condition, services=services, changed=max(changes, default=None))


def _service(
    condition: ServiceCondition,
    mirrors: tuple[SecretVersion, ...],
    swarm: SwarmView,
    rollouts: Mapping[str, RolloutStatus],
) -> ServiceCondition:
    service = swarm.service_by_name.get(condition.name)
    if service is None:
        return condition
    held = service.secret_ids.intersection(mirror.id for mirror in mirrors)
    return replace(
        condition,
        tasks=(_ready(service, held, swarm), service.desired_tasks),
        changed=changed_at(service, mirrors),
        phase=rollouts[service.name].phase if service.name in rollouts else None,
    )


def _ready(service: Service, held: frozenset[str], swarm: SwarmView) -> int:
    """Return how many tasks run with the version that the service refers to now, if it has one."""
    tasks = swarm.tasks_by_service.get(service.id, ()) if held else ()
    return sum(task.running and held <= task.secret_ids for task in tasks)
