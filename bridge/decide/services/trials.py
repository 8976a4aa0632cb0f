"""Adds up the time for which a service ran on a version, across rollouts that deploys cut short.

Say that a pipeline deploys `api` every 20 s, and the bake takes 30 s. Each deploy returns `api` to
the alias, which still has the former version, so no single rollout can finish the bake. The bridge
therefore adds up the time of all those rollouts.

A failure erases that time, because Swarm soon drops the task that shows the failure.

The proof is one task's uptime, and never adds up. Deploys stop interrupting the proof only once the
alias has the new version.
"""

from collections.abc import Iterable
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.services.progress import MAX_OBSERVATION_GAP
from bridge.decide.services.workers import run_seconds_needed_for_proof, worker_exits_of
from bridge.model.cycle.memory import TimeOnAliasedVersion
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service, Task
from bridge.model.swarm.task_history import EXIT_OUTCOMES
from bridge.model.text.times import parse_seconds

_MAX_INTERRUPTIONS = 2
"""Once deploys have interrupted a proof this often, the alias may be switched without a proof."""

_SLOW_START_SECONDS = 90.0
"""Total seconds in the state ``starting`` which show that deploys leave tasks no time to start."""


def times_on_aliased_versions(context: Context) -> dict[tuple[str, str], TimeOnAliasedVersion]:
    """Return how long each service has run on each new version of a secret with an alias.

    The keys are pairs of service id and version id. The result is kept in memory, so that the next
    cycle can add to these times.
    """
    swarm, before = context.swarm, context.memory.trials
    keys = dict.fromkeys(before)
    for service_id, versions in swarm.rolling_versions_by_service.items():
        aliased = (v for v in versions if swarm.aliases_of(v.instance, v.secret))
        keys |= {(service_id, version.id): None for version in aliased}
    trials = {}
    for service_id, version_id in keys:
        service, version = swarm.service_by_id.get(service_id), swarm.version_by_id.get(version_id)
        if service and version and _is_version_still_being_tried(version, service):
            trial = before.get((service_id, version_id), TimeOnAliasedVersion(read_at=context.now))
            trials[service_id, version_id] = _with_time_since_last_read_added(
                trial, service, version, context
            )
    return trials


def _is_version_still_being_tried(version: SecretVersion, service: Service) -> bool:
    if version.failed_service_ids or version.is_quarantined_for(service.id):
        return version.will_be_retried_on(service.id) and version.is_rolling_to(service.id)
    return not version.is_rollout_complete


def _with_time_since_last_read_added(
    trial: TimeOnAliasedVersion, service: Service, version: SecretVersion, context: Context
) -> TimeOnAliasedVersion:
    now = context.now
    if service.is_inconsistent:
        return trial
    has_verdict = version.has_untried_quarantine_for(service.id)
    if has_verdict or tasks_with_unexpected_exits(service, version, context):
        return TimeOnAliasedVersion(read_at=now)  # a failure erases the time
    if version.id not in service.secret_ids:
        return TimeOnAliasedVersion(
            earlier=trial.earlier + trial.current,
            read_at=now,
            starting=trial.starting,
            interruptions=trial.interruptions + trial.is_in_spec,
        )
    tasks = context.swarm.tasks_by_service.get(service.id, ())
    resting = worker_exits_of(service, context).resting
    # A timer is healthy during the delay after a run, but has shown nothing before its first.
    healthy = (task for task in tasks if task.running or (task.id in resting and not task.live))
    is_running = any(version.id in task.secret_ids for task in healthy)
    gap = min(max(0.0, now - trial.read_at), MAX_OBSERVATION_GAP)
    if is_running:
        trial = replace(trial, current=trial.current + gap)
    elif any(task.state == "starting" and version.id in task.secret_ids for task in tasks):
        trial = replace(trial, starting=trial.starting + gap)
    return replace(trial, read_at=now, is_in_spec=True)


def time_on_aliased_version(
    service: Service, version: SecretVersion, context: Context
) -> TimeOnAliasedVersion:
    """Return how long a service has run on a version of a secret that has an alias.

    The times include earlier rollouts that a deploy interrupted. They are 0 if a task has exited by
    itself on the version. A worker's exit after a run of normal length does not count as such an
    exit.
    """
    trial = context.memory.trials.get((service.id, version.id))
    if trial is None or tasks_with_unexpected_exits(service, version, context):
        return TimeOnAliasedVersion(read_at=context.now)
    return trial


def has_baked_between_deploys(service: Service, version: SecretVersion, context: Context) -> bool:
    """Return whether a service has run on a version long enough in total to count as baked.

    Deploys may have interrupted its rollouts, so their times are added up. The sum must reach both
    ``rollout.bake`` and the service's ``monitor``.
    """
    trial = time_on_aliased_version(service, version, context)
    return trial.earlier + trial.current >= max(context.rollout.bake, service.monitor)


def seconds_to_find_fault(service: Service, versions: Iterable[SecretVersion]) -> float:
    """Return how long a health check may need to stop a task that has these new versions.

    Values that have passed a precheck are known to be right, so no check in the image is assumed.
    """
    if all(version.has_passed_precheck for version in versions):
        return service.unhealthy_after
    return service.may_be_unhealthy_after


def needs_proof_beyond_bake(service: Service, version: SecretVersion, context: Context) -> bool:
    """Return whether a service needs longer than the bake to prove a version.

    That is so if its health check needs longer to fail, or if it is a worker that has yet to finish
    a run on the version.
    """
    if version.has_baked(service.id):
        return False
    if context.rollout.health_proof_outlasts_bake(seconds_to_find_fault(service, [version])):
        return True
    return (
        run_seconds_needed_for_proof(
            service, frozenset([version.id]), worker_exits_of(service, context), context
        )
        > 0
    )


def can_be_proved_only_via_alias(
    service: Service, version: SecretVersion, context: Context
) -> bool:
    """Return whether a service can prove a version only after the alias is switched to it.

    Each deploy returns the service to the alias, which still has the former version. If deploys
    come too often, no task stays on the new version for long enough to prove it.
    """
    if do_deploys_keep_tasks_from_starting(service, version, context):
        return True
    if not _is_rollout_interrupted_repeatedly(service, version, context):
        return False
    has_baked = has_baked_between_deploys(service, version, context)
    return has_baked and needs_proof_beyond_bake(service, version, context)


def do_deploys_keep_tasks_from_starting(
    service: Service, version: SecretVersion, context: Context
) -> bool:
    """Return whether frequent deploys replace a service's tasks on a version before they are up."""
    if version.do_deploys_keep_replacing_tasks(service.id):
        return True  # the rollout has recorded that before
    if not _is_rollout_interrupted_repeatedly(service, version, context) or version.has_baked(
        service.id
    ):
        return False
    is_slow = time_on_aliased_version(service, version, context).starting >= _SLOW_START_SECONDS
    return is_slow and not has_baked_between_deploys(service, version, context)


def _is_rollout_interrupted_repeatedly(
    service: Service, version: SecretVersion, context: Context
) -> bool:
    trial = time_on_aliased_version(service, version, context)
    has_just_been_cut = trial.is_in_spec and version.id not in service.secret_ids
    return trial.interruptions + has_just_been_cut >= _MAX_INTERRUPTIONS


def tasks_with_unexpected_exits(
    service: Service, version: SecretVersion, context: Context
) -> list[Task]:
    """Return the tasks that exited by themselves on a version since its latest `retry`.

    A worker's normal runs are left out.
    """
    swarm, since = context.swarm, parse_seconds(version.failure_cleared_at)
    history = swarm.history_of(service)
    exited = []
    for task in history.tasks_with_outcome(EXIT_OUTCOMES, after=since, having=[version.id]):
        # A quarantined version of another secret may be the cause. Only a try alone can tell.
        others = swarm.versions_among(task.secret_ids - {version.id})
        if not (task.lost or any(v.quarantined and not v.is_rollout_complete for v in others)):
            exited.append(task)
    return worker_exits_of(service, context).without_normal_exits(exited)
