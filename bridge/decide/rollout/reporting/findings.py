"""Words the findings on a service, once all its changes are scheduled or held.

``decide/status`` asks for them, and no rule does. So a new message changes no action.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace

from bridge.decide.rollout.assessing.health import may_cause_failure, tasks_without
from bridge.decide.rollout.assessing.set_aside import (
    failure_on_operators_choice,
    quarantine_of_newest_version,
)
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.binding.rollback import (
    step_to_restore_former_version,
    steps_to_undo_rollback,
)
from bridge.decide.rollout.file_fields import notices_on_files
from bridge.decide.rollout.judging import recovery
from bridge.decide.rollout.judging.records import REASON_BY_QUARANTINE_CAUSE
from bridge.decide.rollout.outlook import (
    are_tasks_on_their_way,
    hold_for_lack_of_version,
    lacks_version,
    may_be_down_during_hold,
    obstacle_of,
)
from bridge.decide.rollout.reporting.unrepaired import describe_unrepaired_failure
from bridge.decide.rollout.service import Fault, ServiceRollout
from bridge.decide.rollout.situations import jobs
from bridge.decide.rollout.situations.availability import time_when_suspected_crash_loop_is_over
from bridge.decide.services.clusters import is_due_back_on_alias
from bridge.decide.services.progress import VANISHING_TASKS_MESSAGE
from bridge.decide.versions.pairs import files_of_service, split_pairs
from bridge.model.advice.step import Command, Step, Steps
from bridge.model.advice.table import RETRY, USUAL_STEPS
from bridge.model.cycle.findings import StatusFinding, failure_of, top_ranked
from bridge.model.cycle.ranks import Rank
from bridge.model.cycle.rollout import Phase
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import FAILURE_CAUSES, Quarantine, QuarantineCause
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import UpdateState

TIME_FOR_VERDICT = 20.0
"""Seconds after an update starts in which no crash loop is reported, so a verdict comes first."""

_RANK_OF_FAILURE = {
    Reason.SERVICE_UNHEALTHY: Rank.UNHEALTHY,
    Reason.CANNOT_BE_SCHEDULED: Rank.UNPLACED,
}

type _Findings = Iterator[StatusFinding]


def findings_of(rollout: ServiceRollout, secret: str) -> list[StatusFinding]:
    """Return the findings on one secret of a service."""
    binding = rollout.bindings[secret]
    findings = [*_on_spec(binding), *_on_faults(rollout, binding)]
    findings += _on_quarantine(rollout, binding, _top_failure(findings))
    if binding.name in rollout.advancing or all(f.state == State.SYNCED for f in findings):
        findings += _on_progress(rollout, binding)
    findings += _on_change(rollout, binding, _top_failure(findings))
    findings += _on_lasting_failure(rollout, binding, _top_failure(findings))
    return findings


def _finding(
    binding: Binding, rank: Rank, state: State, reason: Reason, message: str = "", steps: Steps = ()
) -> StatusFinding:
    return StatusFinding(
        rank=rank,
        secret=binding.name,
        service=binding.service.name,
        state=state,
        reason=reason,
        message=message,
        steps=steps,
    )


def _unhealthy(binding: Binding, rank: Rank, message: str, steps: Steps = ()) -> StatusFinding:
    return _finding(binding, rank, State.DEGRADED, Reason.SERVICE_UNHEALTHY, message, steps)


def _top_failure(findings: Iterable[StatusFinding]) -> StatusFinding | None:
    failures = [finding for finding in findings if finding.state == State.DEGRADED]
    return top_ranked(failures) if failures else None


def _on_spec(binding: Binding) -> _Findings:
    """Yield what the service's spec alone shows, such as a pending update."""
    changed = (each for each in notices_on_files(binding) if each.reason == Reason.FIELDS_CHANGED)
    yield from (notice.as_finding(Rank.FIELDS_CHANGED, State.SYNCED) for notice in changed)
    message = "it has no version yet" if lacks_version(binding) and not binding.current else ""
    if hold := hold_for_lack_of_version(binding):
        yield _finding(binding, Rank.CHANGE_DUE, State.HELD, hold.reason, message)
    elif binding.returns_to_alias:
        yield _finding(binding, Rank.CHANGE_DUE, State.ROLLING, Reason.ALIAS_SWITCHING)
    elif binding.swap or lacks_version(binding):
        yield _finding(binding, Rank.CHANGE_DUE, State.ROLLING, Reason.NEW_VERSION, message)


def _on_faults(rollout: ServiceRollout, binding: Binding) -> _Findings:
    for fault in rollout.faults_by_secret.get(binding.name, ()):
        yield _on_fault(rollout, binding, fault)
    if rollout.failure and binding.current:
        yield _on_failing_service(rollout, binding, rollout.failure)
    for hold in rollout.rollout_holds_by_secret.get(binding.name, ()):
        if hold.reason != Reason.SET_ASIDE:
            yield hold.as_finding(Rank.ROLLOUT_HELD)


def _on_fault(rollout: ServiceRollout, binding: Binding, fault: Fault) -> StatusFinding:
    if not fault.is_failure:
        return _finding(binding, Rank.ROLLOUT_HELD, State.HELD, fault.reason, fault.message)
    rank = _RANK_OF_FAILURE.get(fault.reason, Rank.VERDICT)
    steps = recovery.steps_to_restart_if_swarm_gave_up(rollout) if rank == Rank.UNHEALTHY else ()
    return _finding(binding, rank, State.DEGRADED, fault.reason, fault.message, steps)


def _on_failing_service(rollout: ServiceRollout, binding: Binding, error: str) -> StatusFinding:
    """Return a failure for a secret that may be its cause, and only a warning for the others."""
    last, count, version = rollout.changed_last, len(rollout.versions), binding.current
    hint = (
        f"; {', '.join(sorted(last))} changed last of its {count} secrets"
        if len(last) < count
        else ""
    )
    if not (version and may_cause_failure(rollout, binding)):
        rank, message = Rank.FAILS_ON_OTHER_SECRET, f"it is unhealthy{hint}"
        return _finding(binding, rank, State.SYNCED, Reason.SERVICE_UNHEALTHY, message)
    has_failed_run = rollout.service.is_job and rollout.history.latest_crashed_run()
    if has_failed_run and not (version.is_rollout_complete or version.leased):
        hint += f"; no run has worked on {version.docker_name}"
    return _unhealthy(binding, Rank.UNHEALTHY, error + hint, _steps_for_failing_service(rollout))


def _steps_for_failing_service(rollout: ServiceRollout) -> Steps:
    service = rollout.service
    if service.update_would_rerun and not service.is_job:
        # Only the log tells a finished job from a server that gave up on a wrong value.
        inspect, read_log, *remedies = USUAL_STEPS[Reason.SERVICE_UNHEALTHY]
        declare, *alternatives = jobs.steps_to_declare_job_or_server(service)
        return inspect, read_log, replace(declare, then=True), *alternatives, *remedies
    if jobs.was_forced_in_vain(rollout):
        return jobs.steps_to_run_job(service, rollout.context.swarm)
    return recovery.steps_to_restart_if_swarm_gave_up(rollout)


def _on_progress(rollout: ServiceRollout, binding: Binding) -> _Findings:
    service, swarm = rollout.service, rollout.context.swarm
    if service.is_inconsistent:
        return
    is_idle_job = service.is_job and service.is_scalable and not service.desired_tasks
    if are_tasks_on_their_way(rollout, binding):
        yield _finding(binding, Rank.PROGRESS, State.ROLLING, *_describe_progress(rollout, binding))
    elif _is_restarting_onto_alias(rollout, binding):
        message = f"it returns to the alias; {rollout.observed.progress.text}"
        yield _finding(binding, Rank.PROGRESS, State.ROLLING, Reason.ALIAS_SWITCHING, message)
    elif is_idle_job and (note := jobs.scaled_to_zero_message(service, swarm)):
        steps = jobs.steps_to_run_job(service, swarm)
        yield _finding(binding, Rank.REMARK, State.SYNCED, Reason.UP_TO_DATE, note, steps)


def _is_restarting_onto_alias(rollout: ServiceRollout, binding: Binding) -> bool:
    """Return whether a service's return to the alias is sent, and its tasks are being replaced.

    That update has no rollout record, since the version stays. Yet `sync NAME` must wait for it:
    the deploy that follows would meet a member that is down, or fail on Swarm's own last write.
    """
    if not (rollout.updating and binding.on_alias):
        return False
    return is_due_back_on_alias(rollout.service, binding.target.all_versions)


def _describe_progress(rollout: ServiceRollout, binding: Binding) -> tuple[Reason, str]:
    progress, version = rollout.observed.progress, binding.current
    if binding.name not in rollout.advancing:  # a deploy has brought the version
        if version and (behind := tasks_without(rollout, version)):
            return (
                Reason.ROLLING,
                f"{version.docker_name} has not reached {len(behind)} of its tasks yet",
            )
        return Reason.ROLLING, progress.text
    if rollout.is_replacing_lost_tasks:
        return (
            Reason.NODE_LOST,
            f"tasks that were lost with a node are being replaced; {progress.text}",
        )
    if rollout.status.phase == Phase.BAKING:
        return _describe_bake(rollout)
    if not rollout.status.changes:
        forced = jobs.update_to_start_forced_job(rollout)
        return Reason.ROLLING, forced.why if forced else progress.text
    if rollout.wake_updater:
        return rollout.wake_updater.reason, rollout.wake_updater.why
    return Reason.ROLLING, progress.text_with_error


def _describe_bake(rollout: ServiceRollout) -> tuple[Reason, str]:
    if not rollout.baked:
        return rollout.observed.bake_status
    if rollout.service.is_job or not rollout.service.desired_tasks:
        return Reason.CONVERGED, "its spec has it, and no task has run on it yet"
    return Reason.CONVERGED, "every task runs it and has stayed up"


def _on_change(
    rollout: ServiceRollout, binding: Binding, failure: StatusFinding | None
) -> _Findings:
    """Yield the update that is sent now, or why the change is held."""
    if rollout.update and binding.swap and binding.name in rollout.ready_names:
        verb = "it is being rolled back" if rollout.rolls_back else "it is being rolled"
        message = f"{verb} to {binding.swap.new_docker_names or f'a spec without {binding.name}'}"
        yield _finding(binding, Rank.UPDATE_SENT, State.ROLLING, rollout.update.reason, message)
    for hold in rollout.change_holds_by_secret.get(binding.name, ()):
        is_down = may_be_down_during_hold(rollout, hold)
        yield hold.as_finding(Rank.CHANGE_HELD_WHILE_DOWN if is_down else Rank.CHANGE_HELD)
        if is_down and failure and rollout.service.is_job and not hold.waits:
            message = f"{failure.message}; {hold.message}"
            yield _finding(binding, Rank.FAILING_JOB_HELD, State.DEGRADED, hold.reason, message)


def _on_lasting_failure(
    rollout: ServiceRollout, binding: Binding, failure: StatusFinding | None
) -> _Findings:
    """Yield the failures that blame no version, but must not look like progress."""
    findings = []
    if message := describe_unrepaired_failure(rollout, binding, failure):
        findings.append(
            _unhealthy(binding, Rank.UNREPAIRED, message, failure.steps if failure else ())
        )
    if binding.name in rollout.changed_last:
        crashes = _describe_suspected_crash_loop(rollout)
        if crashes is None and _is_crash_loop_hidden_by_rollout(rollout):
            crashes = (
                None
                if findings or obstacle_of(rollout, binding.name)
                else rollout.observed.crashing
            )
        if crashes:
            findings.append(_unhealthy(binding, Rank.KEEPS_CRASHING, crashes))
    if binding.current and _has_swarm_given_up_on_rollout(rollout):
        findings.append(
            _on_failing_service(rollout, binding, rollout.observed.progress.text_with_error)
        )
    yield from findings
    is_reported = failure or _top_failure(findings)
    if rollout.down_since is not None and may_cause_failure(rollout, binding) and not is_reported:
        yield _unhealthy(binding, Rank.STILL_DOWN, "none of its tasks is up")


def _is_crash_loop_hidden_by_rollout(rollout: ServiceRollout) -> bool:
    """Return whether a crash loop would otherwise look like a rollout in progress.

    A loop can go on without a verdict: an update with ``failure_action: continue`` proceeds despite
    crashes, and a service that was scaled up may have no rollback target. The `status` command has
    no verdict either, because only the leading bridge has watched the tasks die.
    """
    service, loop = rollout.service, rollout.health.loop
    if loop is None or service.is_inconsistent or service.update_would_rerun:
        return False
    if loop.latest.failed_to_start:
        return False  # a task that never started blocks the rollout instead
    if loop.latest.state_at < service.update_started + TIME_FOR_VERDICT:
        return False  # a verdict says more, and `wait` ends with the first failure that it sees
    return rollout.status.lacks_tasks or rollout.context.now < loop.recovered_at


def _describe_suspected_crash_loop(rollout: ServiceRollout) -> str | None:
    if time_when_suspected_crash_loop_is_over(rollout) is None:
        return None
    if rollout.health.suspected_loop:
        return "a task has crashed soon after Swarm started it"
    if rollout.service.configured_kind is None:
        return (
            f"{VANISHING_TASKS_MESSAGE}; a service whose tasks exit by design needs `kind: worker`"
        )
    return VANISHING_TASKS_MESSAGE


def _has_swarm_given_up_on_rollout(rollout: ServiceRollout) -> bool:
    """Return whether a rollout waits for a task which Swarm will not start.

    That happens to a slot that has used up the restart policy's ``max_attempts``. If the slot's
    last task already had the new spec, Swarm's update skips the slot and completes without it.
    """
    if rollout.status.phase != Phase.PROGRESSING or rollout.service.update != UpdateState.COMPLETED:
        return False
    return bool(rollout.observed.progress.good) and rollout.health.has_swarm_given_up


def _on_quarantine(
    rollout: ServiceRollout, binding: Binding, failure: StatusFinding | None
) -> _Findings:
    """Yield why the service does not have the secret's newest version, if that is set aside."""
    mark = quarantine_of_newest_version(binding)
    if mark and mark.by != QuarantineCause.OPERATOR:
        yield _on_failed_version(rollout, binding, mark)
        return
    if rollout.service.is_inconsistent and (mark or binding.swap):
        return  # `rollback --wait` would take the finding for success, and the tasks are unknown
    holds = [
        h
        for h in rollout.rollout_holds_by_secret.get(binding.name, ())
        if h.reason == Reason.SET_ASIDE
    ]
    yield from (hold.as_finding(Rank.SET_ASIDE) for hold in holds)
    if mark is None or failure is None:
        yield from _on_failed_operator_rollback(binding)
    elif failure.reason == Reason.SERVICE_UNHEALTHY:
        undo = steps_to_undo_rollback(binding.target, rollout.service.id)
        message = f"{failure.message}; {holds[-1].message}"
        yield _unhealthy(
            binding, Rank.FAILS_AFTER_ROLLBACK, message, (*undo, *USUAL_STEPS[failure.reason])
        )


def _on_failed_version(
    rollout: ServiceRollout, binding: Binding, mark: Quarantine
) -> StatusFinding:
    newest, reason = binding.target.versions[0], REASON_BY_QUARANTINE_CAUSE[mark.by]
    message = f"{newest.docker_name} is set aside: {mark.why}"
    if mark.by in FAILURE_CAUSES:
        message = _describe_failed_version(rollout, binding, newest)
    steps = _steps_to_retry_secrets_together(rollout, binding.name)
    if recovery.is_retry_without_verdict(binding) and not newest.failed_service_ids:
        reason = Reason.SERVICE_UNHEALTHY
        message += f" {recovery.next_retry_message(rollout, binding)}."
        steps = recovery.steps_when_both_versions_fail(rollout, newest)
    elif mark.by == QuarantineCause.SERVICE:
        steps = (
            *recovery.steps_if_deploy_may_have_broken_service(rollout, newest),
            *USUAL_STEPS[Reason.SERVICE_UNHEALTHY],
        )
        if recovery.end_of_long_try(rollout, binding) is None:
            steps += (RETRY,)  # during a try, that would only cause a rollback
    failed_ids = newest.quarantine_messages(*FAILURE_CAUSES)
    is_named = mark.by in FAILURE_CAUSES and rollout.service.id in failed_ids
    finding = _finding(binding, Rank.VERSION_FAILED, State.DEGRADED, reason, message, steps)
    return replace(finding, is_named=is_named)


def _on_failed_operator_rollback(binding: Binding) -> _Findings:
    target, current, service_id = binding.target, binding.current, binding.service.id
    mark = failure_on_operators_choice(binding)
    if mark and current and (chosen := target.operator_rollback_target):
        text = f"it could not be rolled back to {chosen.docker_name}: {mark.why}"
        text += f"; it has {current.docker_name}"
        steps = steps_to_undo_rollback(target, service_id)
        if current == target.version_before_rollback(service_id):
            text += " again"
            undo = Step("undo the rollback", Command("resume"))
            steps = (step_to_restore_former_version(target, service_id) or undo,)
        yield _finding(
            binding, Rank.VERSION_FAILED, State.DEGRADED, Reason.ROLL_FAILED, text, steps
        )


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
    if hold := recovery.hold_rollback_during_long_try(rollout, binding):
        return f"The service keeps it: {hold.message}."
    return "A rollback is due."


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
