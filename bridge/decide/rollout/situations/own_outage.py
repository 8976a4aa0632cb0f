"""Tells an outage that began with the bridge's own update from any other, so that it can page.

Before the bridge updates a service that is up, it labels the version. The label stays until the
service has stayed up again, whatever verdicts, rollbacks and further tries come in between. Tasks
could not show that: a crash loop soon pushes the last healthy one out of Swarm's history.
"""

from __future__ import annotations

from dataclasses import replace

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.services.retired import is_rolled_back_by_swarm
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.ranks import Rank
from bridge.model.cycle.rollout import ROLLED_BACK, Phase
from bridge.model.reasons import Reason, State
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.swarm.task_history import FAILURES
from bridge.model.text.times import moment, timestamp
from bridge.model.versions.labels import WAS_UP

_LATE = 50.0
"""Seconds by which a start may outlast the former one before that counts as an outage."""


def _label(version: SecretVersion, service_id: str) -> list[str]:
    """Return the time of the update and, until a new task runs, the time at which one is due."""
    labels = version.read_from.labels if version.read_from else {}
    return labels.get(WAS_UP + service_id, "").split()


def was_up_at(version: SecretVersion, service_id: str) -> str | None:
    """Return when a service was last up before its update to a version; None without the label."""
    return next(iter(_label(version, service_id)), None)


def times_the_start(version: SecretVersion, service: Service) -> bool:
    """Return whether an update has stopped a healthy task, and a late successor is found here."""
    label = _label(version, service.id)
    has_started = len(label) == 1 and service.unhealthy_after
    return bool(label) and service.stops_first and not has_started


def was_up_mark(rollout: ServiceRollout, binding: Binding) -> dict[str, str]:
    """Return the label that precedes an update; none if the service's outage began otherwise."""
    service = rollout.service
    if service.exits or not service.desired_tasks:
        return {}
    if _is_up(rollout) and not rollout.observed.crashing:
        return {WAS_UP + service.id: " ".join((timestamp(rollout.context.now), *_due(rollout)))}
    for version in binding.target.own:  # that version may be pruned before the outage ends
        if label := _label(version, service.id):
            at, *due = label
            return {WAS_UP + service.id: " ".join((at, *(_due(rollout) or due)))}
    return {}


def _due(rollout: ServiceRollout) -> list[str]:
    """Return when a new task is due, if one that never becomes healthy would show no failure."""
    service, tasks = rollout.service, rollout.observed.tasks
    starts = [
        task.seen - task.created for task in tasks if task.state == "running" and task.created
    ]
    if not (service.stops_first and service.unhealthy_after):
        return []
    if not starts:
        # It is overdue already, and further updates may push the failures out of Swarm's history.
        return [timestamp(rollout.context.now)] if rollout.history.is_down() else []
    return [timestamp(rollout.context.now + max(0.0, *starts) + _LATE)]


def follow_outage(rollout: ServiceRollout) -> None:
    """Add to the status whether a labelled service is down; drop the labels once it stays up."""
    service = rollout.service
    labelled: list[SecretVersion] = []
    since = rollout.context.now
    for binding in rollout.bindings.values():
        for version in binding.target.own:
            if at := was_up_at(version, service.id):
                labelled.append(version)
                since = min(since, moment(at))
    if not labelled or service.torn:
        return

    is_late = _follow_start(rollout, labelled)
    if not _is_up(rollout):
        rollout.wake_once_steady(rollout.observed.tasks)
        if is_late or _has_gone_wrong(rollout, labelled, since):
            secrets = tuple(dict.fromkeys(version.secret for version in labelled))
            rollout.status = replace(rollout.status, down_after=secrets)
            _label_present_generations(rollout, labelled, since)
    elif not (rollout.ready or rollout.moving or rollout.observed.crashing):
        _drop_labels_once_up(rollout, labelled, since)


def _label_present_generations(
    rollout: ServiceRollout, labelled: list[SecretVersion], since: float
) -> None:
    """Copy the label after Swarm's own rollback: the failed generation is soon pruned."""
    if rollout.ready or rollout.notes:
        return
    secrets = {version.secret for version in labelled}
    for version in rollout.versions:
        if version.leased and version.secret in secrets and version not in labelled:
            why = f"{rollout.service.name} is still down after its update"
            put = {WAS_UP + rollout.service.id: timestamp(since)}
            rollout.notes.append(Annotate.on(version, reason=Reason.SUPERSEDED, why=why, put=put))


def _follow_start(rollout: ServiceRollout, labelled: list[SecretVersion]) -> bool:
    """Report a service that has had no task for much longer than a start takes; return if so."""
    service = rollout.service
    running = [task for task in rollout.observed.tasks if task.running]
    is_late = False
    for version in labelled:
        at, *due = _label(version, service.id)
        if not due:
            continue
        if running or not rollout.status.lacks_tasks:
            has_started = any(task.seen > moment(at) for task in running)
            if has_started and not (rollout.notes or rollout.ready):
                why, put = f"{service.name} has a task again", {WAS_UP + service.id: at}
                rollout.notes.append(
                    Annotate.on(version, reason=Reason.SUPERSEDED, why=why, put=put)
                )
        elif rollout.context.now < moment(due[0]):
            rollout.wake.append(moment(due[0]))
        else:
            is_late = True
            message = f"it has no task, and was up until its update at {at}"
            reason = Reason.SERVICE_UNHEALTHY
            rollout.report(version.secret, State.DEGRADED, reason, message, rank=Rank.STILL_DOWN)
    return is_late


def _drop_labels_once_up(
    rollout: ServiceRollout, labelled: list[SecretVersion], since: float
) -> None:
    service, tasks = rollout.service, rollout.observed.tasks
    has_failed = any(version.has_failed for version in labelled)
    has_failed |= service.update in ROLLED_BACK  # a lost credential leaves the version unblamed
    if has_failed:  # the tasks from before may only live on their connections
        tasks = tuple(task for task in tasks if task.created >= since)
    if not rollout.has_stayed_up_in(tasks, min(1, service.desired_tasks)):
        rollout.wake_once_steady(tasks)
        return
    why = f"{service.name} has stayed up since its update"
    drop = frozenset({WAS_UP + service.id})
    for version in labelled:
        rollout.notes.append(Annotate.on(version, reason=Reason.SUPERSEDED, why=why, drop=drop))


def _is_up(rollout: ServiceRollout) -> bool:
    """Return whether all desired tasks run, on any version, and none is between two crashes."""
    since = rollout.context.now - rollout.history.steady_after
    up = rollout.status.resting
    for slot in rollout.history.slots:
        for task in slot.tasks:
            if not task.running or task.lost:
                continue
            failures = slot.ended(FAILURES, having=task.secret_ids)
            is_restart = any(failed.created < task.created for failed in failures)
            if task.seen <= since or not is_restart:
                up += 1
                break
    return up >= rollout.service.desired_tasks


def _has_gone_wrong(rollout: ServiceRollout, labelled: list[SecretVersion], since: float) -> bool:
    """Return whether tasks are missing for another cause than a ``stop-first`` update."""
    if not rollout.moving or rollout.status.phase == Phase.FAILED:
        return True
    if any(rollout.history.ended(FAILURES, after=since)):
        return True
    if is_rolled_back_by_swarm(rollout.service) and rollout.service.update_started >= since:
        return True
    # Swarm may keep no ended task, and one that never becomes healthy may not end at all.
    for version in labelled:
        stopped_at = version.stopped_at(rollout.service.id)
        if stopped_at and moment(stopped_at) > since:
            return True
    return False
