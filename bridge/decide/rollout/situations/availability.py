"""Says whether a service is down, and since when.

Say that the only task of `api` starts in vain, and a deploy replaces it every two minutes. Swarm
shows no failure, nor whether a replaced task had ever come up. So the leader keeps the answer in
the label ``no_task``, whoever caused the gap:

    from       to         when
    up         starting   no task runs
    starting   up         a task runs
    starting   down       a task has failed, or the start is late
    down       up         a task has run for ``RECOVERED``

Lateness is a guess, so the answer is only reported. Rules that act ask ``TaskHistory.is_down``.
"""

from __future__ import annotations

from collections.abc import Iterator

from bridge.decide.rollout.service import ServiceRollout
from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.stored.outages import Gap, WasUp
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import LATELY
from bridge.model.swarm.task_history import RECOVERED, TaskOutcome
from bridge.model.versions.labels import NO_TASK, WAS_UP

_LATE = 50.0
"""Seconds by which a start may outlast the expected one."""

_BRIEF = 10.0
"""Seconds of a start that are not worth a write."""

_Labels = list[tuple[SecretVersion, str]]


def follow_gap(rollout: ServiceRollout) -> tuple[float | None, list[Annotate]]:
    """Return since when a service is down, unless a task is back, and the labels to write."""
    stored = labels_of_service(rollout, NO_TASK)
    if rollout.service.torn or not (stored or rollout.status.lacks_tasks):
        return None, []
    running = [task.seen for task in rollout.observed.tasks if task.running and not task.lost]
    gap = _advanced(rollout, _stored_gap(rollout, stored), min(running, default=None))
    # During a repair, an old task may only be between two crashes.
    is_repair = any(change.was_unhealthy for change in rollout.status.changes)
    is_back = bool(rollout.observed.progress.good if is_repair else running)
    down_since = gap.since if gap and gap.is_down and not is_back else None
    return down_since, list(_marks(rollout, gap, stored))


def labels_of_service(rollout: ServiceRollout, prefix: str) -> _Labels:
    """Return the versions that have one of a service's labels, each with the label's value."""
    label = prefix + rollout.service.id
    return [
        (version, version.read_from.labels[label])
        for binding in rollout.bindings.values()
        for version in binding.target.own
        if version.read_from and label in version.read_from.labels
    ]


def late_at(rollout: ServiceRollout, since: float) -> float:
    """Return when a start that began at some time is late."""
    service = rollout.service
    updates = [WasUp.read(text) for _, text in labels_of_service(rollout, WAS_UP)]
    latest = max(updates, key=lambda update: update.at, default=WasUp(since))
    if latest.due is not None:
        return latest.due
    if latest.start is not None:
        allowed = latest.start + _LATE
    else:
        allowed = max(RECOVERED, service.start_period, service.probe_interval + _LATE)

    # The clock stands while Swarm stops the old task or pulls an image, up to `rollout.timeout`.
    timeout = rollout.context.rollout.timeout
    coming = (task for task in rollout.observed.tasks if task.coming and not task.lost)
    waits = (timeout if task.unstarted else task.seen - max(task.created, since) for task in coming)
    return since + allowed + max(0.0, min(waits, default=0.0))


def _advanced(rollout: ServiceRollout, gap: Gap | None, runs_since: float | None) -> Gap | None:
    """Apply the table to the stored gap; return None if the service is up."""
    service, now = rollout.service, rollout.context.now
    if service.exits or not service.desired_tasks or rollout.status.resting:
        return None  # it needs no running task
    if runs_since is not None:
        if gap and gap.is_down and now < runs_since + RECOVERED:
            rollout.wake.append(runs_since + RECOVERED)
            return gap
        return None
    gap = gap or _new_gap(rollout)
    due = late_at(rollout, gap.since)
    if gap.is_down or rollout.history.is_down() or now >= due:
        return Gap(gap.since, is_down=True)
    rollout.wake += (gap.since + _BRIEF, due)
    return gap


def _new_gap(rollout: ServiceRollout) -> Gap:
    """Return a gap from the last second in which a task may have run, as far as this read shows."""
    tasks, now = rollout.observed.tasks, rollout.context.now
    times = [task.created if task.coming else task.written for task in tasks]
    if any(task.running for task in tasks):
        times.append(now)  # its node has only just been lost
    if not any(task.coming for task in tasks):
        times.append(rollout.service.written)  # Swarm may be about to create one
    since = int(max(times) or now)
    if now >= since + 2 * _BRIEF:
        # The label is overdue, as after an upgrade, so its absence does not show a recovery.
        failed_at = max((task.seen for task in rollout.history.recent_failures(now)), default=None)
        if failed_at is not None and not _was_up_after(rollout, failed_at):
            return Gap(int(failed_at), is_down=True)
    return Gap(since, is_down=False)


def _stored_gap(rollout: ServiceRollout, stored: _Labels) -> Gap | None:
    """Return the latest gap in the labels, unless it has ended while no bridge was running."""
    gaps = filter(None, (Gap.read(text) for _, text in stored))
    gap = max(gaps, key=lambda gap: (gap.since, gap.is_down), default=None)
    return None if gap is None or _was_up_after(rollout, gap.since) else gap


def _was_up_after(rollout: ServiceRollout, since: float) -> bool:
    """Return whether an update has replaced a task that must have stayed up after some time."""
    service = rollout.service
    # Its health check would have stopped a task that started in vain for so long.
    in_vain = service.start_period + (service.unhealthy_after or LATELY) + RECOVERED
    for task in rollout.history.ended([TaskOutcome.REPLACED]):
        if task.seen - max(task.created, since) > in_vain:
            return True
    stopping = (task for task in rollout.observed.tasks if task.state == "running" and task.ending)
    return any(since < task.seen <= task.written - RECOVERED for task in stopping)


def _marks(rollout: ServiceRollout, gap: Gap | None, stored: _Labels) -> Iterator[Annotate]:
    """Keep the label on a version in the spec, which is not pruned; drop all after the gap."""
    service, versions = rollout.service, rollout.versions
    label = NO_TASK + service.id
    if gap is None or (not gap.is_down and rollout.context.now < gap.since + _BRIEF):
        why = f"{service.name} has stopped waiting for a task"
        for version, _ in stored:
            yield Annotate.on(version, reason=Reason.SUPERSEDED, why=why, drop=frozenset({label}))
    elif versions and not any((version, gap.write()) in stored for version in versions):
        why = f"{service.name} has no task"
        keeper = min(versions, key=lambda version: version.secret)
        yield Annotate.on(keeper, reason=Reason.SUPERSEDED, why=why, put={label: gap.write()})
