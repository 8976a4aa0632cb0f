"""Derives the ``Assessment`` of a service from its spec, tasks and records.

The bridge never blocks on a rollout. It writes a rollout record, a label on the version, before the
update. That record, and so the rollout, is *open* until the service has converged, baked and proved
the version. Each cycle asks, in this order:

1. Has Swarm, an operator or a deploy undone a rollout? Its versions then get their verdict.
2. Is a rollout open? It is being rolled back, is blocked, has failed, bakes, or progresses.
   Without one, only the service's health is assessed.
3. Do the tasks confirm or refute an earlier verdict?

Nothing is sent or reported from here.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from bridge.decide.context import Context
from bridge.decide.rollout.assessing import health
from bridge.decide.rollout.assessing.set_aside import hold_if_set_aside_by_operator
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.judging import records, recovery, review, verdict
from bridge.decide.rollout.judging.reverted import judge_reverted_rollouts
from bridge.decide.rollout.service import (
    Assessment,
    Conclusion,
    Fault,
    update_overdue_at,
)
from bridge.decide.rollout.situations import placement
from bridge.decide.rollout.situations.availability import time_when_suspected_crash_loop_is_over
from bridge.decide.rollout.situations.jobs import update_to_start_forced_job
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
from bridge.model.cycle.actions import WakeUpdater
from bridge.model.cycle.rollout import ROLLED_BACK, Phase, RolloutStatus, SecretChange
from bridge.model.reasons import Reason
from bridge.model.stored.marks import FAILURE_CAUSES
from bridge.model.swarm.service import PAUSED, UNFINISHED, UPDATE_IN_PROGRESS, Service, UpdateState
from bridge.model.text.times import parse_seconds, timestamp

UPDATE_STATUS_DELAY = 3.0
"""Seconds for which a sent update counts as running: ``UpdateStatus`` is absent after a write."""

_Changes = Sequence[SecretChange]


def assess_service(
    service: Service, bindings: Mapping[str, Binding], context: Context
) -> Assessment:
    """Return the facts about a service, with the verdicts that follow from them."""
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
    rollout = Assessment(
        service=service,
        bindings=bindings,
        health=context.health_of(service),
        observed=observed,
        context=context,
        status=status,
        changed_last=health.secrets_changed_last(service, bindings),
        updating=_is_being_updated(service, context),
    )

    # Judge them.
    judge = _assess_after_inconsistent_read if service.is_inconsistent else _judge_service
    rollout = judge(rollout)
    return rollout.concluding(hold_if_set_aside_by_operator(rollout))


def _is_being_updated(service: Service, context: Context) -> bool:
    sent_at = context.last_update_by_service.get(service.id)
    if sent_at is not None and context.now - sent_at < UPDATE_STATUS_DELAY:
        return True  # the engine may not show the update yet
    return service.update in UPDATE_IN_PROGRESS and context.now < update_overdue_at(
        service, context
    )


def _in_phase(
    rollout: Assessment, phase: Phase, *, in_flight: bool = False, advancing: Iterable[str] = ()
) -> Assessment:
    status = replace(rollout.status, phase=phase, in_flight=in_flight)
    return replace(rollout, status=status, advancing=frozenset(advancing))


def _with_bake_ending_at(rollout: Assessment, baked_at: float | None) -> Assessment:
    return replace(rollout, status=replace(rollout.status, baked_at=baked_at))


def _assess_after_inconsistent_read(rollout: Assessment) -> Assessment:
    """Hold all secrets of a service that changed while the bridge was reading it.

    Its spec and its tasks may not match, so nothing is concluded from the tasks.
    """
    message = "the service has just changed, so the bridge checks it again in a moment"
    # An open rollout goes on counting towards max_in_flight, unless its rollback is due (I7).
    in_flight = any(
        not rollout.bindings[change.secret].is_rollback for change in rollout.status.changes
    )
    rollout = _in_phase(rollout, Phase.UNKNOWN, in_flight=in_flight, advancing=rollout.bindings)
    return rollout.concluding(
        binding.make_hold(Reason.LOOKING_AGAIN, message, waits=True, until=rollout.context.now)
        for binding in rollout.bindings.values()
    )


def _judge_service(rollout: Assessment) -> Assessment:
    """Judge the rollouts and the health of a service that has not changed while it was read."""
    rollout = _judge_present_tasks(rollout.concluding(_judge_earlier_rollouts(rollout)))
    rollout = rollout.concluding(verdict.set_aside_rest_of_failed_units(rollout))
    rollout = rollout.concluding(review.review_verdicts(rollout))
    # Tasks that are only behind their spec, as found below, do not make a service unhealthy.
    unhealthy = bool(rollout.failure and rollout.versions) or any(
        fault.reason == Reason.SERVICE_UNHEALTHY for fault in rollout.faults
    )
    rollout = rollout.concluding(placement.hold_if_paused_nodes_keep_old_tasks(rollout))
    rollout = rollout.concluding(health.faults_outside_rollouts(rollout))
    if over_at := time_when_suspected_crash_loop_is_over(rollout):
        rollout = rollout.concluding([over_at])
    return replace(
        rollout,
        status=replace(rollout.status, unhealthy=unhealthy),
        wake_updater=rollout.wake_updater or recovery.action_to_resume_paused_update(rollout),
    )


def _judge_earlier_rollouts(rollout: Assessment) -> Iterator[Conclusion]:
    """Judge the rollouts that were skipped or undone, and the rollbacks that are due."""
    service = rollout.service
    yield from rollout.observed.wake
    yield from records.record_skipped_rollouts(rollout)
    yield from judge_reverted_rollouts(rollout)
    yield from review.lift_quarantines_set_by_adoption(rollout)
    if rollout.status.failures and rollout.baked:
        # It has baked despite the quarantine, which shows nothing for a job or at 0 replicas.
        has_tasks = service.desired_tasks and not service.runs_to_completion
        if has_tasks and not _why_rollout_has_failed(rollout, rollout.status.changes):
            yield from review.cancel_rollback(rollout)


def _judge_present_tasks(rollout: Assessment) -> Assessment:
    service = rollout.service
    # It got these versions while it had no tasks, and has not run them since.
    deferred = [
        records.reopened(rollout, version, record)
        for version in rollout.versions
        if (record := version.record_of_rollout_without_tasks(service.id))
    ]
    if deferred and service.desired_tasks and not service.is_job:
        # The service was scaled up, so its first tasks try those versions now.
        why = f"{service.name} has tasks again, which are the first ones on it"
        status = replace(rollout.status, changes=(*deferred, *rollout.status.changes))
        rollout = replace(rollout, status=status).concluding(
            records.write_rollout_record(service, c, why, Reason.NEW_VERSION) for c in deferred
        )
        return _in_phase(rollout, Phase.PROGRESSING, in_flight=True, advancing=_names(deferred))
    if rollout.status.changes:
        return _judge_open_rollout(rollout)
    return _assess_without_rollout(rollout, is_deferred=bool(deferred))


def _names(changes: _Changes) -> set[str]:
    return {change.secret for change in changes}


def _is_leaving_quarantined_version(rollout: Assessment) -> bool:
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


def _assess_without_rollout(rollout: Assessment, *, is_deferred: bool) -> Assessment:
    """Assess a service that has no open rollout.

    Its tasks may be starting, failing, or baking on a version that a stack deploy gave it.
    """
    service, observed = rollout.service, rollout.observed
    if service.update in UPDATE_IN_PROGRESS:
        phase = Phase.BUSY if service.update == UpdateState.UPDATING else Phase.ROLLING_BACK
        return _in_phase(rollout, phase, in_flight=_is_leaving_quarantined_version(rollout))
    if service.update_would_rerun:
        rollout = replace(rollout, failure=health.how_exited_service_fails(rollout))
        return _in_phase(rollout, Phase.IDLE, in_flight=_is_leaving_quarantined_version(rollout))
    if _is_update_paused_by_normal_worker_exit(rollout):
        action = wake_updater_action(service, observed, timestamp(service.update_started))
        rollout = replace(rollout, wake_updater=action)

    rollout, baking = _assess_idle_tasks(rollout)
    phase = Phase.DEFERRED if is_deferred else _idle_phase(rollout, is_baking=baking)
    in_flight = _is_leaving_quarantined_version(rollout)
    return _in_phase(rollout, phase, in_flight=in_flight, advancing=rollout.advancing)


def _assess_idle_tasks(rollout: Assessment) -> tuple[Assessment, bool]:
    """Assess the tasks of a service that nobody updates, and return whether they are baking."""
    names = frozenset(version.secret for version in rollout.versions)
    if health.are_tasks_starting(rollout):
        return replace(rollout, advancing=names, updating=rollout.updating or bool(names)), False
    if health.is_replacing_lost_tasks(rollout):
        return replace(rollout, advancing=names, is_replacing_lost_tasks=True), False
    if failure := health.how_idle_service_fails(rollout):
        return replace(rollout, failure=failure), False
    if update_to_start_forced_job(rollout):
        return replace(rollout, advancing=names), False
    if rollout.status.baked_at is None or rollout.baked:
        return rollout, False
    baking = frozenset(v.secret for v in rollout.versions if rollout.has_yet_to_prove(v))
    return replace(rollout, advancing=baking), bool(baking)


def _is_update_paused_by_normal_worker_exit(rollout: Assessment) -> bool:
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


def _idle_phase(rollout: Assessment, *, is_baking: bool) -> Phase:
    """Return the phase of a service that is not being updated, and has no rollout to finish."""
    bindings = rollout.bindings.values()
    if any(binding.is_rollback and not binding.swap for binding in bindings):
        return Phase.FAILED  # it must leave a version, and has no rollback target
    if is_baking:
        return Phase.BAKING  # on a candidate that a stack deploy gave it
    if any(binding.swap for binding in bindings) and rollout.latest_block:
        return Phase.BLOCKED  # it waits for the retry
    return Phase.IDLE


def _judge_open_rollout(rollout: Assessment) -> Assessment:
    """Assess a service with an open rollout.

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
        return _in_phase(
            _with_bake_ending_at(rollout, None), Phase.ROLLING_BACK, in_flight=in_flight
        )

    forward = [change for change in staying if not bindings[change.secret].is_rollback]
    if not forward:
        return _assess_without_rollback_target(rollout, staying)
    if rollout.service.is_job:
        # It was updated at a count of 0, so no task is there to bake.
        return _baking(rollout, staying, rollout.context.now)
    return _judge_tasks_of_rollout(rollout, forward, staying)


def _judge_tasks_of_rollout(
    rollout: Assessment, forward: _Changes, staying: _Changes
) -> Assessment:
    """Judge the ``forward`` changes. ``staying`` also has those without a rollback target."""
    if _may_be_a_finished_job(rollout, forward):
        # It gets no verdict: a rollback would run it again.
        rollout = replace(rollout, failure=health.how_exited_service_fails(rollout))
        return _in_phase(_with_bake_ending_at(rollout, None), Phase.FAILED)
    if action := _action_to_wake_hung_updater(rollout, forward):
        rollout = replace(rollout, wake_updater=action)  # it has not tried the other tasks yet
    elif stopped := _judge_if_failed_or_cannot_start(rollout, forward):
        return stopped
    if rollout.status.baked_at is not None:
        return _baking(rollout, staying, rollout.status.baked_at)
    return _progressing(rollout, forward)


def _is_still_updating_to_rejected_version(rollout: Assessment) -> bool:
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


def _exclude_already_baked_changes(rollout: Assessment, changes: _Changes) -> list[SecretChange]:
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


def _assess_without_rollback_target(rollout: Assessment, changes: _Changes) -> Assessment:
    """Assess a service on a quarantined version that has no rollback target."""
    status = rollout.status
    if status.baked_at is not None and not _why_rollout_has_failed(rollout, changes):
        return _baking(rollout, changes, status.baked_at)  # it is recovering on that version
    if status.lacks_tasks:
        # The service is down for its other secrets too.
        message = f"its tasks fail on {changes[0].version.docker_name}"
        others = sorted({version.secret for version in rollout.versions} - _names(changes))
        rollout = rollout.concluding(Fault(n, Reason.SERVICE_UNHEALTHY, message) for n in others)
    return _in_phase(rollout, Phase.FAILED, in_flight=_is_leaving_quarantined_version(rollout))


def _may_be_a_finished_job(rollout: Assessment, changes: _Changes) -> bool:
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


def _action_to_wake_hung_updater(rollout: Assessment, changes: _Changes) -> WakeUpdater | None:
    if rollout.observed.progress.runs.early:
        return None  # runs end too early, so no more tasks should get the version
    latest = max(changes, key=lambda change: change.record.index)
    return wake_updater_action(rollout.service, rollout.observed, latest.record.at)


def _judge_if_failed_or_cannot_start(rollout: Assessment, changes: _Changes) -> Assessment | None:
    """Judge a rollout that has failed, or whose tasks cannot start; None while it may succeed."""
    service, observed = rollout.service, rollout.observed
    failure = _why_rollout_has_failed(rollout, changes)
    was_blocked = any(change.version.blocked_rollout_to(service.id) for change in changes)
    hindrance = start_obstacle_of(service, observed, was_blocked, failure)
    if hindrance and not is_paused_without_failure(service, observed):
        # A process that never started is no evidence against a version, so this comes first.
        blocked = rollout.concluding(_block_rollout(rollout, changes, hindrance))
        # The service counts towards max_in_flight until its block is written (I7).
        in_flight = blocked.notes != rollout.notes
        return _in_phase(replace(blocked, updating=False), Phase.BLOCKED, in_flight=in_flight)
    if not failure:
        return None
    suspects = _exclude_already_baked_changes(rollout, changes) or changes
    verdicts = verdict.judge_failed_update(verdict.FailedUpdate(rollout, suspects, failure))
    return _in_phase(_with_bake_ending_at(rollout.concluding(verdicts), None), Phase.FAILED)


def _why_rollout_has_failed(rollout: Assessment, changes: _Changes) -> str:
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


def _describe_unexpected_task_exits(rollout: Assessment) -> str:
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


def _should_rollout_continue_despite_task_exit(rollout: Assessment, changes: _Changes) -> bool:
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


def _block_rollout(
    rollout: Assessment, changes: _Changes, hindrance: StartObstacle
) -> Iterator[Conclusion]:
    """Hold a rollout whose new tasks cannot start, and give its versions the ``blocked`` label."""
    service = rollout.service
    if hindrance.up < service.desired_tasks:
        # Tasks are missing, so the service's other secrets must not look synced.
        others = health.secrets_at_rest(rollout) - _names(changes)
        yield from (
            Fault(n, hindrance.reason, hindrance.why, is_failure=False) for n in sorted(others)
        )

    blocked, block = rollout.latest_block or (None, None)
    for change in changes:
        yield rollout.bindings[change.secret].make_hold(hindrance.reason, hindrance.why)
        if block and blocked != change.version and not block.again:
            continue  # it may be the rollback from a version whose tasks could not start
        # A rollback helps only if the bridge's update started these tasks, not a deploy or scaling.
        # If no node takes any task, Swarm would never place those that waited through a rollback.
        is_own_update = change.matches_task_template(service) and not change.began_without_tasks
        rolls_back = is_own_update and not hindrance.no_node_fits
        yield from records.label_that_tasks_cannot_start(
            rollout, change.version, hindrance, is_rollback=rolls_back
        )


def _baking(rollout: Assessment, changes: _Changes, baked_at: float) -> Assessment:
    """Assess a service whose tasks all run the new versions, and close its records once baked."""
    now, settled_at = rollout.context.now, rollout.observed.settled_at
    closed = [records.close_rollout_record(rollout, c) for c in changes if baked_at <= now]
    rollout = _with_bake_ending_at(rollout.concluding([*closed, settled_at]), baked_at)
    return _in_phase(rollout, Phase.BAKING, in_flight=now < settled_at, advancing=_names(changes))


def _progressing(rollout: Assessment, changes: _Changes) -> Assessment:
    """Assess a service whose tasks are still being replaced."""
    service, context, watch = rollout.service, rollout.context, rollout.observed.watch
    wake = [context.now + seconds_until_timeout(service, watch, context.rollout)]
    if (
        rollout.observed.progress.waits_only_for_old_tasks_to_stop
        and service.update not in UNFINISHED
    ):
        # No event announces that the last old task has stopped.
        wake.append(next_check_for_stopped_tasks_at(service, watch, context.now))

    only_rollbacks = all(change.record.is_rollback for change in changes)
    goes_back = only_rollbacks or service.update == UpdateState.ROLLBACK_STARTED
    phase = Phase.ROLLING_BACK if goes_back else Phase.PROGRESSING
    return _in_phase(rollout.concluding(wake), phase, in_flight=True, advancing=_names(changes))
