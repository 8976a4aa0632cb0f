"""Derives the ``RolloutStatus`` of a service from its spec, tasks and records.

The bridge never blocks on a rollout. It writes a rollout record, a label on the version, before the
update. That record, and so the rollout, is *open* until the service has converged, baked and proved
the version. Each cycle asks, in this order:

1. Has Swarm, an operator or a deploy undone a rollout? Its versions then get their verdict.
2. Is a rollout open? It is being rolled back, is blocked, has failed, bakes, or progresses.
   Without one, only the service's health is reported.
3. Do the tasks confirm or refute an earlier verdict?

Nothing is sent from here: findings and labels are added to the ``ServiceRollout``.
"""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import chain

from bridge.decide.context import Context
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.judging import records, recovery, review, verdict
from bridge.decide.rollout.judging.reverted import judge_reverted_rollouts
from bridge.decide.rollout.reporting import conditions
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.situations import placement
from bridge.decide.services.hung import (
    did_normal_worker_exit_stop_update,
    is_paused_without_failure,
    wake_updater_action,
)
from bridge.decide.services.observed import (
    observe_service,
    short_bake_of,
    why_bridge_task_cannot_log_in,
)
from bridge.decide.services.progress import (
    VANISHING_TASKS_MESSAGE,
    next_check_for_stopped_tasks_at,
    seconds_until_timeout,
)
from bridge.decide.services.unstarted import StartObstacle, start_obstacle_of
from bridge.model.cycle.rollout import ROLLED_BACK, Phase, RolloutStatus, SecretChange
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import FAILURE_CAUSES
from bridge.model.swarm.service import PAUSED, UNFINISHED, UPDATE_IN_PROGRESS, Service, UpdateState
from bridge.model.text.times import parse_seconds, timestamp

UPDATE_STATUS_DELAY = 3.0
"""Seconds for which a sent update counts as running: ``UpdateStatus`` is absent after a write."""

_Changes = Sequence[SecretChange]


def assess_service(
    service: Service, bindings: Mapping[str, Binding], context: Context
) -> ServiceRollout:
    """Return a new ``ServiceRollout`` with the service's status, findings and any verdicts."""
    # Find the open rollouts, and the secrets that are due for a rollback after a failure.
    changes = []
    failures = {}
    for binding in bindings.values():
        version = binding.current
        if version is None:
            continue
        if record := version.open_rollout_record(service.id):
            changes.append(SecretChange(version, record))
        if binding.is_rollback and binding.swap:
            quarantine = version.quarantine_for(service.id)
            if quarantine and quarantine.by in FAILURE_CAUSES:
                failures[binding.name] = records.REASON_BY_QUARANTINE_CAUSE[quarantine.by]

    # Measure their progress.
    baseline_expires = any(
        not change.baseline_ids.isdisjoint(bindings[change.secret].target.urgent)
        for change in changes
    )
    observed = observe_service(service, context, baseline_expires=baseline_expires)
    status = RolloutStatus(
        phase=Phase.UNKNOWN,
        changes=tuple(changes),
        failures=failures,
        lacks_tasks=observed.progress.lacks_tasks and not service.is_inconsistent,
        baked_at=observed.baked_at,
        resting=len(observed.progress.runs.resting),
    )
    rollout = ServiceRollout(
        service=service,
        bindings=bindings,
        health=context.health_of(service),
        observed=observed,
        context=context,
        status=status,
    )
    sent_at = context.last_update_by_service.get(service.id)
    if sent_at is not None and context.now - sent_at < UPDATE_STATUS_DELAY:
        rollout.updating = True  # the engine may not show the update yet
    elif service.update in UPDATE_IN_PROGRESS:
        rollout.updating = context.now < rollout.update_overdue_at

    # Judge them.
    for binding in bindings.values():
        conditions.report_findings_from_spec(rollout, binding)
    if service.is_inconsistent:
        rollout.status = _status_after_inconsistent_read(rollout)
    else:
        rollout.status = _judge_service(rollout)
    return rollout


def _status_after_inconsistent_read(rollout: ServiceRollout) -> RolloutStatus:
    """Return the status of a service that changed while the bridge was reading it.

    Its spec and its tasks may not match, so nothing is concluded from the tasks. Also hold all its
    secrets until the next read.
    """
    now = rollout.context.now
    message = "the service has just changed, so the bridge checks it again in a moment"
    for binding in rollout.bindings.values():
        rollout.hold_rollout(
            binding.make_hold(Reason.LOOKING_AGAIN, message, waits=True, until=now)
        )
        if not binding.swap:
            conditions.report_quarantine(rollout, binding)  # it is stored, so it is still known
    # An open rollout goes on counting towards max_in_flight, unless its rollback is due (I7).
    in_flight = any(
        not rollout.bindings[change.secret].is_rollback for change in rollout.status.changes
    )
    return replace(rollout.status, in_flight=in_flight)


def _judge_service(rollout: ServiceRollout) -> RolloutStatus:
    """Judge the service's rollouts and health, report the findings, and return its status.

    The service must not have changed while it was being read.
    """
    service = rollout.service
    rollout.wake += rollout.observed.wake
    records.record_skipped_rollouts(rollout)
    judge_reverted_rollouts(rollout)
    review.lift_quarantines_set_by_adoption(rollout)
    if rollout.status.failures and rollout.baked:
        # It has baked despite the quarantine, which shows nothing for a job or at 0 replicas.
        has_tasks = service.desired_tasks and not service.runs_to_completion
        if has_tasks and not _why_rollout_has_failed(rollout, rollout.status.changes):
            review.cancel_rollback(rollout)

    # It got these versions while it had no tasks, and has not run them since.
    deferred = [
        SecretChange(version, record)
        for version in rollout.versions
        if (record := version.record_of_rollout_without_tasks(service.id))
    ]
    if deferred and service.desired_tasks and not service.is_job:
        # The service was scaled up, so its first tasks try those versions now.
        reopened = [records.reopen_rollout_record(rollout, change) for change in deferred]
        changes = (*reopened, *rollout.status.changes)
        status = replace(rollout.status, phase=Phase.PROGRESSING, changes=changes, in_flight=True)
    elif rollout.status.changes:
        status = _judge_open_rollout(rollout)
    else:
        phase = _phase_without_rollout(rollout, deferred)
        status = replace(
            rollout.status, phase=phase, in_flight=_is_leaving_quarantined_version(rollout)
        )

    verdict.set_aside_rest_of_failed_units(rollout)
    review.review_verdicts(rollout, status.phase)
    rollout.wake_updater = rollout.wake_updater or recovery.action_to_resume_paused_update(rollout)

    # Tasks that are only behind their spec, as found below, do not make a service unhealthy.
    unhealthy = _has_finding_with_reason(rollout, Reason.SERVICE_UNHEALTHY)
    placement.report_down_for_lack_of_node(rollout)
    placement.hold_if_paused_nodes_keep_old_tasks(rollout)
    for binding in rollout.bindings.values():
        conditions.report_outdated_tasks(rollout, binding)
        conditions.report_quarantine(rollout, binding)
    conditions.report_unbaked_candidates(rollout)
    return replace(status, unhealthy=unhealthy)


def _is_leaving_quarantined_version(rollout: ServiceRollout) -> bool:
    """Return whether a running update takes the service off a quarantined version.

    Such an update counts towards ``max_in_flight`` (I7). It is recognised by the service's previous
    spec, because some rollbacks have no rollout record: those to a hand-made secret, or to a
    version that is quarantined too.
    """
    service = rollout.service
    if not rollout.updating or service.update in ROLLED_BACK or service.previous is None:
        return False
    left = map(rollout.context.swarm.version_by_id.get, service.previous - service.secret_ids)
    return any(version and version.is_quarantined_for(service.id) for version in left)


def _has_finding_with_reason(rollout: ServiceRollout, *reasons: Reason) -> bool:
    findings = chain.from_iterable(rollout.findings.values())
    return any(finding.reason in reasons for finding in findings)


def _phase_without_rollout(rollout: ServiceRollout, deferred: _Changes) -> Phase:
    """Return the phase of a service without an open rollout, and report its health."""
    service, observed = rollout.service, rollout.observed
    if service.update == UpdateState.UPDATING:
        return Phase.BUSY
    if service.update == UpdateState.ROLLBACK_STARTED:
        return Phase.ROLLING_BACK
    if service.update_would_rerun:
        conditions.report_exited_service(rollout)
        return Phase.IDLE
    if _is_update_paused_by_normal_worker_exit(rollout):
        rollout.wake_updater = wake_updater_action(
            service, observed, timestamp(service.update_started)
        )

    # Swarm may report an update as completed before its tasks are up.
    may_be_starting = False
    if rollout.lacks_tasks_while_not_updating and service.update != UpdateState.ROLLBACK_PAUSED:
        may_be_starting = rollout.context.now < rollout.update_overdue_at or rollout.is_scaling_up
    if may_be_starting and rollout.history.is_task_starting_without_failure():
        for version in rollout.versions:
            rollout.report(version.secret, State.ROLLING, Reason.ROLLING, observed.progress.text)
            rollout.updating = True
    else:
        conditions.report_health(rollout)
    conditions.report_job_scaled_to_zero(rollout)
    return Phase.DEFERRED if deferred else _phase_without_rollout_or_update(rollout)


def _is_update_paused_by_normal_worker_exit(rollout: ServiceRollout) -> bool:
    """Return whether a rotation is stuck because Swarm took a worker's normal exit for a failure.

    Swarm has then paused the update of somebody's deploy. Until that update is resumed, the service
    cannot bake on its version, and its former version stays in use as a rollback target.
    """
    service, context = rollout.service, rollout.context
    if service.update != UpdateState.PAUSED or not did_normal_worker_exit_stop_update(
        service, rollout.observed
    ):
        return False
    if not all(version.is_rollout_complete for version in rollout.versions):
        return True
    former = map(context.swarm.version_by_id.get, service.rollback_secret_ids - service.secret_ids)
    return any(version and version.instance == context.instance for version in former)


def _phase_without_rollout_or_update(rollout: ServiceRollout) -> Phase:
    """Return the phase of a service that is not being updated, and has no rollout to finish."""
    bindings = rollout.bindings.values()
    if any(binding.is_rollback and not binding.swap for binding in bindings):
        return Phase.FAILED  # it must leave a version, and has no rollback target
    if _has_finding_with_reason(rollout, Reason.BAKING, Reason.VERIFYING):
        return Phase.BAKING  # on a candidate that a stack deploy gave it
    if any(binding.swap for binding in bindings) and records.latest_blocked_rollout(rollout):
        return Phase.BLOCKED  # it waits for the retry
    return Phase.IDLE


def _judge_open_rollout(rollout: ServiceRollout) -> RolloutStatus:
    """Return the status of a service with an open rollout.

    Changes that are about to be rolled back are not judged again. The service's other changes are
    still judged: a pause may hold that rollback, and their failure must not go unnoticed meanwhile.
    """
    status, bindings = rollout.status, rollout.bindings
    leaving = {name for name, binding in bindings.items() if binding.is_rollback and binding.swap}
    staying = [change for change in status.changes if change.secret not in leaving]
    if leaving and _why_rollout_has_failed(rollout, status.changes):
        staying = _exclude_already_baked_changes(rollout, staying)
    if not staying:
        in_flight = _is_still_updating_to_rejected_version(rollout)
        return replace(status, phase=Phase.ROLLING_BACK, baked_at=None, in_flight=in_flight)

    forward = [change for change in staying if not bindings[change.secret].is_rollback]
    if not forward:
        return _status_without_rollback_target(rollout, staying)
    if rollout.service.is_job:
        # It was updated at a count of 0, so no task is there to bake.
        return _report_baking(rollout, staying, rollout.context.now)
    if stopped := _judge_if_failed_or_cannot_start(rollout, forward):
        return stopped
    if status.baked_at is not None:
        return _report_baking(rollout, staying, status.baked_at)
    return _report_progressing(rollout, forward)


def _is_still_updating_to_rejected_version(rollout: ServiceRollout) -> bool:
    """Return whether Swarm is still rolling out a version that is due to be rolled back.

    The version was rejected by an operator, or has failed on another service. The running update
    still counts towards ``max_in_flight`` (I7).

    An update that has failed on this service too does not count, so return False for it. That
    exception does not apply if an operator has rolled back all versions of the update.
    """
    changes = rollout.status.changes
    by_operator = all(change.version.rolled_back for change in changes)
    has_failed = not by_operator and bool(_why_rollout_has_failed(rollout, changes))
    return rollout.updating and not has_failed


def _exclude_already_baked_changes(
    rollout: ServiceRollout, changes: _Changes
) -> list[SecretChange]:
    """Return ``changes`` without those that were past the short bake before the latest update.

    Say that tasks have stayed up on `db_v2`, but its rollout is still open because of a long bake
    or a slow health check. The service then gets `tls_v5`, and fails. `tls_v5` is the likelier
    cause, so it is rolled back first, and `db_v2` is left out. `db_v2` gets a verdict only if the
    service still fails after that rollback.
    """
    settings = rollout.context.rollout
    latest = max(rollout.status.changes, key=lambda change: change.record.index).record
    whole_wait = settings.bake_and_proof_seconds(rollout.service.may_be_unhealthy_after)
    # A failed health check is what their proof was meant to detect, so it counts against them.
    tasks = rollout.observed.progress.starts.tasks
    was_stopped = any(task.exited_with_0 or task.was_unhealthy for task in tasks)
    if latest.is_rollback or was_stopped or whole_wait <= short_bake_of(settings):
        return list(changes)
    since = parse_seconds(latest.at) - short_bake_of(settings)
    return [change for change in changes if change.began_at > since]


def _status_without_rollback_target(rollout: ServiceRollout, changes: _Changes) -> RolloutStatus:
    """Return the status of a service on a quarantined version that has no rollback target."""
    status = rollout.status
    if status.baked_at is not None and not _why_rollout_has_failed(rollout, changes):
        return _report_baking(rollout, changes, status.baked_at)  # it is recovering on that version
    if status.lacks_tasks:
        # The service is down for its other secrets too.
        message = f"its tasks fail on {changes[0].version.docker_name}"
        failed = {change.secret for change in changes}
        for version in rollout.versions:
            if version.secret not in failed:
                rollout.report(version.secret, State.DEGRADED, Reason.SERVICE_UNHEALTHY, message)
    return replace(status, phase=Phase.FAILED, in_flight=_is_leaving_quarantined_version(rollout))


def _may_be_a_finished_job(rollout: ServiceRollout, changes: _Changes) -> bool:
    """Return whether a service without a ``kind`` may be a job that has finished.

    That is so if all its tasks have exited with 0, and the service had no steadily running task
    before the rollout. A server would have had one.
    """
    service = rollout.service
    if service.configured_kind is not None or not service.completed:
        return False
    if verdict.crashed_before_update(rollout, changes):
        return True  # it may have looked healthy only because a failing attempt was running
    return all(change.record.untried or change.record.unhealthy for change in changes)


def _judge_if_failed_or_cannot_start(
    rollout: ServiceRollout, changes: _Changes
) -> RolloutStatus | None:
    """If the rollout has failed or its tasks cannot start, record that and return the new status.

    Return None while the rollout may still succeed.
    """
    service, observed = rollout.service, rollout.observed
    if _may_be_a_finished_job(rollout, changes):
        conditions.report_exited_service(rollout)  # no verdict: a rollback would run it again
        return replace(rollout.status, phase=Phase.FAILED, baked_at=None)

    latest = max(changes, key=lambda change: change.record.index)
    rollout.wake_updater = wake_updater_action(service, observed, latest.record.at)
    if observed.progress.runs.early:
        rollout.wake_updater = None  # runs end too early, so no more tasks should get the version
    if rollout.wake_updater:
        return None  # the updater hangs on one task, and has not tried the others

    failure = _why_rollout_has_failed(rollout, changes)
    was_blocked = any(change.version.blocked_rollout_to(service.id) for change in changes)
    hindrance = start_obstacle_of(service, observed, was_blocked, failure)
    if hindrance and not is_paused_without_failure(service, observed):
        # A process that never started is no evidence against a version, so this comes first.
        return _record_that_tasks_cannot_start(rollout, changes, hindrance)
    if failure:
        verdict.judge_failed_update(
            verdict.FailedUpdate(
                rollout, _exclude_already_baked_changes(rollout, changes) or changes, failure
            )
        )
        return replace(rollout.status, phase=Phase.FAILED, baked_at=None)
    return None


def _why_rollout_has_failed(rollout: ServiceRollout, changes: _Changes) -> str:
    """Return why the rollout has failed; empty while it may still succeed."""
    service, observed, context = rollout.service, rollout.observed, rollout.context
    progress = observed.progress
    if service.update in PAUSED and not is_paused_without_failure(service, observed):
        return progress.error or "Swarm stopped the update"
    if (
        exits := _describe_unexpected_task_exits(rollout)
    ) and not _should_rollout_continue_despite_task_exit(rollout, changes):
        return exits
    unfinished = progress.lacks_tasks or progress.stale
    if unfinished and not seconds_until_timeout(service, observed.watch, context.rollout):
        return (
            f"no new task became healthy in {context.rollout.timeout:g} s; "
            f"{progress.text_with_error}"
        )
    version_ids = [change.version.id for change in changes]
    return why_bridge_task_cannot_log_in(service, version_ids, context) or observed.refuted


def _describe_unexpected_task_exits(rollout: ServiceRollout) -> str:
    """Describe how the rollout's tasks have died or exited too early; empty if they have not."""
    watch, progress = rollout.observed.watch, rollout.observed.progress
    if watch.died or (watch.crashed_at and rollout.health.has_swarm_given_up):
        return progress.error or "a task did not stay up on it"
    if watch.has_unlisted_crash_loop:
        return VANISHING_TASKS_MESSAGE
    if progress.runs.early:
        usual = progress.runs.usual
        return (
            f"its tasks exit with 0 much sooner than before, when they ran for {usual:g} s or more;"
            " that counts as a failure even with `kind: worker`"
        )
    return ""


def _should_rollout_continue_despite_task_exit(rollout: ServiceRollout, changes: _Changes) -> bool:
    """Return whether the rollout goes on although one of its new tasks has died.

    It goes on if the service got the version at 0 replicas and was just scaled up, since its
    database may still be starting.

    Otherwise the service must have recovered and baked since the task died. In addition, either all
    changed versions must be known to work, or one of them must be on a retry because its earlier
    failure led to no verdict.
    """
    if any(change.record.untried for change in changes):
        # It was just scaled up, and its database may be starting too. Repeated crashes make the
        # version a suspect, as on a new service: see ``first_tasks``.
        return True
    proven = all(change.version.is_proved_for(rollout.service.id) for change in changes)
    # The same tasks carry all open changes, so the others recover along with an undecided one.
    undecided = any(
        change.version.awaits_retry_for_verdict(rollout.service.id)
        or recovery.is_failed_version_retried_before_rollback(
            rollout, rollout.bindings[change.secret]
        )
        for change in rollout.status.changes
    )
    return (proven or undecided) and rollout.baked  # it has recovered since


def _record_that_tasks_cannot_start(
    rollout: ServiceRollout, changes: _Changes, hindrance: StartObstacle
) -> RolloutStatus:
    """Hold a rollout whose new tasks cannot start, and give its versions the ``blocked`` label.

    Return the service's new status. ``hindrance`` says why the tasks cannot start.
    """
    service = rollout.service
    rollout.updating = False
    if hindrance.up < service.desired_tasks:
        # Tasks are missing, so the service's other secrets must not look synced.
        for version in rollout.versions:
            if rollout.is_synced(version.secret):
                rollout.report(version.secret, State.HELD, hindrance.reason, hindrance.why)

    notes_before = len(rollout.notes)
    blocked, block = records.latest_blocked_rollout(rollout) or (None, None)
    for change in changes:
        rollout.hold_rollout(
            rollout.bindings[change.secret].make_hold(hindrance.reason, hindrance.why)
        )
        if block and blocked != change.version and not block.again:
            continue  # it may be the rollback from a version whose tasks could not start
        # A rollback helps only if the bridge's update started these tasks, not a deploy or scaling.
        # If no node takes any task, Swarm would never place those that waited through a rollback.
        is_own_update = change.matches_task_template(service) and not change.began_without_tasks
        rolls_back = is_own_update and not hindrance.no_node_fits
        records.label_that_tasks_cannot_start(
            rollout, change.version, hindrance, is_rollback=rolls_back
        )
    # The service counts towards max_in_flight until its block is written (I7).
    return replace(rollout.status, phase=Phase.BLOCKED, in_flight=len(rollout.notes) > notes_before)


def _report_baking(rollout: ServiceRollout, changes: _Changes, baked_at: float) -> RolloutStatus:
    """Report that all tasks run the new versions and are baking, and return the service's status.

    ``baked_at`` is when the bake ends. Once it has passed, mark the rollout record of each change
    as done.
    """
    now, settled_at = rollout.context.now, rollout.observed.settled_at
    for change in changes:
        if baked_at <= now:
            records.close_rollout_record(rollout, change)
            reason, message = Reason.CONVERGED, "every task runs it and has stayed up"
            if rollout.service.is_job or not rollout.service.desired_tasks:
                message = "its spec has it, and no task has run on it yet"
        else:
            reason, message = rollout.observed.bake_status
        rollout.report(change.secret, State.ROLLING, reason, message)
    rollout.wake.append(settled_at)
    in_flight = now < settled_at
    return replace(rollout.status, phase=Phase.BAKING, baked_at=baked_at, in_flight=in_flight)


def _report_progressing(rollout: ServiceRollout, changes: _Changes) -> RolloutStatus:
    """Report a rollout whose tasks are still being replaced, and return the service's status."""
    service, context = rollout.service, rollout.context
    progress, watch = rollout.observed.progress, rollout.observed.watch
    if rollout.wake_updater:
        reason, message = rollout.wake_updater.reason, rollout.wake_updater.why
    else:
        reason, message = Reason.ROLLING, progress.text_with_error
    for change in changes:
        rollout.report(change.secret, State.ROLLING, reason, message)

    rollout.wake.append(context.now + seconds_until_timeout(service, watch, context.rollout))
    if progress.waits_only_for_old_tasks_to_stop and service.update not in UNFINISHED:
        # No event announces that the last old task has stopped.
        rollout.wake.append(next_check_for_stopped_tasks_at(service, watch, context.now))

    only_rollbacks = all(change.record.is_rollback for change in changes)
    if only_rollbacks or service.update == UpdateState.ROLLBACK_STARTED:
        return replace(rollout.status, phase=Phase.ROLLING_BACK, in_flight=True)
    return replace(rollout.status, phase=Phase.PROGRESSING, in_flight=True)
