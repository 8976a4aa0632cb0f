"""Assesses what no open rollout explains: missing, failing and outdated tasks."""

from collections.abc import Iterator, Mapping

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.judging.records import last_rollout_event_at
from bridge.decide.rollout.service import Assessment, Fault
from bridge.decide.rollout.situations.jobs import was_forced_in_vain
from bridge.decide.rollout.situations.placement import why_down_for_lack_of_node
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import UPDATE_IN_PROGRESS, Service, Task, UpdateState
from bridge.model.text.engine_phrases import describe_task_error


def secrets_changed_last(service: Service, bindings: Mapping[str, Binding]) -> frozenset[str]:
    """Return the names of the secrets in the service's latest rollout; all, if it never had one."""
    times = {
        name: last_rollout_event_at(service, binding.target.all_versions)
        for name, binding in bindings.items()
        if binding.current
    }
    latest = max((at for at in times.values() if at is not None), default=None)
    return frozenset(name for name, at in times.items() if at == latest)


def may_cause_failure(rollout: Assessment, binding: Binding) -> bool:
    """Return whether a secret may be why the service fails.

    It may if it was rolled last, or has an unproven version or an invalid credential.
    """
    is_unproven = binding.current is not None and not binding.current.is_rollout_complete
    return binding.name in rollout.changed_last or is_unproven or binding.has_invalid_credential


def are_tasks_starting(rollout: Assessment) -> bool:
    """Return whether missing tasks are just starting: Swarm may call an update completed before."""
    is_paused = rollout.service.update == UpdateState.ROLLBACK_PAUSED
    if is_paused or not rollout.lacks_tasks_while_not_updating:
        return False
    is_in_time = rollout.context.now < rollout.update_overdue_at or rollout.is_scaling_up
    return is_in_time and rollout.history.is_task_starting_without_failure()


def is_replacing_lost_tasks(rollout: Assessment) -> bool:
    """Return whether tasks are missing only because their node was lost."""
    if not rollout.lacks_tasks_while_not_updating or rollout.health.loop:
        return False
    context = rollout.context
    return rollout.history.is_replacing_lost_tasks(context.now - context.rollout.timeout)


def how_idle_service_fails(rollout: Assessment) -> str | None:
    """Describe how a service fails that is not being updated; None if it works."""
    observed = rollout.observed
    if was_forced_in_vain(rollout):
        return "it was started with `--force`, which runs nothing at 0"
    if observed.refuted or observed.crashing:
        return observed.refuted or observed.crashing
    return observed.progress.text_with_error if rollout.lacks_tasks_while_not_updating else None


def how_exited_service_fails(rollout: Assessment) -> str | None:
    """Describe a job's failed run, or that the tasks of another service have all exited with 0."""
    if not rollout.service.is_job:
        return "its tasks have exited with 0, and are not restarted"
    failed = rollout.history.latest_crashed_run()
    return f"its latest run has failed: {describe_task_error(failed.error)}" if failed else None


def secrets_at_rest(rollout: Assessment) -> set[str]:
    """Return the secrets that have their version, and about which nothing is known so far."""
    bindings = rollout.bindings.values()
    names = {b.name for b in bindings if b.current and b.wanted and not b.swap}
    if rollout.failure:
        names -= {b.name for b in bindings if may_cause_failure(rollout, b)}
    return {name for name in names - rollout.advancing if not rollout.obstacles_to(name)}


def tasks_without(rollout: Assessment, version: SecretVersion) -> list[Task]:
    """Return the live tasks that lack a version which the service's spec has."""
    if rollout.service.update_would_rerun:
        return []
    others = (task for task in rollout.observed.tasks if version.id not in task.secret_ids)
    return [task for task in others if task.live and not task.is_stranded_on_lost_node]


def faults_outside_rollouts(rollout: Assessment) -> Iterator[Fault]:
    """Yield the faults of a service whose tasks no node takes, or no update replaces.

    The latter is for a version that came with a deploy, and so has no open rollout.
    """
    at_rest = secrets_at_rest(rollout)
    no_node = why_down_for_lack_of_node(rollout)
    for version in rollout.versions:
        name = version.secret
        is_failing = bool(no_node) and any(failures_of(rollout, rollout.bindings[name]))
        if no_node and (is_failing or (name in at_rest and not rollout.failure)):
            message = f"it has no task, since Swarm cannot place one ({no_node})"
            yield Fault(name, Reason.CANNOT_BE_SCHEDULED, message)
        elif name in at_rest and not rollout.updating:
            yield from _fault_of_outdated_tasks(rollout, version)


def _fault_of_outdated_tasks(rollout: Assessment, version: SecretVersion) -> Iterator[Fault]:
    behind = tasks_without(rollout, version)
    if all(task.should_stop for task in behind):
        return
    message = f"{version.docker_name} has not reached {len(behind)} of its tasks yet"
    if rollout.service.update in UPDATE_IN_PROGRESS:
        message += ", and somebody else's update has outlasted rollout.timeout"
        yield Fault(version.secret, Reason.SERVICE_BUSY, message, is_failure=False)
    else:
        message += ", and no update replaces them"
        yield Fault(version.secret, Reason.SERVICE_UNHEALTHY, message)


def failures_of(rollout: Assessment, binding: Binding) -> Iterator[Fault]:
    """Yield the failures of the service's tasks that may be due to one of its secrets."""
    yield from (f for f in rollout.faults_by_secret.get(binding.name, ()) if f.is_failure)
    if rollout.failure and may_cause_failure(rollout, binding):
        yield Fault(binding.name, Reason.SERVICE_UNHEALTHY, rollout.failure)
