"""The findings on a service that do not come from an open rollout."""

from dataclasses import replace

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.binding.rollback import (
    step_to_restore_former_version,
    steps_to_undo_rollback,
)
from bridge.decide.rollout.judging import recovery
from bridge.decide.rollout.judging.records import REASON_BY_QUARANTINE_CAUSE, last_rollout_event_at
from bridge.decide.rollout.service import RolloutOutlook, ServiceRollout, outlook_of
from bridge.decide.rollout.situations.availability import time_when_hidden_crash_loop_is_over
from bridge.decide.rollout.situations.jobs import (
    scaled_to_zero_message,
    steps_to_declare_job_or_server,
    steps_to_run_job,
    update_to_start_forced_job,
)
from bridge.decide.services.progress import VANISHING_TASKS_MESSAGE
from bridge.decide.versions.adoption import advice_for_adoption_quarantine
from bridge.decide.versions.pairs import files_of_service, split_pairs
from bridge.model.advice.step import (
    Command,
    Step,
    Steps,
)
from bridge.model.advice.table import RETRY, USUAL_STEPS
from bridge.model.cycle.findings import StatusFinding, failure_of
from bridge.model.cycle.ranks import Rank
from bridge.model.cycle.rollout import Phase
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import FAILURE_CAUSES, Quarantine, QuarantineCause
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import UPDATE_IN_PROGRESS, Service, UpdateState
from bridge.model.swarm.view import SwarmView
from bridge.model.text.engine_phrases import describe_task_error

TIME_FOR_VERDICT = 20.0
"""Seconds after an update starts in which no crash loop is reported, so a verdict comes first."""


def report_findings_from_spec(rollout: ServiceRollout, binding: Binding) -> None:
    """Report what the service's spec alone shows about one secret, such as a pending update."""
    name, files = binding.name, binding.files
    if files.changes and not binding.swap:
        message = f"{', '.join(files.changes)} with the next roll"
        notice = binding.make_hold(Reason.FIELDS_CHANGED, message)
        rollout.notices.append(notice)
        rollout.add_finding(notice.as_finding(Rank.FIELDS_CHANGED, State.SYNCED))
    if files.shared and (files.changes or files.adds) and not binding.hold:
        rollout.notices.append(binding.make_hold(Reason.FIELDS_SHARED, files.shared))
    if binding.templating_warning:
        rollout.notices.append(
            binding.make_hold(Reason.TEMPLATING_ENDS, binding.templating_warning)
        )

    if binding.wanted is None or not (binding.current or binding.swap):
        # There is no version to give the service, so it is not synced.
        message = "" if binding.current else "it has no version yet"
        if hold := binding.target.hold or binding.hold:
            rollout.report(name, State.HELD, hold.reason, message, rank=Rank.CHANGE_DUE)
        else:
            rollout.report(name, State.ROLLING, Reason.NEW_VERSION, message, rank=Rank.CHANGE_DUE)
    elif binding.swap:
        rollout.report(name, State.ROLLING, Reason.NEW_VERSION, rank=Rank.CHANGE_DUE)


def report_health(rollout: ServiceRollout) -> None:
    """Report the health of a service that has no open rollout.

    It may be replacing tasks from a lost node, failing, or baking on a version that a stack deploy
    gave it. A healthy service gets no finding.
    """
    observed, context = rollout.observed, rollout.context
    lacks_tasks = rollout.lacks_tasks_while_not_updating
    since = context.now - context.rollout.timeout
    if lacks_tasks and not rollout.health.loop and rollout.history.is_replacing_lost_tasks(since):
        message = f"tasks that were lost with a node are being replaced; {observed.progress.text}"
        for version in rollout.versions:
            rollout.report(version.secret, State.ROLLING, Reason.NODE_LOST, message)
    elif lacks_tasks or observed.refuted or observed.crashing:
        _report_unhealthy(
            rollout, observed.refuted or observed.crashing or observed.progress.text_with_error
        )
    elif rollout.status.baked_at is not None and not rollout.baked:
        for version in rollout.versions:
            if not (version.is_rollout_complete or version.finished_rollout_to(rollout.service.id)):
                rollout.report(version.secret, State.ROLLING, *observed.bake_status)


def report_unbaked_candidates(rollout: ServiceRollout) -> None:
    """Report a candidate as rolling, not ``Synced``, until the service has baked on it.

    This is for a candidate that a deploy or Swarm's rollback put into the spec. Nothing else may
    report it: it has no open rollout, and ``report_health`` is skipped while an update runs.
    """
    service, observed = rollout.service, rollout.observed
    if rollout.baked or service.update_would_rerun or not service.desired_tasks:
        return
    for version in rollout.versions:
        if not (
            version.is_rollout_complete or version.finished_rollout_to(service.id)
        ) and rollout.is_synced(version.secret):
            rollout.report(version.secret, State.ROLLING, Reason.ROLLING, observed.progress.text)


def report_crash_loop(rollout: ServiceRollout) -> None:
    """Report a crash loop that would otherwise look like a rollout in progress.

    This blames no version. It is needed because a loop can go on without a verdict: an update with
    ``failure_action: continue`` proceeds despite crashes, and a service that was scaled up may have
    no rollback target. The `status` command needs it too, because only the leading bridge has
    watched the tasks die.
    """
    service, loop = rollout.service, rollout.health.loop
    if service.is_inconsistent or service.update_would_rerun:
        return
    if loop is None:
        _report_suspected_crash_loop(rollout)
        return
    if loop.latest.failed_to_start:
        return  # a task that never started blocks the rollout instead
    if loop.latest.state_at < service.update_started + TIME_FOR_VERDICT:
        return  # a verdict says more, and `wait` ends with the first failure that it sees
    names = [
        name
        for name in _secrets_rolled_last(rollout)
        if outlook_of(rollout, name) != RolloutOutlook.STUCK
    ]
    if names and not rollout.status.lacks_tasks:
        if loop.recovered_at <= rollout.context.now:
            return
        rollout.wake.append(loop.recovered_at)
    reason, message = Reason.SERVICE_UNHEALTHY, rollout.observed.crashing
    for name in names:
        rollout.report(name, State.DEGRADED, reason, message, rank=Rank.KEEPS_CRASHING)


def _report_suspected_crash_loop(rollout: ServiceRollout) -> None:
    if rollout.status.changes:
        return  # the verdict on its rollout says more
    if loop := rollout.health.suspected_loop:
        rollout.wake.append(loop.expires_at)
        message = "a task has crashed soon after Swarm started it"
    elif expires_at := time_when_hidden_crash_loop_is_over(rollout):
        rollout.wake.append(expires_at)
        message = VANISHING_TASKS_MESSAGE
        if rollout.service.configured_kind is None:
            message += "; a service whose tasks exit by design needs `kind: worker`"
    else:
        return
    reason = Reason.SERVICE_UNHEALTHY
    for name in _secrets_rolled_last(rollout):
        rollout.report(name, State.DEGRADED, reason, message, rank=Rank.KEEPS_CRASHING)


def report_swarm_gave_up(rollout: ServiceRollout) -> None:
    """Report a rollout that waits for a task which Swarm will not start.

    That happens to a slot that has used up the restart policy's ``max_attempts``. If the slot's
    last task already had the new spec, Swarm's update skips the slot and completes without it.
    """
    if rollout.status.phase != Phase.PROGRESSING or rollout.service.update != UpdateState.COMPLETED:
        return
    progress = rollout.observed.progress
    if progress.good and rollout.health.has_swarm_given_up:
        _report_unhealthy(rollout, progress.text_with_error)


def report_service_down(rollout: ServiceRollout) -> None:
    """Report that the service is down, in the status of each secret that may be the cause."""
    for name in _secrets_that_may_cause_failure(rollout):
        if rollout.top_failure_for_secret(name) is None:
            reason, message = Reason.SERVICE_UNHEALTHY, "none of its tasks is up"
            rollout.report(name, State.DEGRADED, reason, message, rank=Rank.STILL_DOWN)


def report_exited_service(rollout: ServiceRollout) -> None:
    """Report a job whose latest run has failed, or another service whose tasks all exited with 0.

    The second may be a finished job or a server that has stopped, so the advice is to set its
    ``kind``.
    """
    service = rollout.service
    if not service.is_job:
        message = "its tasks have exited with 0, and are not restarted"
        # Only the log tells a finished job from a server that gave up on a wrong value.
        inspect, read_log, *remedies = USUAL_STEPS[Reason.SERVICE_UNHEALTHY]
        declare, *alternatives = steps_to_declare_job_or_server(service)
        steps = (inspect, read_log, replace(declare, then=True), *alternatives, *remedies)
        _report_unhealthy(rollout, message, steps)
    elif failed := rollout.history.latest_crashed_run():
        error = describe_task_error(failed.error)
        _report_unhealthy(rollout, f"its latest run has failed: {error}")


def report_job_scaled_to_zero(rollout: ServiceRollout) -> None:
    """Report a job that is scaled to 0, with the advice on how to run it.

    Report it as unhealthy if somebody has tried to start it with `docker service update --force`,
    and the bridge cannot give it its count back.
    """
    service, swarm = rollout.service, rollout.context.swarm
    if service.desired_tasks or not (service.is_job and service.is_scalable):
        return
    if update := update_to_start_forced_job(rollout):
        for name in rollout.bindings:
            rollout.report(name, State.ROLLING, Reason.ROLLING, update.why)
    elif _was_force_updated_at_zero_replicas(service, swarm):
        message = "it was started with `--force`, which runs nothing at 0"
        _report_unhealthy(rollout, message, steps_to_run_job(service, swarm))
    elif note := scaled_to_zero_message(service, swarm):
        steps = steps_to_run_job(service, swarm)
        for name in rollout.bindings:
            rollout.report(name, State.SYNCED, Reason.UP_TO_DATE, note, steps)


def _was_force_updated_at_zero_replicas(job: Service, swarm: SwarmView) -> bool:
    """Return whether somebody has tried to start a job with `--force` while it is scaled to 0.

    This applies only to a job that the bridge has updated while its count was 0.
    """
    record = swarm.latest_rollout_record(job)
    if record is None or not record.untried or job.started_by_cronjob:
        return False
    # `rollout.on_finished_job` scales no job that was ever forced, so the force came afterwards.
    forced_since = record.scaled_from and job.was_ever_forced and not job.scales_to_zero
    return bool(job.last_write_forced or forced_since)


def _report_unhealthy(rollout: ServiceRollout, error: str, steps: Steps = ()) -> None:
    """Report the service as degraded, in the status of each secret that may be the cause.

    Its other secrets only get a warning.
    """
    versions, reason = rollout.versions, Reason.SERVICE_UNHEALTHY
    steps = steps or recovery.steps_to_restart_if_swarm_gave_up(rollout)
    last = _secrets_rolled_last(rollout)
    hint = ""
    if len(last) < len(versions):
        hint = f"; {', '.join(sorted(last))} changed last of its {len(versions)} secrets"
    causes = _secrets_that_may_cause_failure(rollout)
    has_failed_run = rollout.service.is_job and rollout.history.latest_crashed_run()
    for version in versions:
        if version.secret in causes:
            message = error + hint
            if has_failed_run and not (version.is_rollout_complete or version.leased):
                message += f"; no run has worked on {version.docker_name}"
            rollout.report(version.secret, State.DEGRADED, reason, message, steps)
        else:
            rank = Rank.FAILS_ON_OTHER_SECRET
            rollout.report(
                version.secret, State.SYNCED, reason, f"it is unhealthy{hint}", rank=rank
            )


def _secrets_that_may_cause_failure(rollout: ServiceRollout) -> set[str]:
    """Return the names of the secrets that may be why the service fails.

    They are the secrets that were rolled last, and those with an unproven version or an invalid
    credential.
    """
    unproven = {version.secret for version in rollout.versions if not version.is_rollout_complete}
    invalid = {name for name, binding in rollout.bindings.items() if binding.has_invalid_credential}
    return _secrets_rolled_last(rollout) | unproven | invalid


def _secrets_rolled_last(rollout: ServiceRollout) -> set[str]:
    """Return the names of the secrets in the service's latest rollout; all, if it never had one."""
    times = {
        name: last_rollout_event_at(rollout.service, binding.target.all_versions)
        for name, binding in rollout.bindings.items()
        if binding.current
    }
    latest = max((at for at in times.values() if at is not None), default=None)
    return {name for name, at in times.items() if at == latest}


def report_outdated_tasks(rollout: ServiceRollout, binding: Binding) -> None:
    """Report a secret as not ``Synced`` while some task lacks the version in the service's spec.

    This covers a version that came with a deploy, and so has no open rollout to report it.
    """
    service, name, version = rollout.service, binding.name, binding.current
    if version is None or service.update_would_rerun:
        return
    if not rollout.is_synced(name):
        return  # a rollout or a failure explains such tasks
    others = (task for task in rollout.observed.tasks if version.id not in task.secret_ids)
    behind = [task for task in others if task.live and not task.is_stranded_on_lost_node]
    if not behind:
        return
    message = f"{version.docker_name} has not reached {len(behind)} of its tasks yet"
    if rollout.updating or all(task.should_stop for task in behind):
        rollout.report(name, State.ROLLING, Reason.ROLLING, message)
    elif service.update in UPDATE_IN_PROGRESS:
        message += ", and somebody else's update has outlasted rollout.timeout"
        rollout.report(name, State.HELD, Reason.SERVICE_BUSY, message)
    else:
        message += ", and no update replaces them"
        rollout.report(name, State.DEGRADED, Reason.SERVICE_UNHEALTHY, message)


def report_quarantine(rollout: ServiceRollout, binding: Binding) -> None:
    """Report it if the secret's newest version is quarantined for the service."""
    target, service = binding.target, rollout.service
    mark = target.versions[0].quarantine_for(service.id) if target.versions else None
    if mark is None:
        return
    newest = target.versions[0]
    if binding.current == newest and not binding.swap:
        _report_failed_operator_rollback(rollout, binding)
        return
    message = f"{newest.docker_name} is set aside: {mark.why}"
    if mark.by == QuarantineCause.OPERATOR:
        _report_quarantine_set_by_operator(rollout, binding, mark, message)
        return
    has_failed_here = False
    if mark.by in FAILURE_CAUSES:
        message = _describe_failed_version(rollout, binding, newest)
        has_failed_here = service.id in newest.quarantine_messages(*FAILURE_CAUSES)
    is_undecided = recovery.is_retry_without_verdict(binding) and not newest.failed_service_ids
    steps = _steps_to_retry_secrets_together(rollout, binding.name)
    if is_undecided:
        message += f" {recovery.next_retry_message(rollout, binding)}."
        steps = recovery.steps_when_both_versions_fail(rollout, newest)
    elif mark.by == QuarantineCause.SERVICE:
        steps = (
            *recovery.steps_if_deploy_may_have_broken_service(rollout, newest),
            *USUAL_STEPS[Reason.SERVICE_UNHEALTHY],
            RETRY,
        )
    finding = StatusFinding(
        rank=Rank.VERSION_FAILED,
        secret=binding.name,
        service=service.name,
        state=State.DEGRADED,
        reason=Reason.SERVICE_UNHEALTHY if is_undecided else REASON_BY_QUARANTINE_CAUSE[mark.by],
        message=message,
        is_named=has_failed_here,
        steps=steps,
    )
    rollout.add_finding(finding)


def _report_quarantine_set_by_operator(
    rollout: ServiceRollout, binding: Binding, mark: Quarantine, message: str
) -> None:
    failure = rollout.top_failure_for_secret(binding.name)
    steps = advice_for_adoption_quarantine(binding.target, mark)
    if steps:
        message = _version_kept_after_adoption_message(binding, mark)
        if failure is None:
            message += ". That is normal after moving in, and ends with the next rotation"
    elif binding.current and binding.current.declared_unused_at:
        former = binding.current.docker_name
        message += f". {former} had been declared unused, so its value may be revoked already"
        steps = _steps_after_rollback_to_unused_version(binding, former)
    hold = binding.make_hold(Reason.SET_ASIDE, message, steps=steps)
    rollout.holds.append(hold)
    if rollout.service.is_inconsistent:
        return  # `rollback --wait` would take the finding for success, and the tasks are unknown
    rollout.add_finding(hold.as_finding(Rank.SET_ASIDE))
    if failure is None:
        _report_failed_operator_rollback(rollout, binding)
    elif failure.reason == Reason.SERVICE_UNHEALTHY:
        text = f"{failure.message}; {message}"
        steps = (
            *steps_to_undo_rollback(binding.target, rollout.service.id),
            *USUAL_STEPS[failure.reason],
        )
        rank = Rank.FAILS_AFTER_ROLLBACK
        rollout.report(binding.name, State.DEGRADED, failure.reason, text, steps, rank=rank)


def _version_kept_after_adoption_message(binding: Binding, mark: Quarantine) -> str:
    """Return the message that says which older version a service still uses after an adoption.

    The version's name is read from the service's spec, and not from the quarantine ``mark``,
    because the service may have been updated since the adoption.
    """
    current, service = binding.current, binding.service
    if current is None:
        return mark.why
    name = f"the hand-made {current.docker_name}" if current.adopted else current.docker_name
    text = f"{service.name} still uses {name}"
    if current.id in binding.target.versions[0].alike:
        text += ", which differs only in a trailing newline"
    return text


def _steps_after_rollback_to_unused_version(binding: Binding, former: str) -> Steps:
    """Return the advice for a service that was rolled back to a version already declared unused.

    ``former`` is that version's name. Since it was declared unused, its value may have been
    revoked. Tasks can stay up on a revoked value, so this advice may be the only warning.
    """
    newest = binding.target.versions[0]
    if (
        newest.is_quarantined_for_all
        or not newest.is_rollout_complete
        or binding.target.why_withheld(newest)
    ):
        return ()  # `rollback` has warned of it, or the newest version is no known cure
    when = f"the value of {former} is revoked, or the rollback was a mistake"
    resume = Step(f"let it have {newest.docker_name} again", Command("resume"), when=when)
    usual = USUAL_STEPS[Reason.SET_ASIDE]
    return resume, *(step for step in usual if step.action != resume.action)


def _describe_failed_version(
    rollout: ServiceRollout, binding: Binding, failed: SecretVersion
) -> str:
    """Return a message with where a version failed, why, and which version the service has now."""
    service, current = rollout.service, binding.current
    # A mark for all services does not say which one failed.
    on_service = service.id in failed.quarantine_messages(*FAILURE_CAUSES)
    failure = failure_of(failed, service.id if on_service else "", rollout.context.swarm)
    text = f"{failure.sentence()}."
    if current == failed:
        return f"{text} {_describe_due_rollback(rollout, binding)}"
    if current is None:
        return text
    former = str(current.name)
    if current.identity.version >= failed.identity.version:
        former = current.docker_name  # the path has counted from 1 again
    if any(task.live and failed.id in task.secret_ids for task in rollout.observed.tasks):
        return f"{text} The service is not yet back on {former}."
    if not on_service:
        return f"{text} The service is on {former}."
    if rollout.status.lacks_tasks:
        return f"{text} The service is back on {former}, but not all its tasks are up."
    return f"{text} The service is back on {former}."


def _describe_due_rollback(rollout: ServiceRollout, binding: Binding) -> str:
    changes = {name: b.wanted for name, b in rollout.bindings.items() if b.swap}
    for split in split_pairs(files_of_service(rollout.service, rollout.context.swarm), changes):
        if binding.name in split.moving:
            return f"The service keeps it, since a rollback would break its pair: {split.fault}."
    return "A rollback is due."


def _report_failed_operator_rollback(rollout: ServiceRollout, binding: Binding) -> None:
    """Report that the service failed on the version which an operator rolled back to.

    Nothing is reported unless the service has since been moved to another version.
    """
    target, current, service_id = binding.target, binding.current, rollout.service.id
    chosen = target.operator_rollback_target
    if chosen is None or current is None or chosen == current:
        return
    if (mark := chosen.quarantine_for(service_id)) and mark.by in FAILURE_CAUSES:
        text = f"it could not be rolled back to {chosen.docker_name}: {mark.why}"
        text += f"; it has {current.docker_name}"
        steps = steps_to_undo_rollback(target, service_id)
        if current == target.version_before_rollback(service_id):
            text += " again"
            undo = Step("undo the rollback", Command("resume"))
            steps = (step_to_restore_former_version(target, service_id) or undo,)
        rank = Rank.VERSION_FAILED
        rollout.report(binding.name, State.DEGRADED, Reason.ROLL_FAILED, text, steps, rank=rank)


def _steps_to_retry_secrets_together(rollout: ServiceRollout, name: str) -> Steps:
    """Return the advice to retry, in one update, all versions that failed on the service.

    Return no steps unless the secret ``name`` and at least one other have failed.
    """
    failed = []
    for secret, binding in sorted(rollout.bindings.items()):
        if binding.target.secret.leased or not binding.target.versions:
            continue  # a failed generation is followed by a new one
        newest = binding.target.versions[0]
        has_failed = newest.is_quarantined_for(rollout.service.id, QuarantineCause.FAILURE)
        if has_failed and not binding.target.why_withheld(newest):
            failed.append(secret)
    if name not in failed or len(failed) == 1:
        return ()
    see_why, *usual = USUAL_STEPS[Reason.ROLL_FAILED]
    retry = Step(
        "retry them in one update",
        Command("retry", secrets=tuple(failed)),
        when=f"{' and '.join(failed)} work only together, or the service is fixed",
        then=True,
    )
    others = (replace(step, then=False) for step in usual if step.action != Command("retry"))
    return see_why, retry, *others
