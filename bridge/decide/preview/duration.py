"""Estimates how long the service updates will take that the command `plan` lists.

It plays them through in order: wave by wave, and at most ``max_in_flight`` at once. Each service's
time follows from its replicas, its ``update_config`` and its health check.
"""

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
        duration += max(
            start + _seconds_until_baked(service, rollout) for service, start in turns.play(wave)
        )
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
        """Yield each service of a wave, with the second at which its update starts."""
        waiting = list(wave)
        in_flight: list[tuple[float, str, Change]] = []
        now = 0.0
        while waiting or in_flight:
            if len(in_flight) < self._max_in_flight and (roll := self._take_next(waiting)):
                service = self._swarm.service_by_id[roll.id]
                heapq.heappush(in_flight, (now + _seconds_in_flight(service), roll.id, roll))
                self._updating.update(roll.secrets)
                yield service, now
                continue
            now, service_id, roll = heapq.heappop(in_flight)
            service = self._swarm.service_by_id[service_id]
            self._updating.subtract(roll.secrets)
            if service.desired_tasks and not service.is_job:
                self._finished.update(roll.secrets)

    def _take_next(self, waiting: list[Change]) -> Change | None:
        """Remove and return the first update that need not wait for a first service."""
        for index, roll in enumerate(waiting):
            is_behind_first = any(
                self._updating[secret] and secret not in self._finished for secret in roll.secrets
            )
            if not (is_behind_first and roll.id in self._followers):
                return waiting.pop(index)
        return None


def _seconds_in_flight(service: Service) -> float:
    """Estimate for how many seconds a service's update counts towards ``max_in_flight``."""
    if service.is_job or not service.desired_tasks:
        return _TASKLESS_UPDATE_SECONDS
    first, last = _seconds_until_first_and_last_task(service)
    return max(first + service.monitor, last)


def _seconds_until_baked(service: Service, rollout: Rollout) -> float:
    """Estimate the seconds from the start of a service's update to the end of bake and proof."""
    if service.is_job or not service.desired_tasks:
        return _TASKLESS_UPDATE_SECONDS + rollout.bake
    first, last = _seconds_until_first_and_last_task(service)
    proved = first + rollout.bake_and_proof_seconds(service.may_be_unhealthy_after)
    # The bake begins with the last task, but does not end before Swarm's update.
    return max(proved, last + rollout.bake, last + _seconds_after_last_task(service))


def _seconds_until_first_and_last_task(service: Service) -> tuple[float, float]:
    """Estimate the seconds from the start of an update until its first and its last task run."""
    batches = ceil(service.desired_tasks / (service.parallelism or service.desired_tasks))
    delays = (batches - 1) * service.delay
    latest = service.update_completed - service.update_started
    start = (latest - delays - _seconds_after_last_task(service)) / batches
    if service.update != UpdateState.COMPLETED or start <= 0:
        # The latest update, if there is one, has replaced no task.
        start = _TASK_REPLACEMENT_SECONDS + service.first_probe_delay
    return start, batches * start + delays


def _seconds_after_last_task(service: Service) -> float:
    """Return the seconds from an update's last running task until Swarm calls it completed."""
    # Swarm waits for `delay` after the last task too. Then it watches the tasks for `monitor`,
    # which it lengthens to outlast the delay.
    if service.delay >= service.monitor:
        return 2 * service.delay + 1
    return service.delay + service.monitor
