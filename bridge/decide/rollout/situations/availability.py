"""Says whether a service is down, and since when.

Say that the only task of `api` never becomes healthy, and a deploy replaces it every two minutes.
Swarm shows no failure, nor whether a replaced task had ever come up. So the leader records each
*gap*, a time without a running task, in the label ``no_task``, whoever caused it:

    from       to         when
    up         starting   no task runs
    starting   up         a task runs
    starting   down       a task has failed, or the start is late
    down       up         a task has run for ``RECOVERY_PERIOD``

That a start is late is only a guess, so this state is only reported. Rules that act ask
``Health.is_down``.
"""

from __future__ import annotations

from collections.abc import Iterator

from bridge.decide.rollout.service import ServiceRollout
from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.outages import PeriodWithoutTask, ServiceUpBeforeUpdate
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS
from bridge.model.swarm.task_history import RECOVERY_PERIOD, TaskOutcome
from bridge.model.versions.labels import NO_TASK, WAS_UP

_START_TOLERANCE = 50.0
"""Seconds by which a start may outlast the expected one."""

_MIN_GAP_TO_RECORD = 10.0
"""Seconds for which a service may be starting without a task before a label records that."""

_Labels = list[tuple[SecretVersion, str]]


def track_downtime(rollout: ServiceRollout) -> tuple[float | None, list[Annotate]]:
    """Return since when the service is down, and the writes of its ``no_task`` label.

    That label records a period without a running task. The time is None if the service is not down,
    has a running task again, or had one until the update that is running.
    """
    stored = versions_with_label_about_service(rollout, NO_TASK)
    if rollout.service.is_inconsistent or not (stored or rollout.status.lacks_tasks):
        return None, []

    gaps = filter(None, (PeriodWithoutTask.read(text) for _, text in stored))
    gap = max(gaps, key=lambda gap: (gap.since, gap.is_down), default=None)
    gap = _current_period_without_task(rollout, gap)

    # During a repair, an old task may only be between two crashes.
    is_repair = any(change.was_unhealthy for change in rollout.status.changes)
    has_task_again = bool(rollout.observed.progress.good if is_repair else rollout.health.running)
    down_since = gap.since if gap and gap.is_down and not has_task_again else None
    if down_since is not None and (due := _deadline_of_start_after_recovery(rollout, down_since)):
        rollout.wake.append(due)
        down_since = None  # the label stays, in case this start fails too
    return down_since, list(_label_writes_for_period_without_task(rollout, gap, stored))


def _deadline_of_start_after_recovery(rollout: ServiceRollout, down_since: float) -> float | None:
    """Return until when a service may lack a task because an update stopped its working one.

    An outage stays recorded until a task has run for ``RECOVERY_PERIOD``, and the corrected value
    often comes sooner. The result is None if there is no such update, or its start has gone wrong.
    """
    labels = versions_with_label_about_service(rollout, WAS_UP)
    up_at = max((ServiceUpBeforeUpdate.read(text).at for _, text in labels), default=down_since)
    if up_at <= down_since or up_at < rollout.health.last_failure_at or not rollout.is_in_progress:
        return None
    due = task_start_deadline(rollout, up_at)
    return due if rollout.context.now < due else None


def versions_with_label_about_service(rollout: ServiceRollout, prefix: str) -> _Labels:
    """Return each version that has the label ``<prefix><service id>``, with that label's value."""
    label = prefix + rollout.service.id
    return [
        (version, version.read_from.labels[label])
        for binding in rollout.bindings.values()
        for version in binding.target.all_versions
        if version.read_from and label in version.read_from.labels
    ]


def task_start_deadline(rollout: ServiceRollout, since: float) -> float:
    """Return when a service that has been starting since ``since`` should have a running task."""
    service = rollout.service
    updates = [
        ServiceUpBeforeUpdate.read(text)
        for _, text in versions_with_label_about_service(rollout, WAS_UP)
    ]
    latest = max(updates, key=lambda update: update.at, default=ServiceUpBeforeUpdate(since))
    if latest.due is not None:
        return latest.due
    if latest.start is not None:
        allowed = latest.start + _START_TOLERANCE
    else:
        allowed = max(
            RECOVERY_PERIOD, service.start_period, service.probe_interval + _START_TOLERANCE
        )

    # The clock stands while Swarm stops the old task or pulls an image, up to `rollout.timeout`.
    timeout = rollout.context.rollout.timeout
    coming = (task for task in rollout.observed.tasks if task.is_starting and not task.lost)
    waits = (
        timeout if task.unstarted else task.state_at - max(task.created, since) for task in coming
    )
    return since + allowed + max(0.0, min(waits, default=0.0))


def _current_period_without_task(
    rollout: ServiceRollout, gap: PeriodWithoutTask | None
) -> PeriodWithoutTask | None:
    """Return the service's present period without a running task; None if the service is up.

    ``gap`` is the period that was stored earlier, if any.

    The period is marked as down once a task has failed, or the start takes too long. It then goes
    on until a task has run for ``RECOVERY_PERIOD``.
    """
    service, now = rollout.service, rollout.context.now
    if service.runs_to_completion or not service.desired_tasks or rollout.status.resting:
        return None  # it needs no running task
    if gap and _was_service_up_after(rollout, gap.since):
        gap = None  # it ended while no bridge was running
    if rollout.health.running:
        recovered_at = rollout.health.up_since() + RECOVERY_PERIOD
        if gap and gap.is_down and now < recovered_at:
            rollout.wake.append(recovered_at)
            return gap
        return None
    gap = gap or _new_period_without_task(rollout)
    due = task_start_deadline(rollout, gap.since)
    if gap.is_down or rollout.health.is_down or now >= due:
        return PeriodWithoutTask(gap.since, is_down=True)
    rollout.wake += (gap.since + _MIN_GAP_TO_RECORD, due)
    return gap


def _new_period_without_task(rollout: ServiceRollout) -> PeriodWithoutTask:
    """Return a new record of a period in which the service has no running task.

    The period begins at the last second in which a task may have been running.
    """
    tasks, now = rollout.observed.tasks, rollout.context.now
    times = [task.created if task.is_starting else task.written for task in tasks]
    if any(task.running for task in tasks):
        times.append(now)  # its node has only just been lost
    if not any(task.is_starting for task in tasks):
        times.append(rollout.service.written)  # Swarm may be about to create one
    since = int(max(times) or now)
    if now >= since + 2 * _MIN_GAP_TO_RECORD:
        # The label is overdue, as after an upgrade, so its absence does not show a recovery.
        failed_at = rollout.health.last_failure_at
        if rollout.health.recent_failures and not _was_service_up_after(rollout, failed_at):
            return PeriodWithoutTask(int(failed_at), is_down=True)
    return PeriodWithoutTask(since, is_down=False)


def _was_service_up_after(rollout: ServiceRollout, since: float) -> bool:
    """Return whether the task history shows that the service was up at some time after ``since``.

    The evidence is a task that stayed up until an update replaced it.
    """
    service = rollout.service
    # Its health check would have stopped a task that failed to come up for so long.
    in_vain = (
        service.start_period + (service.unhealthy_after or RECENT_FAILURE_SECONDS) + RECOVERY_PERIOD
    )
    for task in rollout.history.tasks_with_outcome([TaskOutcome.REPLACED]):
        if task.state_at - max(task.created, since) > in_vain:
            return True
    stopping = (
        task for task in rollout.observed.tasks if task.state == "running" and task.should_stop
    )
    return any(since < task.state_at <= task.written - RECOVERY_PERIOD for task in stopping)


def _label_writes_for_period_without_task(
    rollout: ServiceRollout, gap: PeriodWithoutTask | None, stored: _Labels
) -> Iterator[Annotate]:
    """Yield the label writes that record the service's period without a running task.

    The ``no_task`` label goes on a version in the spec, because such a version is never pruned. The
    label is dropped if ``gap`` is None, or if the service has only been starting for a few seconds.
    """
    service, versions = rollout.service, rollout.versions
    label = NO_TASK + service.id
    if gap is None or (not gap.is_down and rollout.context.now < gap.since + _MIN_GAP_TO_RECORD):
        why = f"{service.name} has stopped waiting for a task"
        for version, _ in stored:
            yield Annotate.for_version(
                version, reason=Reason.SUPERSEDED, why=why, drop=frozenset({label})
            )
    elif versions and not any((version, gap.write()) in stored for version in versions):
        why = f"{service.name} has no task"
        labelled_version = min(versions, key=lambda version: version.secret)
        yield Annotate.for_version(
            labelled_version, reason=Reason.SUPERSEDED, why=why, put={label: gap.write()}
        )
