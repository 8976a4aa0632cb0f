"""Records restarts in labels, before Swarm's task history forgets them.

Say that Swarm's task history limit is below 3, and `api` is in a crash loop. Each read then shows
only one young task, which might be the first restart. The leader stores that task's creation time,
so that every process recognises the next young task as a further restart. No version is blamed on
this evidence.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import pairwise

from bridge.decide.rollout.service import ServiceRollout
from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.outages import Restarts, read_restarts, write_restarts
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS
from bridge.model.swarm.task_history import RECOVERY_PERIOD
from bridge.model.versions.labels import RESTARTS

_MAX_TRACKED_SLOTS = 10

_QUIET_INTERVALS = 3
"""A loop is over once no restart has come for this many of its intervals between restarts."""


def time_when_hidden_crash_loop_is_over(rollout: ServiceRollout) -> float | None:
    """Return when a crash loop that Swarm's short task history hides will count as over.

    Two restarts in one slot count as a loop. The history no longer shows the earlier restart, so
    its time is read from a label. Return None if there is no such loop.
    """
    version = _version_to_label(rollout)
    if version is None:
        return None
    expiries = []
    for times in _with_new_restarts(_stored_restarts(rollout, version), rollout).values():
        for earlier, later in pairwise(times):
            # The loop is over once its next restart is long overdue.
            quiet = max(RECOVERY_PERIOD, _QUIET_INTERVALS * (later - earlier))
            expiries.append(min(later + quiet, earlier + RECENT_FAILURE_SECONDS))
    return max((at for at in expiries if at > rollout.context.now), default=None)


def record_restarts(rollouts: Iterable[ServiceRollout]) -> Iterator[Annotate]:
    """Yield label writes that record task restarts which Swarm's task history is too short for."""
    for rollout in rollouts:
        service, version = rollout.service, _version_to_label(rollout)
        if version is None or service.is_inconsistent:
            continue
        stored = _stored_restarts(rollout, version)
        restarts = _with_new_restarts(stored, rollout)
        if restarts != stored:
            why = f"Swarm has replaced a task of {service.name}, and kept no history of it"
            put = {RESTARTS + service.id: write_restarts(restarts)}
            yield Annotate.for_version(version, reason=Reason.SUPERSEDED, why=why, put=put)


def _version_to_label(rollout: ServiceRollout) -> SecretVersion | None:
    """Return the version that stores a server's restarts; None without an unexplained restart."""
    if not (rollout.health.unexplained_restarts and rollout.service.is_server):
        return None
    return min(rollout.versions, key=lambda version: version.secret, default=None)


def _stored_restarts(rollout: ServiceRollout, version: SecretVersion) -> Restarts:
    """Return the service's recent restarts since its latest update, as stored in a label."""
    service, context = rollout.service, rollout.context
    labels = context.swarm.secret_by_id[version.id].labels
    since = max(service.update_started, context.now - RECENT_FAILURE_SECONDS)
    restarts = {}
    for slot, times in read_restarts(labels.get(RESTARTS + service.id, "{}")).items():
        if recent := tuple(time for time in times if time > since):
            restarts[slot] = recent
    return restarts


def _with_new_restarts(stored: Restarts, rollout: ServiceRollout) -> Restarts:
    """Return the last two restart times of each slot, from the label and the present tasks."""
    restarts = dict(stored)
    for task in rollout.health.unexplained_restarts:
        slot = str(task.slot or task.node)
        if slot in restarts or len(restarts) < _MAX_TRACKED_SLOTS:
            restarts[slot] = tuple(sorted({*restarts.get(slot, ()), task.created})[-2:])
    return restarts
