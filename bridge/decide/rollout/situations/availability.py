"""Records a service's outages and restarts in labels, since Swarm's task history forgets them.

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

An outage that began with the bridge's own update raises an alert.
Say that `api` is up, and is about to get `db_v2`. The bridge first writes the *was-up label* on
`db_v2`. If `api` is down while that label exists, its outage began with the update.

The label stays until the service has stayed up again, whatever verdicts, rollbacks and further
tries come in between. The tasks could not show how the outage began: a crash loop soon pushes the
last healthy task out of Swarm's history.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from itertools import pairwise

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.labels import drop_labels, put_label
from bridge.decide.rollout.service import Assessment, Conclusion, ServiceRollout
from bridge.decide.services.retired import is_rolled_back_by_swarm
from bridge.decide.services.start_times import measured_start_seconds
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.rollout import ROLLED_BACK, Phase
from bridge.model.stored.outages import (
    PeriodWithoutTask,
    Restarts,
    ServiceUpBeforeUpdate,
    read_restarts,
    write_restarts,
)
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS
from bridge.model.swarm.task_history import RECOVERY_PERIOD, TaskOutcome
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.versions.labels import NO_TASK, RESTARTS, WAS_UP

_START_TOLERANCE = 50.0
"""Seconds by which a start may outlast the expected one."""

_MIN_GAP_TO_RECORD = 10.0
"""Seconds for which a service may be starting without a task before a label records that."""

_MAX_TRACKED_SLOTS = 10

_QUIET_INTERVALS = 3
"""A loop is over once no restart has come for this many of its intervals between restarts."""

_Labels = list[tuple[SecretVersion, str]]


def track_outages(
    rollouts: Iterable[ServiceRollout],
) -> tuple[list[ServiceRollout], list[Annotate]]:
    """Return each service with what is known of its outage, and the labels that record outages."""
    tracked = []
    notes: list[Annotate] = []
    for rollout, gap_notes in map(_track_downtime, rollouts):
        tracked.append(_track_outage_after_update(rollout))
        notes += (*_record_restarts(rollout), *gap_notes)
    return tracked, notes


def _track_downtime(rollout: ServiceRollout) -> tuple[ServiceRollout, list[Annotate]]:
    """Return the rollout with its ``down_since``, and the writes of its ``no_task`` label.

    That label records a period without a running task. The time is None if the service is not down,
    has a running task again, or had one until the update that is running.
    """
    stored = _versions_with_label(rollout.all_versions, NO_TASK + rollout.service.id)
    if rollout.service.is_inconsistent or not (stored or rollout.status.lacks_tasks):
        return rollout, []

    gaps = filter(None, (PeriodWithoutTask.read(text) for _, text in stored))
    gap = max(gaps, key=lambda gap: (gap.since, gap.is_down), default=None)
    gap = _current_period_without_task(rollout, gap)
    wake = _times_when_period_may_change(rollout, gap) if gap else []

    # During a repair, an old task may only be between two crashes.
    is_repair = any(change.was_unhealthy for change in rollout.status.changes)
    has_task_again = bool(rollout.observed.progress.good if is_repair else rollout.health.running)
    down_since = gap.since if gap and gap.is_down and not has_task_again else None
    if down_since is not None and (due := _deadline_of_start_after_recovery(rollout, down_since)):
        wake.append(due)
        down_since = None  # the label stays, in case this start fails too
    rollout = replace(rollout.concluding(wake), down_since=down_since)
    return rollout, list(_label_writes_for_period_without_task(rollout, gap, stored))


def _times_when_period_may_change(rollout: Assessment, gap: PeriodWithoutTask) -> list[float]:
    if rollout.health.running:
        return [rollout.health.up_since() + RECOVERY_PERIOD]
    return (
        []
        if gap.is_down
        else [gap.since + _MIN_GAP_TO_RECORD, task_start_deadline(rollout, gap.since)]
    )


def _deadline_of_start_after_recovery(rollout: Assessment, down_since: float) -> float | None:
    """Return until when a service may lack a task because an update stopped its working one.

    An outage stays recorded until a task has run for ``RECOVERY_PERIOD``, and the corrected value
    often comes sooner. The result is None if there is no such update, or its start has gone wrong.
    """
    up_at = _latest_update_that_found_service_up(rollout, otherwise=down_since).at
    if up_at <= down_since or up_at < rollout.health.last_failure_at or not rollout.is_in_progress:
        return None
    due = task_start_deadline(rollout, up_at)
    return due if rollout.context.now < due else None


def _versions_with_label(versions: Iterable[SecretVersion], label: str) -> _Labels:
    """Return each version that has a label, with that label's value."""
    return [
        (version, version.read_from.labels[label])
        for version in versions
        if version.read_from and label in version.read_from.labels
    ]


def _latest_update_that_found_service_up(
    rollout: Assessment, *, otherwise: float
) -> ServiceUpBeforeUpdate:
    """Return the newest was-up label. It shows that any outage from an earlier update had ended."""
    labels = _versions_with_label(rollout.all_versions, WAS_UP + rollout.service.id)
    updates = (ServiceUpBeforeUpdate.read(text) for _, text in labels)
    return max(updates, key=lambda update: update.at, default=ServiceUpBeforeUpdate(otherwise))


def task_start_deadline(rollout: Assessment, since: float) -> float:
    """Return when a service that has been starting since ``since`` should have a running task."""
    service = rollout.service
    latest = _latest_update_that_found_service_up(rollout, otherwise=since)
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
    rollout: Assessment, gap: PeriodWithoutTask | None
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
        has_recovered = now >= rollout.health.up_since() + RECOVERY_PERIOD
        return gap if gap and gap.is_down and not has_recovered else None
    gap = gap or _new_period_without_task(rollout)
    due = task_start_deadline(rollout, gap.since)
    if gap.is_down or rollout.health.is_down or now >= due:
        return PeriodWithoutTask(gap.since, is_down=True)
    return gap


def _new_period_without_task(rollout: Assessment) -> PeriodWithoutTask:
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


def _was_service_up_after(rollout: Assessment, since: float) -> bool:
    """Return whether the task history shows that the service was up at some time after ``since``.

    The evidence is a task that stayed up until an update replaced it.
    """
    service = rollout.service
    # Its health check would have stopped a task that failed to come up for so long.
    in_vain = (
        service.start_period + (service.unhealthy_after or RECENT_FAILURE_SECONDS) + RECOVERY_PERIOD
    )
    replaced = rollout.history.tasks_with_outcome([TaskOutcome.REPLACED])
    if any(task.state_at - max(task.created, since) > in_vain for task in replaced):
        return True
    stopping = (
        task for task in rollout.observed.tasks if task.state == "running" and task.should_stop
    )
    return any(since < task.state_at <= task.written - RECOVERY_PERIOD for task in stopping)


def _label_writes_for_period_without_task(
    rollout: Assessment, gap: PeriodWithoutTask | None, stored: _Labels
) -> Iterator[Annotate]:
    """Yield the label writes that record the service's period without a running task.

    The ``no_task`` label goes on a version in the spec, because such a version is never pruned. The
    label is dropped if ``gap`` is None, or if the service has only been starting for a few seconds.
    """
    service, versions = rollout.service, rollout.versions
    label = NO_TASK + service.id
    if gap is None or (not gap.is_down and rollout.context.now < gap.since + _MIN_GAP_TO_RECORD):
        why = f"{service.name} has stopped waiting for a task"
        yield from (drop_labels(version, [label], why) for version, _ in stored)
    elif versions and not any((version, gap.write()) in stored for version in versions):
        labelled_version = min(versions, key=lambda version: version.secret)
        yield put_label(labelled_version, label, gap.write(), f"{service.name} has no task")


def time_last_up_before_update(version: SecretVersion, service_id: str) -> float | None:
    """Return when the service was last up before its update to the version.

    Return None if no label on the version records that.
    """
    labels = _versions_with_label([version], WAS_UP + service_id)
    return next((ServiceUpBeforeUpdate.read(text).at for _, text in labels), None)


def label_saying_service_was_up(rollout: Assessment, binding: Binding) -> dict[str, str]:
    """Return the ``WAS_UP`` label, which records that the service was up just before its update.

    If the service is already down, an earlier update may have taken it down. Return a copy of that
    update's label then. Return an empty dict if there is no label to copy, or if the service is a
    job or has 0 replicas.
    """
    service = rollout.service
    if service.runs_to_completion or not service.desired_tasks:
        return {}
    label = WAS_UP + service.id
    if _are_all_desired_tasks_up(rollout) and not rollout.health.loop:
        start = measured_start_seconds(service, rollout.context)
        return {label: ServiceUpBeforeUpdate(rollout.context.now, start).write()}
    # Copy the label, since the version that has it may be pruned before the outage ends.
    stored = _versions_with_label(binding.target.all_versions, label)
    return next(({label: text} for _, text in stored), {})


def _track_outage_after_update(rollout: ServiceRollout) -> ServiceRollout:
    """Note in the service's status whether its outage began with one of the bridge's updates.

    If so, ``status.down_after`` names the secrets of that update. Once the service has stayed up
    again, drop the labels that say it was up before the update.
    """
    labels = _versions_with_label(rollout.all_versions, WAS_UP + rollout.service.id)
    labelled = [version for version, _ in labels]
    if not labelled or rollout.service.is_inconsistent:
        return rollout
    now = rollout.context.now
    since = min(now, _latest_update_that_found_service_up(rollout, otherwise=now).at)

    if not _are_all_desired_tasks_up(rollout):
        rollout = rollout.concluding(rollout.when_tasks_are_steady(rollout.observed.tasks))
        if _is_down_since_update(rollout, since) or _are_tasks_missing_due_to_failure(
            rollout, labelled, since
        ):
            secrets = tuple(dict.fromkeys(version.secret for version in labelled))
            rollout = replace(rollout, status=replace(rollout.status, down_after=secrets))
            return rollout.concluding(
                _copy_was_up_label_to_current_credentials(rollout, labelled, since)
            )
    elif not (rollout.ready or rollout.is_in_progress or rollout.health.loop):
        return rollout.concluding(_drop_was_up_labels_after_recovery(rollout, labelled, since))
    return rollout


def _is_down_since_update(rollout: ServiceRollout, updated_at: float) -> bool:
    if rollout.down_since is None:
        return False
    if rollout.context.now >= task_start_deadline(rollout, updated_at):
        return True
    # The start gets its time if the service had only just come back, or has lost an old task.
    failures = rollout.health.failures
    return rollout.down_since >= updated_at and not any(
        task.created < updated_at for task in failures
    )


def _copy_was_up_label_to_current_credentials(
    rollout: ServiceRollout, labelled: list[SecretVersion], since: float
) -> Iterator[Annotate]:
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
            yield put_label(version, WAS_UP + rollout.service.id, timestamp(since), why)


def _drop_was_up_labels_after_recovery(
    rollout: Assessment, labelled: list[SecretVersion], since: float
) -> Iterable[Conclusion]:
    service, tasks = rollout.service, rollout.observed.tasks
    has_failed = any(version.has_failed for version in labelled)
    has_failed |= service.update in ROLLED_BACK  # a lost credential leaves the version unblamed
    if has_failed:  # older tasks may be up only thanks to their open connections
        tasks = tuple(task for task in tasks if task.created >= since)
    if not rollout.have_tasks_stayed_up(tasks, min(1, service.desired_tasks)):
        return rollout.when_tasks_are_steady(tasks)
    why = f"{service.name} has stayed up since its update"
    return [drop_labels(version, [WAS_UP + service.id], why) for version in labelled]


def _are_all_desired_tasks_up(rollout: Assessment) -> bool:
    return rollout.health.slots_up + rollout.status.resting >= rollout.service.desired_tasks


def _are_tasks_missing_due_to_failure(
    rollout: Assessment, labelled: list[SecretVersion], since: float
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
    stopped_at = (version.failed_or_blocked_at(rollout.service.id) for version in labelled)
    return any(at and parse_seconds(at) > since for at in stopped_at)


def time_when_suspected_crash_loop_is_over(rollout: Assessment) -> float | None:
    """Return when a crash loop that the tasks do not prove will count as over; None without one.

    Swarm's short task history may hide the loop. Two restarts in one slot then count as one, and
    the time of the earlier restart is read from a label.
    """
    service = rollout.service
    if service.is_inconsistent or service.update_would_rerun:
        return None
    if rollout.health.loop or rollout.status.changes:
        return None  # the loop itself, or the verdict on the rollout, says more
    if loop := rollout.health.suspected_loop:
        return loop.expires_at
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


def _record_restarts(rollout: Assessment) -> Iterator[Annotate]:
    """Yield label writes that record task restarts which Swarm's task history is too short for.

    Say that its limit is below 3, and `api` is in a crash loop. Each read then shows only one young
    task. The leader stores that task's creation time, so that every process recognises the next
    young task as a further restart. No version is blamed on this evidence.
    """
    service, version = rollout.service, _version_to_label(rollout)
    if version is None or service.is_inconsistent:
        return
    stored = _stored_restarts(rollout, version)
    restarts = _with_new_restarts(stored, rollout)
    if restarts != stored:
        why = f"Swarm has replaced a task of {service.name}, and kept no history of it"
        yield put_label(version, RESTARTS + service.id, write_restarts(restarts), why)


def _version_to_label(rollout: Assessment) -> SecretVersion | None:
    """Return the version that stores a server's restarts; None without an unexplained restart."""
    if not (rollout.health.unexplained_restarts and rollout.service.is_server):
        return None
    return min(rollout.versions, key=lambda version: version.secret, default=None)


def _stored_restarts(rollout: Assessment, version: SecretVersion) -> Restarts:
    """Return the service's recent restarts since its latest update, as stored in a label."""
    service, context = rollout.service, rollout.context
    labels = context.swarm.secret_by_id[version.id].labels
    since = max(service.update_started, context.now - RECENT_FAILURE_SECONDS)
    return {
        slot: recent
        for slot, times in read_restarts(labels.get(RESTARTS + service.id, "{}")).items()
        if (recent := tuple(time for time in times if time > since))
    }


def _with_new_restarts(stored: Restarts, rollout: Assessment) -> Restarts:
    """Return the last two restart times of each slot, from the label and the present tasks."""
    restarts = dict(stored)
    for task in rollout.health.unexplained_restarts:
        slot = str(task.slot or task.node)
        if slot in restarts or len(restarts) < _MAX_TRACKED_SLOTS:
            restarts[slot] = tuple(sorted({*restarts.get(slot, ()), task.created})[-2:])
    return restarts
