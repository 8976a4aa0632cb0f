"""The gate that keeps a rotation from resuming somebody's failed release.

Say that somebody deploys a broken image to `api`, and Swarm pauses the update while most tasks
still run the former image. Any further update would resume it, and replace those healthy tasks. So
a new password for `api` is held.
"""

from dataclasses import replace
from math import inf

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.exemptions import Gate, is_exempt_from
from bridge.decide.rollout.service import (
    Assessment,
    expiry_notice,
)
from bridge.decide.services.hung import is_paused_without_failure
from bridge.model.advice.step import Shell, Steps
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.configuration.desired import ServiceKind
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.requests import RequestCommand
from bridge.model.swarm.releases import FailedRelease, failed_release
from bridge.model.text.times import parse_seconds


def failed_release_of(rollout: Assessment) -> FailedRelease | None:
    """Return the service's latest deploy if its new tasks fail while old ones run; else None.

    Swarm may also pause an update because a node was lost, or because a worker exited normally.
    That does not count as a failure.
    """
    service, observed = rollout.service, rollout.observed
    release = failed_release(service, rollout.context.swarm, rollout.context.now)
    if release is None or release.has_failures:
        return release
    is_worker = service.configured_kind == ServiceKind.WORKER or observed.progress.runs.regular
    return None if is_worker or is_paused_without_failure(service, observed) else release


def hold_during_failed_release(rollout: Assessment, binding: Binding) -> Hold | None:
    """Hold a change while somebody's deploy is failing, and the tasks from before it still run.

    Any update would resume that deploy, and replace the tasks that still work.
    """
    release = failed_release_of(rollout)
    if (
        release is None
        or _was_retry_requested_since_update(rollout)
        or _may_release_fail_because_of_secret(rollout, release, binding)
    ):
        return None
    # If only a restart has failed, the value in use may be revoked. So the change goes ahead if
    # most tasks work, and one of them would be left even if Swarm's next batch failed too.
    working = len({task.slot_key for task in (*release.former, *rollout.health.steady)})
    lost = rollout.service.desired_tasks - working
    if release.is_restart and working > lost and 0 < rollout.service.parallelism < working:
        return None
    name = rollout.service.name
    if is_exempt_from(Gate.FAILED_RELEASE, binding):
        despite = f"that resumes a failed deploy of {name}"
        return expiry_notice(binding, despite) if binding.is_expiring else None
    message = (
        f"the latest deploy of {name} has not stayed up, and an update would resume it; the former"
        f" deploy still runs {len(release.former)} of {rollout.service.desired_tasks} tasks"
    )
    return binding.make_hold(
        Reason.RELEASE_FAILED,
        message,
        until=release.recovered_at if release.recovered_at < inf else None,
        steps=_steps_for_failed_release(rollout),
    )


def _was_retry_requested_since_update(rollout: Assessment) -> bool:
    """Return whether an operator has run `retry` since the service's latest update.

    A request for any one of its secrets is enough, because all secrets share the next update.
    """
    updated_at = rollout.service.update_started or rollout.service.written
    versions = (v for binding in rollout.bindings.values() for v in binding.target.versions)
    requests = filter(None, (version.operator_request for version in versions))
    return any(r.do == RequestCommand.RETRY and parse_seconds(r.at) > updated_at for r in requests)


def _may_release_fail_because_of_secret(
    rollout: Assessment, release: FailedRelease, binding: Binding
) -> bool:
    """Return whether this secret, rather than the new image or settings, may make new tasks fail.

    That is so if the spec has no version of the secret, since the new image may need it. It is also
    so if the failing new tasks have an unproven version that the working old tasks lack.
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


def _steps_for_failed_release(rollout: Assessment) -> Steps:
    """Return the advice for a failed deploy that `docker service rollback` can no longer undo.

    If the service was updated or scaled after the deploy, its previous spec has the failed image
    and settings too. The advice then leaves that command out. If the command still helps, return no
    steps, so that the usual advice applies.
    """
    if not (rollout.is_latest_update_by_bridge or rollout.service.last_write_scaled):
        return ()
    logs, *others = USUAL_STEPS[Reason.RELEASE_FAILED]
    deploy, *rest = (step for step in others if not isinstance(step.action, Shell))
    return logs, replace(deploy, then=True), *rest
