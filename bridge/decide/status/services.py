"""Builds the condition of one service with regard to one secret."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import lru_cache

from bridge.decide.context import Context
from bridge.decide.rollout.judging.records import last_rollout_event_at
from bridge.decide.status.lost_tasks import with_lost_task_warning
from bridge.decide.status.status_row import ServiceOfSecret
from bridge.model.cycle.conditions import ServiceCondition, ServiceFailure
from bridge.model.cycle.findings import StatusFinding, outranked_findings, top_ranked
from bridge.model.cycle.rollout import RolloutStatus
from bridge.model.reasons import Reason, State
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service, Task
from bridge.model.versions.version_name import VersionName


def service_condition(
    service_row: ServiceOfSecret,
    versions: Sequence[SecretVersion],
    context: Context,
    *,
    status: RolloutStatus | None,
    lost_tasks: Iterable[Task],
) -> ServiceCondition:
    """Return a service's condition: its top-ranked finding, its task counts and its rollout phase.

    Args:
        lost_tasks: The tasks of any service that may run a former version on a lost node.
    """
    shown = top_ranked(service_row.findings)
    service = context.swarm.service_by_name.get(service_row.name)
    own_lost_tasks = [task for task in lost_tasks if service and task.service_id == service.id]
    reason, message = with_lost_task_warning(shown, own_lost_tasks, context.swarm)
    return ServiceCondition(
        name=service_row.name,
        version=service_row.version,
        state=shown.state,
        reason=reason,
        message=message,
        tasks=_task_counts(service_row, shown, service, versions, context) if service else None,
        changed=last_rollout_event_at(service, versions) if service else None,
        asked_by=service_row.asked_by,
        phase=status.phase if status else None,
        is_named=shown.is_named,
        steps=shown.steps,
        outranked=tuple(outranked_findings(service_row.findings, shown)),
        hidden_failure=_failure_not_shown_in_status(service_row, shown, status),
        version_name=_name_of_version_in_spec(service_row, service, versions) if service else None,
    )


def _task_counts(
    service_row: ServiceOfSecret,
    shown: StatusFinding,
    service: Service,
    versions: Sequence[SecretVersion],
    context: Context,
) -> tuple[int, int]:
    """Return how many tasks run with the version in a service's spec, and how many should."""
    version_ids = service.secret_ids.intersection(version.id for version in versions)
    # A service on a hand-made secret has no version to count, and 0/2 would read as an outage.
    is_on_hand_made = shown.reason == Reason.HAND_MADE_IN_USE and service_row.version is None
    running = context.health_of(service).running if version_ids or is_on_hand_made else ()
    ready = sum(version_ids <= task.secret_ids for task in running)
    return _cached_task_count_pair(ready, service.desired_tasks)


def _name_of_version_in_spec(
    service_row: ServiceOfSecret, service: Service, versions: Sequence[SecretVersion]
) -> VersionName | None:
    for version in versions:
        if version.identity.version == service_row.version and version.id in service.secret_ids:
            return version.name
    return None


def _failure_not_shown_in_status(
    service_row: ServiceOfSecret, shown: StatusFinding, status: RolloutStatus | None
) -> ServiceFailure | None:
    """Return a service's failure if its status shows something else, such as a running update.

    The result is None if the service has not failed, or if its status is ``Degraded`` anyway.
    """
    if shown.state == State.DEGRADED:
        return None
    if status and shown.secret in status.failures:
        return ServiceFailure(status.failures[shown.secret], "it has to leave a failed version")
    for finding in outranked_findings(service_row.findings, shown):
        if finding.state == State.DEGRADED and finding.reason == Reason.SERVICE_UNHEALTHY:
            return ServiceFailure(finding.reason, finding.message)
    return None


@lru_cache(maxsize=1024)
def _cached_task_count_pair(ready: int, desired: int) -> tuple[int, int]:
    """Return a cached pair, to save memory: thousands of conditions have the same counts."""
    return ready, desired
