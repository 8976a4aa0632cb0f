"""Recognises an outage that began with the bridge's own update, so that it can raise an alert.

Say that `api` is up, and is about to get `db_v2`. The bridge first writes the *was-up label* on
`db_v2`. If `api` is down while that label exists, its outage began with the update.

The label stays until the service has stayed up again, whatever verdicts, rollbacks and further
tries come in between. The tasks could not show how the outage began: a crash loop soon pushes the
last healthy task out of Swarm's history.
"""

from __future__ import annotations

from dataclasses import replace

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.situations.availability import (
    task_start_deadline,
    versions_with_label_about_service,
)
from bridge.decide.services.retired import is_rolled_back_by_swarm
from bridge.decide.services.start_times import measured_start_seconds
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.rollout import ROLLED_BACK, Phase
from bridge.model.reasons import Reason
from bridge.model.stored.outages import ServiceUpBeforeUpdate
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.versions.labels import WAS_UP


def time_last_up_before_update(version: SecretVersion, service_id: str) -> float | None:
    """Return when the service was last up before its update to the version.

    Return None if no label on the version records that.
    """
    labels = version.read_from.labels if version.read_from else {}
    text = labels.get(WAS_UP + service_id)
    return ServiceUpBeforeUpdate.read(text).at if text else None


def label_saying_service_was_up(rollout: ServiceRollout, binding: Binding) -> dict[str, str]:
    """Return the ``WAS_UP`` label, which records that the service was up just before its update.

    If the service is already down, an earlier update may have taken it down. Return a copy of that
    update's label then. Return an empty dict if there is no label to copy, or if the service is a
    job or has 0 replicas.
    """
    service = rollout.service
    if service.runs_to_completion or not service.desired_tasks:
        return {}
    if _are_all_desired_tasks_up(rollout) and not rollout.health.loop:
        start = measured_start_seconds(service, rollout.context)
        return {WAS_UP + service.id: ServiceUpBeforeUpdate(rollout.context.now, start).write()}
    # Copy the label, since the version that has it may be pruned before the outage ends.
    for version in binding.target.all_versions:
        if version.read_from and (text := version.read_from.labels.get(WAS_UP + service.id)):
            return {WAS_UP + service.id: text}
    return {}


def track_outage_after_update(rollout: ServiceRollout, down_since: float | None) -> None:
    """Note in the service's status whether its outage began with one of the bridge's updates.

    If so, ``status.down_after`` names the secrets of that update. Once the service has stayed up
    again, drop the labels that say it was up before the update.
    """
    labels = versions_with_label_about_service(rollout, WAS_UP)
    if not labels or rollout.service.is_inconsistent:
        return
    labelled = [version for version, _ in labels]
    since = min(rollout.context.now, *(ServiceUpBeforeUpdate.read(text).at for _, text in labels))

    if not _are_all_desired_tasks_up(rollout):
        rollout.wake_when_tasks_are_steady(rollout.observed.tasks)
        if _is_down_since_update(rollout, since, down_since) or _are_tasks_missing_due_to_failure(
            rollout, labelled, since
        ):
            secrets = tuple(dict.fromkeys(version.secret for version in labelled))
            rollout.status = replace(rollout.status, down_after=secrets)
            _copy_was_up_label_to_current_credentials(rollout, labelled, since)
    elif not (rollout.ready or rollout.is_in_progress or rollout.health.loop):
        _drop_was_up_labels_after_recovery(rollout, labelled, since)


def _is_down_since_update(
    rollout: ServiceRollout, updated_at: float, down_since: float | None
) -> bool:
    if down_since is None:
        return False
    if rollout.context.now >= task_start_deadline(rollout, updated_at):
        return True
    # The start gets its time if the service had only just come back, or has lost an old task.
    failures = rollout.health.failures
    return down_since >= updated_at and not any(task.created < updated_at for task in failures)


def _copy_was_up_label_to_current_credentials(
    rollout: ServiceRollout, labelled: list[SecretVersion], since: float
) -> None:
    """Copy the ``WAS_UP`` label to the credentials that the service has after Swarm's rollback.

    The label records that the service was up before the bridge's update. It is on the credential
    that failed, which will soon be pruned.
    """
    if rollout.ready or rollout.notes:
        return
    secrets = {version.secret for version in labelled}
    for version in rollout.versions:
        if version.leased and version.secret in secrets and version not in labelled:
            why = f"{rollout.service.name} is still down after its update"
            put = {WAS_UP + rollout.service.id: timestamp(since)}
            rollout.notes.append(
                Annotate.for_version(version, reason=Reason.SUPERSEDED, why=why, put=put)
            )


def _drop_was_up_labels_after_recovery(
    rollout: ServiceRollout, labelled: list[SecretVersion], since: float
) -> None:
    service, tasks = rollout.service, rollout.observed.tasks
    has_failed = any(version.has_failed for version in labelled)
    has_failed |= service.update in ROLLED_BACK  # a lost credential leaves the version unblamed
    if has_failed:  # older tasks may be up only thanks to their open connections
        tasks = tuple(task for task in tasks if task.created >= since)
    if not rollout.have_tasks_stayed_up(tasks, min(1, service.desired_tasks)):
        rollout.wake_when_tasks_are_steady(tasks)
        return
    why = f"{service.name} has stayed up since its update"
    drop = frozenset({WAS_UP + service.id})
    for version in labelled:
        rollout.notes.append(
            Annotate.for_version(version, reason=Reason.SUPERSEDED, why=why, drop=drop)
        )


def _are_all_desired_tasks_up(rollout: ServiceRollout) -> bool:
    return rollout.health.slots_up + rollout.status.resting >= rollout.service.desired_tasks


def _are_tasks_missing_due_to_failure(
    rollout: ServiceRollout, labelled: list[SecretVersion], since: float
) -> bool:
    """Return whether tasks are missing because of a failure, not just a ``stop-first`` update."""
    if not rollout.is_in_progress or rollout.status.phase == Phase.FAILED:
        return True
    # A task from before the update may be stopped or fail for a cause of its own.
    version_ids = {version.id for version in labelled}
    for task in rollout.health.failures:
        if task.state_at > since and (task.created >= since or task.secret_ids & version_ids):
            return True
    if is_rolled_back_by_swarm(rollout.service) and rollout.service.update_started >= since:
        return True
    # Swarm may keep no ended task, and one that never becomes healthy may not end at all.
    for version in labelled:
        stopped_at = version.failed_or_blocked_at(rollout.service.id)
        if stopped_at and parse_seconds(stopped_at) > since:
            return True
    return False
