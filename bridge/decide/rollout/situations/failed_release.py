"""The gate that keeps a rotation from resuming somebody's failed release."""

from __future__ import annotations

from dataclasses import replace
from math import inf

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.exemptions import Gate, passes
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.services.hung import is_excused
from bridge.model.advice.step import Shell, Steps
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.configuration.desired import ServiceKind
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.requests import Do
from bridge.model.swarm.releases import FailedRelease, failed_release
from bridge.model.text.times import moment


def failed_release_of(rollout: ServiceRollout) -> FailedRelease | None:
    """Return a service's failed release, unless a lost node or a worker's exit explains it."""
    service, observed = rollout.service, rollout.observed
    release = failed_release(service, rollout.context.swarm, rollout.context.now)
    if release is None or release.has_failures:
        return release
    is_worker = service.declared == ServiceKind.WORKER or observed.progress.runs.regular
    return None if is_worker or is_excused(service, observed) else release


def failed_release_hold(rollout: ServiceRollout, binding: Binding) -> Hold | None:
    """Hold a change while a release fails, and tasks of the former one still run."""
    release = failed_release_of(rollout)
    if release is None or _is_retried(rollout) or _may_fail_on_version(rollout, release, binding):
        return None
    if release.is_restart and _can_spare_tasks(rollout, release):
        return None  # nothing else has changed, so the value in use may be revoked
    name = rollout.service.name
    if passes(Gate.FAILED_RELEASE, binding):
        rollout.add_forced_notice(binding, f"that resumes a failed release of {name}")
        return None
    if release.recovered_at < inf:
        rollout.wake.append(release.recovered_at)
    message = (
        f"the latest release of {name} has not stayed up, and an update would resume it; the former"
        f" release still runs {len(release.former)} of {rollout.service.desired_tasks} tasks"
    )
    return binding.held(Reason.RELEASE_FAILED, message, steps=_own_steps(rollout))


def _can_spare_tasks(rollout: ServiceRollout, release: FailedRelease) -> bool:
    """Return whether a task is left if an update stops one batch, or as many as are lost."""
    steady = rollout.history.steady_tasks(rollout.context.now)
    working = len({task.place for task in (*release.former, *steady)})
    lost = rollout.service.desired_tasks - working
    return working > lost and 0 < rollout.service.parallelism < working


def _is_retried(rollout: ServiceRollout) -> bool:
    """Return whether a `retry` came after the latest update. All secrets share the next one."""
    updated_at = rollout.service.update_started or rollout.service.written
    for binding in rollout.bindings.values():
        for version in binding.target.mirrors:
            request = version.asked
            if request and request.do == Do.RETRY and moment(request.at) > updated_at:
                return True
    return False


def _may_fail_on_version(rollout: ServiceRollout, release: FailedRelease, binding: Binding) -> bool:
    """Return whether the failing tasks lack the secret, or only they have an unproven version."""
    version = binding.current
    if version is None:
        return True  # the release may need a secret that the service has yet to get
    if any(version.id in task.secret_ids for task in release.former):
        return False
    for change in rollout.status.changes:
        if change.version == version:
            return not change.was_unhealthy  # else the release has failed without that version too
    return not version.may_be_followed


def _own_steps(rollout: ServiceRollout) -> Steps:
    """Advise no `docker service rollback` once the previous spec is the failed release too."""
    service = rollout.service
    is_resumed = any(change.is_intact(service) for change in rollout.status.changes)
    if not (is_resumed or service.scaled):
        return ()
    logs, *others = USUAL_STEPS[Reason.RELEASE_FAILED]
    deploy, *rest = (step for step in others if not isinstance(step.action, Shell))
    return logs, replace(deploy, then=True), *rest
