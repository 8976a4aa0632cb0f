"""Estimates how long the rollouts of a forecast take, by playing the scheduler's turns."""

from __future__ import annotations

import heapq
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Sequence
from math import ceil

from bridge.model.configuration.desired import Rollout
from bridge.model.cycle.changes import Change, ChangeKind
from bridge.model.swarm.service import Service, UpdateState
from bridge.model.swarm.view import SwarmView, group_by_key

_TASK_REPLACEMENT_SECONDS = 2.0
"""A guess at the seconds in which Swarm stops one task and starts another, before any probe."""

_TASKLESS_UPDATE_SECONDS = 1.0
"""Seconds for which a service counts towards ``max_in_flight`` if no task is replaced."""


def estimated_seconds_for_all_rollouts(
    changes: Iterable[Change], swarm: SwarmView, rollout: Rollout, followers: Collection[str]
) -> float:
    """Estimate the seconds until all rollouts have baked, if none fails or is held.

    Args:
        followers: Ids of the services that ``start_with_one`` makes wait for a first service.
    """
    rolls = [change for change in changes if change.kind == ChangeKind.ROLL]
    turns = _Turns(swarm, rollout.max_services_in_flight(len(rolls)), followers)
    duration = 0.0
    for wave in group_by_key((roll.wave, roll) for roll in rolls).values():
        baked_at = 0.0
        for service, settled_at in turns.play(wave):
            # The bake begins with the last task, while Swarm's update is still unfinished.
            bake = rollout.bake
            if service.desired_tasks and not service.is_job:
                bake = rollout.bake_and_proof_seconds(service.may_be_unhealthy_after)
            baked_at = max(
                baked_at, settled_at + max(0.0, bake - _seconds_after_last_task(service))
            )
        duration += baked_at
    return duration


class _Turns:
    """Plays one wave after the other, and remembers which secrets have had their first service."""

    def __init__(self, swarm: SwarmView, max_in_flight: int, followers: Collection[str]) -> None:
        self._swarm = swarm
        self._max_in_flight = max_in_flight
        self._followers = followers
        self._updating: Counter[str] = Counter()
        self._finished: set[str] = set()

    def play(self, wave: Sequence[Change]) -> Iterator[tuple[Service, float]]:
        """Yield each service of a wave, with the second at which its update has finished."""
        waiting = list(wave)
        in_flight: list[tuple[float, str, Change]] = []
        now = 0.0
        while waiting or in_flight:
            if len(in_flight) < self._max_in_flight and (roll := self._take_next(waiting)):
                seconds = _estimated_update_seconds(self._swarm.service_by_id[roll.id])
                heapq.heappush(in_flight, (now + seconds, roll.id, roll))
                self._updating.update(roll.secrets)
                continue
            now, service_id, roll = heapq.heappop(in_flight)
            service = self._swarm.service_by_id[service_id]
            self._updating.subtract(roll.secrets)
            if service.desired_tasks and not service.is_job:
                self._finished.update(roll.secrets)
            yield service, now

    def _take_next(self, waiting: list[Change]) -> Change | None:
        """Remove and return the first update that need not wait for a first service."""
        for index, roll in enumerate(waiting):
            is_behind_first = any(
                self._updating[secret] and secret not in self._finished for secret in roll.secrets
            )
            if not (is_behind_first and roll.id in self._followers):
                return waiting.pop(index)
        return None


def _estimated_update_seconds(service: Service) -> float:
    """Estimate for how many seconds a service's update counts towards ``max_in_flight``."""
    if service.is_job or not service.desired_tasks:
        return _TASKLESS_UPDATE_SECONDS
    latest = service.update_completed - service.update_started
    if service.update == UpdateState.COMPLETED and latest >= service.monitor:
        return latest  # an update shorter than the monitor period would have replaced no task
    batches = ceil(service.desired_tasks / (service.parallelism or service.desired_tasks))
    start = _TASK_REPLACEMENT_SECONDS + service.first_probe_delay
    return batches * start + (batches - 1) * service.delay + _seconds_after_last_task(service)


def _seconds_after_last_task(service: Service) -> float:
    """Return the seconds from an update's last running task until Swarm calls it completed."""
    if service.is_job or not service.desired_tasks:
        return 0.0
    # Swarm waits for `delay` after the last task too. Then it watches the tasks for `monitor`,
    # which it lengthens to outlast the delay.
    if service.delay >= service.monitor:
        return 2 * service.delay + 1
    return service.delay + service.monitor
