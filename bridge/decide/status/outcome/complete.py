"""Finds the version that all services of a secret have, and what each service shows about it.

Say that `api` moves from `db_v1` to `db_v2`. Once all its tasks have `db_v2` and have stayed up for
the bake, `db_v2` is the *complete* version.
"""

from collections.abc import Collection, Sequence
from functools import lru_cache

from bridge.decide.context import Context
from bridge.decide.status.outcome.obstacles import note_on_guessed_worker, note_on_job_at_zero
from bridge.decide.versions.use import has_service_run_version
from bridge.model.cycle.conditions import Condition, ServiceCondition, ServiceEvidence
from bridge.model.cycle.rollout import Phase, RolloutStatus
from bridge.model.reasons import Reason, State
from bridge.model.stored.requests import RequestCommand
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.service_kinds import must_wait_until_version_is_confirmed
from bridge.model.swarm.view import SwarmView

_MAY_BE_INVALID = (Reason.LEASE_VANISHED, Reason.LEASE_UNSTABLE, Reason.CREDENTIAL_ENDED)

_shared_evidence = lru_cache(maxsize=256)(ServiceEvidence)
"""Returns one object for equal evidence, which thousands of services have."""


def complete_version(
    condition: Condition,
    versions: Sequence[SecretVersion],
    unconfirmed: Collection[str],
    context: Context,
) -> SecretVersion | None:
    """Return the only version in use, which is complete if each service's evidence says ``is_up``.

    The result is None while several versions are in use, or if there is any doubt.

    Args:
        versions: The secret's versions, newest first.
        unconfirmed: The ids of the credentials that somebody may have revoked.
    """
    swarm = context.swarm
    used = [
        version
        for version in versions
        if version.id in swarm.services_by_secret or version.id in swarm.secret_ids_of_live_tasks
    ]
    used = used or [version for version in versions if not version.is_lost_in_restore][:1]
    if len(used) != 1 or used[0].id in unconfirmed or _is_in_doubt(used[0], condition, context):
        return None
    return used[0]


def _is_in_doubt(version: SecretVersion, condition: Condition, context: Context) -> bool:
    swarm = context.swarm
    if version.quarantined or swarm.pending_request(RequestCommand.ROLLBACK, condition.name):
        return True  # services are about to leave it
    if must_wait_until_version_is_confirmed(version, swarm):
        return True  # some service's tasks have only exited with 0, which proves nothing
    if condition.delivery.crash_loop:
        return True  # tasks may be crashing, which another secret's rollout can hide
    for service in condition.services:
        may_fail = service.reason in (Reason.SERVICE_UNHEALTHY, Reason.KIND_UNKNOWN)
        if may_fail or service.state == State.ROLLING or service.version is None:
            return True
    # A synced secret only warns of earlier losses, which are replaced.
    only_warns = (condition.state, condition.reason) == (State.SYNCED, Reason.LEASE_UNSTABLE)
    return swarm.has_unparsed_objects or (condition.reason in _MAY_BE_INVALID and not only_warns)


def evidence_of(
    condition: ServiceCondition,
    complete: SecretVersion | None,
    rollout: RolloutStatus | None,
    context: Context,
) -> ServiceEvidence:
    """Return what a service shows about the result of ``complete_version``."""
    service = context.swarm.service_by_name.get(condition.name)
    job_note = note_on_job_at_zero(service, context.swarm) if service else None
    if not (service and complete and complete.id in service.secret_ids):
        return _shared_evidence(job_note=job_note)
    is_well = rollout is None or not (rollout.unhealthy or rollout.phase == Phase.UNKNOWN)
    resting = rollout.resting if rollout else 0
    return _shared_evidence(
        is_up=is_well and _do_all_tasks_run(complete, service, context.swarm, resting),
        guess=note_on_guessed_worker(service) if context.rollout.guesses_workers else None,
        job_note=job_note,
    )


def _do_all_tasks_run(
    version: SecretVersion, service: Service, swarm: SwarmView, resting: int
) -> bool:
    live = (task for task in swarm.tasks_by_service.get(service.id, ()) if task.live)
    tasks = [task for task in live if not task.is_stranded_on_lost_node]
    if version.is_rolling_to(service.id) or any(version.id not in t.secret_ids for t in tasks):
        return False  # such as a task with the hand-made secret from before the bridge
    if service.update_would_rerun:
        return version.is_rollout_complete or has_service_run_version(service, version, swarm)
    up = sum(task.running and not task.lost for task in tasks) + resting
    return version.is_rollout_complete and up >= service.desired_tasks
