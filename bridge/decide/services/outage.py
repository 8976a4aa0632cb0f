"""The evidence that a service fails whichever version it has, as while its database is away."""

from __future__ import annotations

from bridge.decide.context import Context
from bridge.model.cycle.rollout import ROLLED_BACK
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import LATELY, Service
from bridge.model.swarm.task_history import FAILED_RUNS, RECOVERED
from bridge.model.swarm.view import SwarmView


def fails_without(
    version: SecretVersion, service: Service, failed_at: float, context: Context
) -> bool:
    """Return whether a task on proven values failed shortly before a time, or soon after it."""
    history = context.swarm.history_of(service)
    since = max(failed_at - RECOVERED, context.now - LATELY)
    for task in history.ended(FAILED_RUNS, after=since):
        # A task from before the rollout may live on its open connections for a while.
        within = LATELY if task.created < failed_at - RECOVERED else history.steady_after
        if version.id in task.secret_ids or task.seen > failed_at + within:
            continue
        if all(_is_proven(each, service, context.swarm) for each in task.secret_ids):
            return True
    return False


def _is_proven(secret_id: str, service: Service, swarm: SwarmView) -> bool:
    version = swarm.mirror_by_id.get(secret_id)
    if version is None:
        return swarm.exists(secret_id)  # it is hand-made, unless it was pruned
    return bool(version.good) or version.has_baked(service.id)


def may_end_outage(version: SecretVersion, service: Service, context: Context) -> bool:
    """Return whether a version is tried again as a repair, since no task stays up without it."""
    if version.id in service.secret_ids or not _is_open_to_repair(version, service):
        return False
    if service.exits or not service.desired_tasks:
        return False
    history = context.swarm.history_of(service)
    # A rollback that Swarm has paused leaves tasks on the version; those say nothing against it.
    if any(version.id not in task.secret_ids for task in history.steady_tasks(context.now)):
        return False
    return any(history.failing_slots())


def _is_open_to_repair(version: SecretVersion, service: Service) -> bool:
    if not version.is_quarantined_for(service.id):
        # `retry` has lifted its quarantine, and must not make the service wait for a window.
        return bool(version.failed and version.asked_of(service.id))
    tries = version.tries_on(service.id)
    if tries is None or not version.has_a_try_left(service.id):
        return False
    by_operator = service.update in ROLLED_BACK and service.previous is not None
    return tries.frame == service.frame and not by_operator
