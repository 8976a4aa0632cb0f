"""Says whether a service that is down gets a version again that it has failed on, as a repair.

Say that `api` failed on `db_v2` and was rolled back, but its tasks keep crashing on `db_v1` too.
Perhaps the old password is already revoked. Another try of `db_v2` then stops no healthy task, and
may bring the service back.
"""

from bridge.decide.context import Context
from bridge.model.cycle.rollout import ROLLED_BACK
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service

MAX_TRIES_IN_OUTAGE = 200
"""About a day's worth. Both versions are then taken to be bad, and only `retry` starts another."""


def should_retry_as_repair(version: SecretVersion, service: Service, context: Context) -> bool:
    """Return whether to give a service a version again that has failed on it before.

    That is so if the service's tasks keep failing without the version too, so that another try may
    repair the service. The version must have a try left, or an operator must have run `retry`.
    """
    if version.id in service.secret_ids or not _may_be_retried_as_repair(version, service):
        return False
    if service.runs_to_completion or not service.desired_tasks:
        return False
    health = context.health_of(service)
    # A rollback that Swarm has paused leaves tasks on the version; those say nothing against it.
    if any(version.id not in task.secret_ids for task in health.steady):
        return False
    return health.has_failing_slot


def _may_be_retried_as_repair(version: SecretVersion, service: Service) -> bool:
    if not version.is_quarantined_for(service.id):
        # `retry` has lifted its quarantine, and must not make the service wait for a window.
        return bool(version.failure_cleared_at and version.pending_request_for(service.id))
    tries = version.retry_record_for(service.id)
    if (
        tries is None
        or tries.count >= MAX_TRIES_IN_OUTAGE
        or not version.will_be_retried_on(service.id)
    ):
        return False
    by_operator = service.update in ROLLED_BACK and service.previous is not None
    return service.matches_template_hash(tries.template_hash) and not by_operator
