"""The gate that keeps a rotation from resuming somebody's failed release.

Say that somebody deploys a broken image to `api`, and Swarm pauses the update while most tasks
still run the former image. Any further update would resume it, and replace those healthy tasks. So
a new password for `api` is held.
"""

from __future__ import annotations

from dataclasses import replace
from math import inf

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.exemptions import Gate, is_exempt_from
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.services.hung import is_paused_without_failure
from bridge.model.advice.step import Shell, Steps
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.configuration.desired import ServiceKind
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.requests import RequestCommand
from bridge.model.swarm.releases import FailedRelease, failed_release
from bridge.model.text.times import parse_seconds


def failed_release_of(rollout: ServiceRollout) -> FailedRelease | None:
    """Return the service's latest release if it has failed; otherwise None.

    An update that Swarm paused only for a lost node, or for a worker's normal exit, has not failed.
    """
    service, observed = rollout.service, rollout.observed
    release = failed_release(service, rollout.context.swarm, rollout.context.now)
    if release is None or release.has_failures:
        return release
    is_worker = service.configured_kind == ServiceKind.WORKER or observed.progress.runs.regular
    return None if is_worker or is_paused_without_failure(service, observed) else release


def hold_during_failed_release(rollout: ServiceRollout, binding: Binding) -> Hold | None:
    """Hold a change while a release fails, and tasks of the former one still run."""
    release = failed_release_of(rollout)
    if (
        release is None
        or _has_retry_request(rollout)
        or _may_release_fail_because_of_secret(rollout, release, binding)
    ):
        return None
    if release.is_restart and _would_keep_a_working_task(rollout, release):
        return None  # nothing else has changed, so the value in use may be revoked
    name = rollout.service.name
    if is_exempt_from(Gate.FAILED_RELEASE, binding):
        rollout.add_notice_if_expiry_overrides_hold(
            binding, f"that resumes a failed release of {name}"
        )
        return None
    if release.recovered_at < inf:
        rollout.wake.append(release.recovered_at)
    message = (
        f"the latest release of {name} has not stayed up, and an update would resume it; the former"
        f" release still runs {len(release.former)} of {rollout.service.desired_tasks} tasks"
    )
    return binding.make_hold(
        Reason.RELEASE_FAILED, message, steps=_steps_for_failed_release(rollout)
    )


def _would_keep_a_working_task(rollout: ServiceRollout, release: FailedRelease) -> bool:
    """Return whether a working task would be left even if the next update failed.

    The working tasks must outnumber both the missing tasks and the tasks that Swarm updates at
    once.
    """
    steady = rollout.history.steady_tasks(rollout.context.now)
    working = len({task.slot_key for task in (*release.former, *steady)})
    lost = rollout.service.desired_tasks - working
    return working > lost and 0 < rollout.service.parallelism < working


def _has_retry_request(rollout: ServiceRollout) -> bool:
    """Return whether an operator ran `retry` for any of the service's secrets since its update.

    One request is enough, because all secrets share the next update.
    """
    updated_at = rollout.service.update_started or rollout.service.written
    for binding in rollout.bindings.values():
        for version in binding.target.mirrors:
            request = version.asked
            if (
                request
                and request.do == RequestCommand.RETRY
                and parse_seconds(request.at) > updated_at
            ):
                return True
    return False


def _may_release_fail_because_of_secret(
    rollout: ServiceRollout, release: FailedRelease, binding: Binding
) -> bool:
    """Return whether this secret, rather than the release, may be why the new tasks fail.

    That is so if the spec has no version of the secret, or if only the new tasks have an unproven
    version.
    """
    version = binding.current
    if version is None:
        return True  # the release may need a secret that the service has yet to get
    if any(version.id in task.secret_ids for task in release.former):
        return False
    for change in rollout.status.changes:
        if change.version == version:
            return not change.was_unhealthy  # else the release has failed without that version too
    return not version.is_rollout_complete


def _steps_for_failed_release(rollout: ServiceRollout) -> Steps:
    """Return special advice for a failed release that `docker service rollback` cannot undo.

    That command would restore the failed release, so the advice leaves it out. If the command does
    help, return no steps, so that the usual advice applies.
    """
    service = rollout.service
    is_resumed = any(change.matches_task_template(service) for change in rollout.status.changes)
    if not (is_resumed or service.last_write_scaled):
        return ()
    logs, *others = USUAL_STEPS[Reason.RELEASE_FAILED]
    deploy, *rest = (step for step in others if not isinstance(step.action, Shell))
    return logs, replace(deploy, then=True), *rest
