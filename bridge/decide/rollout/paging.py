"""Tells an outage that began with the bridge's own update from any other, so that it can page.

Before the bridge updates a service that is up, it labels the version. The label stays until the
service has stayed up again, whatever verdicts, rollbacks and further tries come in between. Tasks
could not show that: a crash loop soon pushes the last healthy one out of Swarm's history.
"""

from __future__ import annotations

from dataclasses import replace

from bridge.decide.rollout.bindings import Binding
from bridge.decide.rollout.service import ServiceRollout
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.rollout import Phase
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.task_history import FAILURES
from bridge.model.text.times import moment, timestamp
from bridge.model.versions.labels import WAS_UP


def was_up_at(version: SecretVersion, service_id: str) -> str | None:
    """Return when a service was last up before its update to a version; None without the label."""
    return version.read_from.labels.get(WAS_UP + service_id) if version.read_from else None


def was_up_mark(rollout: ServiceRollout, binding: Binding) -> dict[str, str]:
    """Return the label that precedes an update; none if the service's outage began otherwise."""
    service = rollout.service
    if service.exits or not service.desired_tasks:
        return {}
    if _is_up(rollout) and not rollout.observed.crashing:
        return {WAS_UP + service.id: timestamp(rollout.context.now)}
    for version in binding.target.own:
        if at := was_up_at(version, service.id):
            return {WAS_UP + service.id: at}  # that version may be pruned before the outage ends
    return {}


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

    if not _is_up(rollout):
        # No event says that a task has outlasted its predecessor's crash.
        starts = (task.seen for task in rollout.observed.tasks if task.running)
        rollout.wake += [start + rollout.history.steady_after for start in starts]
        if _has_gone_wrong(rollout, labelled, since):
            secrets = tuple(dict.fromkeys(version.secret for version in labelled))
            rollout.status = replace(rollout.status, down_after=secrets)
    elif not (rollout.ready or rollout.moving or rollout.observed.crashing):
        _drop_labels_once_baked(rollout, labelled)


def _drop_labels_once_baked(rollout: ServiceRollout, labelled: list[SecretVersion]) -> None:
    service = rollout.service
    stayed_up_at = _stayed_up_at(rollout)
    if rollout.context.now < stayed_up_at:
        rollout.wake.append(stayed_up_at)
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
    # Swarm may keep no ended task, and one that never becomes healthy may not end at all.
    for version in labelled:
        stopped_at = version.stopped_at(rollout.service.id)
        if stopped_at and moment(stopped_at) > since:
            return True
    return False


def _stayed_up_at(rollout: ServiceRollout) -> float:
    """Return when the running tasks will have baked; Swarm's own rollback has no record."""
    if rollout.observed.progress.runs.usual:
        return 0.0  # a worker's tasks may never get that old
    starts = (task.seen for task in rollout.observed.tasks if task.running)
    bake = rollout.context.rollout.bake_for(rollout.service.unhealthy_after)
    return max(starts, default=0.0) + bake
