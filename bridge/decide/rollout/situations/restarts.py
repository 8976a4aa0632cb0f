"""Keeps in labels what restarts push out of Swarm's task history. It blames no version.

With a history below 3, each read of a crash loop shows one young task, which may be the first. The
leader notes its creation, so that every process knows the next one for a repetition.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import pairwise

from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.services.workers import seems_a_worker, uptime_to_store
from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.restarts import Restarts, read_restarts, write_restarts
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import LATELY
from bridge.model.swarm.task_history import RECOVERED
from bridge.model.versions.labels import RESTARTS, UPTIME

_MOST_SLOTS = 10

_OVERDUE = 3
"""A multiple of the time between two restarts."""


def hidden_loop_expiry(rollout: ServiceRollout) -> float | None:
    """Return until when the restarts of a service count as a loop; None if they do not."""
    if not any(rollout.history.unseen_restarts(rollout.context.now)):
        return None
    expiries = []
    for times in _present(rollout).values():
        for earlier, later in pairwise(times):
            # The loop is over once its next restart is long overdue.
            quiet = max(RECOVERED, _OVERDUE * (later - earlier))
            expiries.append(min(later + quiet, earlier + LATELY))
    return max((at for at in expiries if at > rollout.context.now), default=None)


def restart_marks(rollouts: Iterable[ServiceRollout]) -> Iterator[Annotate]:
    """Note the new restarts of each service on one of its versions."""
    for rollout in rollouts:
        service = rollout.service
        if service.torn or not any(rollout.history.unseen_restarts(rollout.context.now)):
            continue
        keeper, restarts = _keeper(rollout), _present(rollout)
        if keeper and restarts and restarts != _stored(rollout):
            why = f"Swarm has replaced a task of {service.name}, and kept no history of it"
            put = {RESTARTS + service.id: write_restarts(restarts)}
            yield Annotate.on(keeper, reason=Reason.SUPERSEDED, why=why, put=put)


def uptime_marks(rollouts: Iterable[ServiceRollout]) -> Iterator[Annotate]:
    """Note a server's uptime before its restarts push that out of the task history."""
    for rollout in rollouts:
        service = rollout.service
        if service.torn or rollout.ready or rollout.status.changes:
            continue  # a rollout's record has it
        uptime = uptime_to_store(service, rollout.context)
        if uptime and (keeper := _keeper(rollout)):
            why = f"a task of {service.name} stayed up for {uptime} s"
            put = {UPTIME + service.id: str(uptime)}
            yield Annotate.on(keeper, reason=Reason.SUPERSEDED, why=why, put=put)


def _keeper(rollout: ServiceRollout) -> SecretVersion | None:
    return min(rollout.versions, key=lambda version: version.secret, default=None)


def _stored(rollout: ServiceRollout) -> Restarts:
    """Return the noted restarts that are recent, and younger than the latest update."""
    service, context, keeper = rollout.service, rollout.context, _keeper(rollout)
    labels = context.swarm.secret_by_id[keeper.id].labels if keeper else {}
    since = max(service.update_started, context.now - LATELY)
    restarts = {}
    for slot, times in read_restarts(labels.get(RESTARTS + service.id, "{}")).items():
        if recent := tuple(time for time in times if time > since):
            restarts[slot] = recent
    return restarts


def _present(rollout: ServiceRollout) -> Restarts:
    """Return the noted restarts together with those that this read shows."""
    if rollout.service.exits or seems_a_worker(rollout.service, rollout.context.swarm):
        return {}
    restarts = dict(_stored(rollout))
    for task in rollout.history.unseen_restarts(rollout.context.now):
        slot = str(task.slot or task.node)
        if slot in restarts or len(restarts) < _MOST_SLOTS:
            restarts[slot] = tuple(sorted({*restarts.get(slot, ()), task.created})[-2:])
    return restarts
