"""Adds up the time for which a service ran on a version, across rollouts that deploys cut short.

If deploys come more often than a bake lasts, no single rollout can prove a version.
"""

from __future__ import annotations

from bridge.decide.context import Context
from bridge.decide.services.progress import LONGEST_GAP
from bridge.decide.services.workers import proving_time, runs_of
from bridge.model.cycle.memory import Trial
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service, Task
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import moment


def trials_of(context: Context) -> dict[tuple[str, str], Trial]:
    """Return ``Memory.trials`` as of now."""
    swarm, before = context.swarm, context.memory.trials
    keys = dict.fromkeys(before)
    for service_id, versions in swarm.open_records.items():
        aliased = (v for v in versions if swarm.aliases_of(v.instance, v.secret))
        keys |= {(service_id, version.id): None for version in aliased}
    trials = {}
    for service_id, version_id in keys:
        service, version = swarm.service_by_id.get(service_id), swarm.mirror_by_id.get(version_id)
        if service and version and _is_on_trial(version, service):
            trial = before.get((service_id, version_id), Trial(looked=context.now))
            trials[service_id, version_id] = _advance(trial, service, version, context)
    return trials


def _is_on_trial(version: SecretVersion, service: Service) -> bool:
    if version.quarantined:
        return version.has_a_try_left(service.id) and version.is_rolling_to(service.id)
    return not version.good


def _advance(trial: Trial, service: Service, version: SecretVersion, context: Context) -> Trial:
    now = context.now
    if service.torn:
        return trial
    if version.id not in service.secret_ids:
        return Trial(earlier=trial.earlier + trial.current, looked=now)
    tasks = context.swarm.tasks_by_service.get(service.id, ())
    resting = runs_of(service, context).resting
    # A timer is healthy during the delay after a run, but has shown nothing before its first.
    healthy = (task for task in tasks if task.running or (task.id in resting and not task.live))
    runs = any(version.id in task.secret_ids for task in healthy)
    gap = min(max(0.0, now - trial.looked), LONGEST_GAP) if runs else 0.0
    return Trial(earlier=trial.earlier, current=trial.current + gap, looked=now)


def trial_of(service: Service, version: SecretVersion, context: Context) -> Trial:
    """Return the time that counts for a version on a service: zero if a task exited on it."""
    trial = context.memory.trials.get((service.id, version.id))
    if trial is None or irregular_exits(service, version, context):
        return Trial(looked=context.now)
    return trial


def has_baked_between_deploys(service: Service, version: SecretVersion, context: Context) -> bool:
    """Return whether a service has run on a version for long enough, if all its tries are added."""
    trial = trial_of(service, version, context)
    return trial.earlier + trial.current >= max(
        context.rollout.bake_for(service.unhealthy_after), service.monitor
    )


def awaits_a_whole_run(service: Service, version: SecretVersion, context: Context) -> bool:
    """Return whether a worker has yet to finish a run on a version; parts of runs do not add up."""
    if version.has_baked(service.id):
        return False
    return proving_time(service, frozenset([version.id]), runs_of(service, context), context) > 0


def lacks_only_a_whole_run(service: Service, version: SecretVersion, context: Context) -> bool:
    """Return whether a worker has baked on a version, but a deploy has cut its run short."""
    if not trial_of(service, version, context).earlier:
        return False
    has_baked = has_baked_between_deploys(service, version, context)
    return has_baked and awaits_a_whole_run(service, version, context)


def irregular_exits(service: Service, version: SecretVersion, context: Context) -> list[Task]:
    """Return ``tasks_ended_on`` without the regular exits of a worker."""
    exited = tasks_ended_on(service, version, context.swarm)
    return runs_of(service, context).without_regular(exited)


def tasks_ended_on(service: Service, version: SecretVersion, swarm: SwarmView) -> list[Task]:
    """Return the tasks that exited by themselves on a version since the latest ``retry``.

    Tasks that also had another quarantined version are left out: a suspect is judged only when it
    is tried alone.
    """
    exited = swarm.history_of(service).exits_on(version.id, moment(version.failed))
    return [task for task in exited if not _had_other_quarantined_version(task, version, swarm)]


def _had_other_quarantined_version(task: Task, version: SecretVersion, swarm: SwarmView) -> bool:
    others = (swarm.mirror_by_id.get(other) for other in task.secret_ids - {version.id})
    return any(other and other.quarantined and not other.good for other in others)
