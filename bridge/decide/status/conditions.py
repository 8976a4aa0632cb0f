"""Builds the condition of a secret and of each of its services, from their top-ranked findings."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import lru_cache

from bridge.decide.context import Context
from bridge.decide.credentials.deadlines import lease_conditions_of_removed_entry
from bridge.decide.hand_made import first_start_copies
from bridge.decide.rollout.judging.records import last_rollout_event_at
from bridge.decide.status.advice_facts import (
    case_specific_advice,
    expiry_if_replacement_is_held,
    root_cause_of,
    unrevoked_credentials,
    with_advice_facts,
    with_causes_in_message,
)
from bridge.decide.status.findings import SecretFindings
from bridge.decide.status.hand_made import hand_made_uses
from bridge.decide.status.status_row import ServiceOfSecret, StatusRow
from bridge.decide.status.unchecked import why_value_is_unchecked
from bridge.decide.versions.content_age import oldest_running_content_date, oldest_running_version
from bridge.decide.versions.target import SecretTarget
from bridge.model.cycle.actions import MintGeneration
from bridge.model.cycle.conditions import Condition, ServiceCondition
from bridge.model.cycle.findings import StatusFinding, outranked_findings, top_ranked
from bridge.model.cycle.rollout import RolloutStatus
from bridge.model.reasons import Reason, State
from bridge.model.stored.history import VersionHistory
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service, Task
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.names import rotation_name
from bridge.model.versions.source import ROLE_PATH_CREATED, Identity, Source
from bridge.model.versions.version_name import VersionName


def build_condition(
    row: StatusRow,
    findings: SecretFindings,
    rollouts: Mapping[str, RolloutStatus],
    context: Context,
) -> Condition:
    """Return a secret's condition; ``rollouts`` has the status of each service, by name."""
    name, target = row.name, row.target
    swarm = context.swarm
    shown = findings.shown
    stored = swarm.versions_of(context.instance, name)
    lost_tasks = _outdated_tasks_on_down_nodes(
        name, (service.name for service in row.services), context
    )
    services = tuple(
        _service_condition(
            service, stored, context, status=rollouts.get(service.name), lost_tasks=lost_tasks
        )
        for service in findings.services
    )
    reason, message = _with_lost_task_warning(shown, lost_tasks, swarm)
    message = with_causes_in_message(message, row, shown)

    versions = target.all_versions if target else context.unconfigured_versions.get(name, ())
    ageless_files = target.secret.never_rotated_files if target else None
    source = _source_of(row, stored, context)
    running = oldest_running_version(versions, context.world)
    condition = Condition(
        name=name,
        state=shown.state,
        reason=reason,
        message=message,
        cause=root_cause_of(row, findings, context),
        outranked=tuple(outranked_findings(findings.secret_findings, shown)),
        services=services,
        source=source,
        kind=target.secret.kind if target else "",
        vault_version=row.vault_version,
        running_version=running.version if running else None,
        versions=_version_numbers(versions, target),
        running_name=_running_version_name(running, versions, context),
        version_names=_version_names(versions),
        has_files=bool(versions and versions[0].file),
        hand_made=hand_made_uses(name, source, context),
        first_start_copies=first_start_copies(name, swarm),
        rotation=_name_of_latest_rotation(target, context.instance),
        created=oldest_running_content_date(versions, context.world, ageless_files),
        changed=_last_change_at(services, stored),
        overdue_at=row.age.overdue_at if row.age else None,
        overdue=row.is_overdue,
        certificate_expires=row.age.certificate_expires if row.age else None,
        leases=row.leases
        if target
        else lease_conditions_of_removed_entry(row.leases, row.deadlines),
        unchecked=why_value_is_unchecked(stored, swarm),
        has_lost_credential=row.has_service_with_lost_credential(),
        deadline=expiry_if_replacement_is_held(row, context),
        unrevoked=tuple(unrevoked_credentials(row.holds, swarm)),
        own_steps=case_specific_advice(row, services, context),
    )
    return with_advice_facts(condition, row, swarm)


def _source_of(
    row: StatusRow, versions: Sequence[SecretVersion], context: Context
) -> Source | None:
    if row.target:
        return row.target.secret.source
    if versions:
        return versions[0].identity.source
    folders = [tree.folder for tree in context.desired.trees if tree.name == row.name]
    return folders[0] if len(folders) == 1 else None  # trees may share a pattern


def _last_change_at(
    services: Iterable[ServiceCondition], versions: Iterable[SecretVersion]
) -> float | None:
    """Return the time of a secret's latest change; None if none is known.

    It counts as a change when a version is created, marked good or set aside, and when a rollout
    starts or ends.
    """
    changes = [service.changed for service in services if service.changed is not None]
    changes += [VersionHistory(version).changed_at for version in versions]
    return max(changes, default=None)


def _version_numbers(
    versions: Sequence[SecretVersion], target: SecretTarget | None
) -> tuple[int, ...]:
    """Return the numbers of a secret's versions, the oldest first.

    If the secret is configured, ``versions`` must be ordered newest first. If it has left the
    configuration, ``target`` is None, and ``versions`` may come in any order.
    """
    numbers = [version.identity.version for version in reversed(versions)]
    return _shared_tuple(*(dict.fromkeys(numbers) if target else sorted(numbers)))


def _version_names(versions: Sequence[SecretVersion]) -> tuple[VersionName, ...]:
    if not any(version.name.docker_name for version in versions):
        return ()  # the usual case, in which a tuple for each secret would only cost memory
    return tuple(version.name for version in reversed(versions))


def _running_version_name(
    running: Identity | None, versions: Sequence[SecretVersion], context: Context
) -> VersionName | None:
    for version in reversed(versions):
        if version.id in context.swarm.secret_ids_of_live_tasks and version.identity == running:
            return version.name
    return None


def _name_of_latest_rotation(target: SecretTarget | None, instance: str) -> str:
    """Return the name of the rotation to a secret's newest version, such as ``shop_db@7-k3qz``.

    Logs and reports identify the rotation by this name. It is empty if there is no version.
    """
    if target is None:
        return ""
    name = target.secret.name
    if isinstance(mint := target.create, MintGeneration):
        identity = Identity(mint.source, ROLE_PATH_CREATED, mint.version, ROLE_PATH_CREATED)
        return rotation_name(instance, name, identity)
    newest = target.versions[0] if target.versions else None
    if target.current and (newest is None or target.current > newest.identity):
        return rotation_name(instance, name, target.current)  # it is not mirrored yet
    return newest.rotation if newest else ""


def _service_condition(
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
    reason, message = _with_lost_task_warning(shown, own_lost_tasks, context.swarm)
    in_spec = service.secret_ids if service else ()
    names = (
        v.name for v in versions if v.id in in_spec and v.identity.version == service_row.version
    )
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
        version_name=next(names, None),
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
    return _shared_pair(ready, service.desired_tasks)


def _failure_not_shown_in_status(
    service_row: ServiceOfSecret, shown: StatusFinding, status: RolloutStatus | None
) -> StatusFinding | None:
    """Return a service's failure if its status shows something else, such as a running update.

    The result is None if the service has not failed, or if its status is ``Degraded`` anyway.
    """
    if shown.state == State.DEGRADED:
        return None
    if status and shown.secret in status.failures:
        return replace(
            shown,
            state=State.DEGRADED,
            reason=status.failures[shown.secret],
            message="it has to leave a failed version",
        )
    for finding in outranked_findings(service_row.findings, shown):
        if finding.state == State.DEGRADED and finding.reason == Reason.SERVICE_UNHEALTHY:
            return finding
    return None


@lru_cache(maxsize=256)
def _shared_tuple(*numbers: int) -> tuple[int, ...]:
    """Return one tuple for equal numbers: thousands of secrets have the same few versions."""
    return numbers


@lru_cache(maxsize=1024)
def _shared_pair(ready: int, desired: int) -> tuple[int, int]:
    """Return one pair for equal counts of tasks, which thousands of services have."""
    return ready, desired


_MAX_TASKS_IN_MESSAGE = 10
"""Most tasks that a message lists for one node."""

_SHORT_ID_LENGTH = 12
"""The length of a task's id in ``docker service ps``."""


def _outdated_tasks_on_down_nodes(
    secret: str, service_names: Iterable[str], context: Context
) -> list[Task]:
    """Return the tasks on nodes that are down which may still run a former version of a secret."""
    swarm = context.swarm
    if not swarm.lost_tasks:
        return []
    version_ids = {version.id for version in swarm.versions_of(context.instance, secret)}
    behind: set[Task] = set()
    # The task's own version may be unknown: it was hand-made, or somebody has removed it.
    for name in service_names:
        if service := swarm.service_by_name.get(name):
            in_spec = version_ids & service.secret_ids
            tasks = swarm.tasks_by_service.get(service.id, ())
            behind.update(task for task in tasks if not in_spec <= task.secret_ids)
    # Or its service was removed, or no longer takes the secret.
    for version_id in version_ids:
        if version_id not in swarm.services_by_secret:
            behind.update(swarm.tasks_by_secret.get(version_id, ()))
    return [task for task in behind if task.live and task.lost]


def _with_lost_task_warning(
    shown: StatusFinding, tasks: Sequence[Task], swarm: SwarmView
) -> tuple[Reason, str]:
    """Return a finding's reason and message, with a warning about old tasks on nodes that are down.

    Swarm has replaced such a task, but a node that is only cut off keeps it running. The node may
    never return, so the secret is ``Synced`` all the same. The warning is appended to the message,
    so that no other warning hides it. The reason ``UpToDate`` becomes ``NodeLost``.
    """
    if not tasks or shown.state != State.SYNCED:
        return shown.reason, shown.message
    by_node: dict[str, list[str]] = {}
    for task in tasks:
        service = swarm.service_by_id.get(task.service_id)
        name = service.name if service else "a removed service"
        node = swarm.node_names.get(task.node, task.node)
        by_node.setdefault(node, []).append(f"task {task.id[:_SHORT_ID_LENGTH]} of {name}")
    warnings = []
    for node, names in sorted(by_node.items()):
        listed = ", ".join(sorted(names)[:_MAX_TASKS_IN_MESSAGE])
        if len(names) > _MAX_TASKS_IN_MESSAGE:
            listed += f" and {len(names) - _MAX_TASKS_IN_MESSAGE} more"
        warnings.append(
            f"{listed} may still run a former version on the node {node}, which is down"
        )
    message = "; ".join(filter(None, (shown.message, *warnings)))
    reason = Reason.NODE_LOST if shown.reason == Reason.UP_TO_DATE else shown.reason
    return reason, message
