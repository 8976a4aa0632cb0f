"""Admission: which changes a service may get with its next update.

Say that `api` is due to get `db_v2` and `tls_v5`. Each change first passes the ``admission_gates``
by itself, and the first gate that holds it is reported: `tls` may be paused, for example. The
rules then choose among the changes that passed, because one update carries them all. For example,
`tls_v5` waits while `api` has only just got `db_v2`, since Swarm would roll back to that spec.

``exemptions.EXEMPTIONS`` lists the urgent changes that a gate or rule does not hold.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import fields, replace
from functools import partial
from math import inf

from bridge.decide.context import Context
from bridge.decide.rollout.admitting.gates import (
    COMMAND_FIRST_MESSAGE,
    UPDATE_VISIBLE_AFTER,
    Peers,
    admission_gates,
    counts_towards_max_services,
    exceeds_max_services,
)
from bridge.decide.rollout.binding.bindings import Binding, rollback_if_newer_version_is_held
from bridge.decide.rollout.exemptions import Gate, is_exempt_from
from bridge.decide.rollout.judging import recovery
from bridge.decide.rollout.judging.verdict import crashed_before_update
from bridge.decide.rollout.service import (
    Assessment,
    ServiceRollout,
    expiry_notice,
    is_expiry_notice,
)
from bridge.decide.rollout.situations.availability import task_start_deadline
from bridge.decide.rollout.situations.failed_release import failed_release_of
from bridge.decide.rollout.units import hold_incomplete_units, without_turns_within_units
from bridge.decide.services.observed import short_bake_of
from bridge.model.configuration.window import next_window_opening
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.rollout import ROLLED_BACK, Phase
from bridge.model.reasons import Reason
from bridge.model.stored.marks import FAILURE_CAUSES, QuarantineCause, version_ids_in_references
from bridge.model.swarm.service import PAUSED, UPDATE_IN_PROGRESS
from bridge.model.swarm.task_history import RECOVERY_PERIOD

# seconds that an update waits for a new credential that could share it
MAX_WAIT_FOR_NEW_VERSION = 60.0

# seconds that a newer version waits for a first task on the one in flight
MAX_WAIT_FOR_FIRST_TASK = 30.0

_FACTS = tuple(field.name for field in fields(Assessment))

_OTHER_SECRET_FIRST_MESSAGE = "waits until the service has tried another secret's version"  # noqa: S105 a message, not a value


def admit_changes(
    assessments: Sequence[Assessment], requested: frozenset[str], context: Context
) -> list[ServiceRollout]:
    """Return each service with the changes that it may get now, and a hold for every other one."""
    unapproved = _services_needing_approval(assessments, context)
    peers = Peers(
        rollouts_by_id={rollout.service.id: rollout for rollout in assessments},
        secrets_with_request=requested,
        newly_failed_on={
            note.secret_id: rollout.service.name
            for rollout in assessments
            for note in rollout.notes
            if note.reason == Reason.ROLL_FAILED
        },
        awaiting_verdict_on=_versions_awaiting_verdict(assessments, context),
        unapproved_count=len(unapproved),
    )
    rollouts = (
        ServiceRollout(
            **{name: getattr(each, name) for name in _FACTS},
            ready=_due_changes(each),
            counts_towards_limits=each in unapproved,
        )
        for each in assessments
    )
    return [_admit(peers, rollout) if rollout.ready else rollout for rollout in rollouts]


def _due_changes(rollout: Assessment) -> tuple[Binding, ...]:
    """Return the changes to decide on. One that cannot be made is included, for its hold."""
    if rollout.status.phase == Phase.UNKNOWN:
        return ()  # after an inconsistent read, ``assess_service`` has held everything
    bindings = rollout.bindings.values()
    return tuple(b for b in bindings if b.hold or (b.swap and b.name not in rollout.reverted))


def _versions_awaiting_verdict(rollouts: Sequence[Assessment], context: Context) -> dict[str, str]:
    """Return the versions whose verdict must wait for the next cycle.

    The result maps each version's id to the name of a service whose update Swarm has paused or
    rolled back. That service changed while the bridge was reading it, so its tasks cannot be judged
    yet. With `start-first`, Swarm's rollback may end within one read.
    """
    unjudged = {}
    for rollout in rollouts:
        service = rollout.service
        if service.is_inconsistent and service.update in ROLLED_BACK | PAUSED:
            for version in context.swarm.versions_rolling_to(context.instance, service.id):
                if not version.is_quarantined_for(service.id):
                    unjudged[version.id] = service.name
    return unjudged


def _services_needing_approval(rollouts: Sequence[Assessment], context: Context) -> set[Assessment]:
    """Return the services that are due for a new version whose rollout nobody has approved.

    If there are more than ``max_services``, they wait for approval unless their change is urgent.
    A version whose rollout has begun is not counted, nor is a job that an update would run again.
    Without ``max_services``, none is counted.
    """
    if context.desired.max_services is None:
        return set()
    return {
        rollout
        for rollout in rollouts
        if not rollout.service.update_would_rerun
        # A rollback or repair in between must not bring the count below the limit.
        if any(
            counts_towards_max_services(b.postponed or b, context)
            for b in rollout.bindings.values()
        )
    }


def _admit(peers: Peers, rollout: ServiceRollout) -> ServiceRollout:
    # Whole units are held at once, or others would wait for the turn of a change that cannot go.
    rollout = hold_incomplete_units(rollout.holding(_holds_of_gates(peers, rollout)))
    # For the same reason, these two come before the rules that choose among the changes.
    rollout = _apply(rollout, partial(_hold_for_approval, peers), recovery.hold_retries_not_yet_due)
    if _must_abandon_update(rollout):
        rollout = replace(rollout, abandons_update=True)
    rollout = _apply(
        rollout,
        _hold_until_spec_has_run,
        _hold_to_try_one_candidate_at_a_time,
        _hold_other_changes_to_try_urgent_suspect,
        _hold_to_try_suspects_one_at_a_time,
        _hold_if_rollback_credential_may_be_lost,
        partial(_hold_if_another_change_is_about_to_join, peers),
        _hold_to_batch_further_changes,
    )
    rollout = hold_incomplete_units(rollout)

    # Announce a rollout outside the windows only now, when no admission rule can still hold it.
    if next_window_opening(rollout.context.rollout.windows, rollout.context.now) is None:
        return rollout
    expiring = (binding for binding in rollout.ready if binding.is_expiring)
    return rollout.holding(expiry_notice(b, "rollout.windows is closed") for b in expiring)


def _holds_of_gates(peers: Peers, rollout: ServiceRollout) -> Iterator[Hold]:
    """Yield the hold of the first gate that each change does not pass, and the notices before."""
    gates = admission_gates(peers)
    for binding in rollout.ready:
        for hold in filter(None, (gate(rollout, binding) for gate in gates)):
            yield hold
            if not is_expiry_notice(hold):
                break


def _apply(
    rollout: ServiceRollout, *rules: Callable[[ServiceRollout], Iterable[Hold]]
) -> ServiceRollout:
    for rule in rules:
        if rollout.ready:
            rollout = rollout.holding(without_turns_within_units(rollout, rule(rollout)))
    return rollout


# --- the rules ------------------------------------------------------------------------------------


def _hold_until_spec_has_run(rollout: ServiceRollout) -> Iterator[Hold]:
    """Keep a newer version from replacing one that has not run, while the service still works.

    Say that `api` works on `db_v1`, and the typo `db_v2` has cost it one task. If the typo `db_v3`
    replaced that, Swarm could stop a further task, and would roll back to `db_v2`. So `db_v3` waits
    until a task has run `db_v2` for the bake, or until all tasks of `api` are up on `db_v1` again.
    """
    until = max(_risk_to_working_tasks_ends_at(rollout), _wait_after_rollback_ends_at(rollout))
    if rollout.context.now < until:
        yield from _hold_until_open_rollout_has_finished(rollout, until)


def _replaces_version_on_working_service(rollout: ServiceRollout) -> bool:
    changes = rollout.status.changes
    if any(change.record.repairs for change in changes):
        return False  # the spec of its old tasks is broken, and no place to return to
    is_replaced = _replaces_open_version(rollout) and bool(rollout.health.running)
    return is_replaced and not crashed_before_update(rollout, changes)


def _latest_update_visible_at(rollout: Assessment) -> float:
    return (
        rollout.context.last_update_by_service.get(rollout.service.id, -inf) + UPDATE_VISIBLE_AFTER
    )


def _risk_to_working_tasks_ends_at(rollout: ServiceRollout) -> float:
    """Return until when the service works, but its spec has yet to run or a task is replaced."""
    status, health, now = rollout.status, rollout.health, rollout.context.now
    if not _replaces_version_on_working_service(rollout):
        return 0.0
    if now < (visible_at := _latest_update_visible_at(rollout)):
        return visible_at  # the tasks do not show that update yet
    if _depends_on_old_tasks(rollout):
        if _falls_back_to_rollback(rollout):
            return inf
        first_up_at = min(rollout.observed.watch.up_since.values(), default=inf)
        if status.in_flight and now < (
            has_run_at := first_up_at + _seconds_to_count_as_working(rollout)
        ):
            return has_run_at
    starts = [task.created for task in rollout.observed.tasks if task.is_starting]
    is_short = status.in_flight and len(health.running) < rollout.service.desired_tasks
    if not (starts and is_short) or health.has_failing_slot:
        return 0.0
    # A task that fails or is late may have a revoked value, and then only a new one helps.
    return task_start_deadline(rollout, max(starts))


def _wait_after_rollback_ends_at(rollout: ServiceRollout) -> float:
    """Return until when an untested value waits for the tasks that a rollback brings back.

    Swarm may begin the next update with the last task that works. The wait ends early if a task
    crashes or is late, since the former value may be revoked, and the new one its cure.
    """
    service, changes = rollout.service, rollout.status.changes
    untested = (b for b in rollout.ready if b.candidate and not b.is_known_to_be_right(b.candidate))
    if not (any(untested) and rollout.health.running and _follows_rollback(rollout)):
        return 0.0
    began_at = max((change.began_at for change in changes), default=service.update_started)
    if rollout.health.has_crashed(having=service.secret_ids, after=began_at):
        return 0.0
    seen_up = rollout.observed.watch.up_since  # a node's clock may be ahead
    starts = (min(t.state_at, seen_up[t.id]) for t in rollout.health.running if t.id in seen_up)
    last_up_at = max(starts, default=0.0)
    if rollout.status.lacks_tasks:
        return task_start_deadline(rollout, max(began_at, last_up_at + service.delay))
    # Without a health check, a task runs before it works. Give it the time that Swarm would.
    return last_up_at + min(max(service.delay, service.monitor), MAX_WAIT_FOR_FIRST_TASK)


def _follows_rollback(rollout: ServiceRollout) -> bool:
    service = rollout.service
    if rollout.status.changes:
        return rollout.status.only_rolls_back and _replaces_open_version(rollout)
    # Swarm's own rollback has no record, and may be complete before a task is up.
    has_verdict = any(version.is_quarantined_for(service.id) for version in rollout.all_versions)
    return service.update in ROLLED_BACK and has_verdict


def _seconds_to_count_as_working(rollout: Assessment) -> float:
    """Return for how long a task must have run the spec in flight before Swarm may return to it.

    A long bake counts only in part, since a typo spreads while its correction waits.
    """
    changes, monitor = rollout.status.changes, rollout.service.monitor
    if all(rollout.bindings[c.secret].is_known_to_be_right(c.version) for c in changes):
        return monitor
    return max(monitor, short_bake_of(rollout.context.rollout))


def _depends_on_old_tasks(rollout: Assessment) -> bool:
    """Return whether tasks from before the open rollout run, and nothing else makes it fail."""
    wanted = rollout.observed.watch.wanted
    has_old_task = any(not wanted <= task.secret_ids for task in rollout.health.running)
    return has_old_task and not (
        rollout.status.only_rolls_back or _may_fail_regardless_of_rollout(rollout)
    )


def _falls_back_to_rollback(rollout: ServiceRollout) -> bool:
    """Return whether the version in flight has failed, so that a hold leads to its rollback."""
    return rollout.verdict_pending or any(
        rollback_if_newer_version_is_held(b, rollout.context.swarm) for b in rollout.ready
    )


def _must_abandon_update(rollout: ServiceRollout) -> bool:
    """Return whether no task has come up on the update in flight, and a newer version waits.

    A health check may take minutes to fail, and a corrected value must not wait for that.
    """
    watch = rollout.observed.watch
    return (
        not watch.up_since
        and watch.idle >= MAX_WAIT_FOR_FIRST_TASK
        and rollout.context.now >= _latest_update_visible_at(rollout)
        and _replaces_version_on_working_service(rollout)
        and _depends_on_old_tasks(rollout)
        and not _falls_back_to_rollback(rollout)
    )


def _hold_to_try_one_candidate_at_a_time(rollout: ServiceRollout) -> Iterator[Hold]:
    """Hold new changes until the service has finished its rollback, or proved its latest update.

    Swarm can roll back only to the previous spec, so that spec must be one that works. Two kinds of
    change go ahead of the others: a rollback, and the replacement of a version that may be making
    the service fail.
    """
    rollbacks = {binding.name for binding in rollout.ready if binding.is_rollback}
    cures = {
        binding.name
        for binding in rollout.ready
        if _replaces_possible_cause_of_failure(rollout, binding)
    }
    if (rollbacks or cures) and _needs_all_new_versions(rollout):
        return  # no task is left to protect, and any waiting version may be the cure
    if rollbacks:
        message = f"waits until {rollout.service.name} is rolled back"
        yield from _hold_changes_of_other_secrets(rollbacks, rollout, message)
    elif cures and not _may_fail_regardless_of_rollout(rollout):
        causes = ", ".join(v.docker_name for v in rollout.versions if v.secret in cures)
        message = f"waits until {causes} is replaced"
        yield from _hold_changes_of_other_secrets(cures, rollout, message)
    elif _has_unproven_update(rollout) and not _replaces_open_version(rollout):
        yield from _hold_until_open_rollout_has_finished(rollout, _update_stalls_at(rollout))


def _needs_all_new_versions(rollout: ServiceRollout) -> bool:
    """Return whether the service is down, and a rollback alone has failed or would take long to."""
    targets = (b.wanted for b in rollout.ready if b.is_rollback and b.wanted)
    has_failed = any(
        v.is_quarantined_for(rollout.service.id, QuarantineCause.SERVICE) for v in targets
    )
    return rollout.is_down_after_slow_failure or (has_failed and rollout.health.is_down)


def _hold_changes_of_other_secrets(
    first: set[str], rollout: ServiceRollout, message: str
) -> Iterator[Hold]:
    for binding in rollout.ready:
        # A suspect joins the update only if the spec would stay broken without it.
        gate = Gate.SOLO_UPDATE if binding.alone else Gate.TURN
        if binding.name not in first and not is_exempt_from(gate, binding):
            yield binding.make_hold(Reason.WAITING_FOR_TURN, message, waits=True)


def _may_fail_regardless_of_rollout(rollout: Assessment) -> bool:
    """Return whether something other than the open rollout may be why the service fails.

    That is so if somebody's deploy of a new image or settings has failed. It is also so if the
    service lacks tasks, and was already failing before the rollout. Any of its secrets may then be
    the cause, so all pending changes go into the next update together.
    """
    status = rollout.status
    if failed_release_of(rollout):
        return True  # `retry` lets only one update pass that gate
    return status.lacks_tasks and any(change.record.unhealthy for change in status.changes)


def _replaces_possible_cause_of_failure(rollout: Assessment, binding: Binding) -> bool:
    """Return whether a change replaces a version that may be keeping the service down."""
    record = binding.current.open_rollout_record(binding.service.id) if binding.current else None
    if record is None:
        return False
    if rollout.is_in_progress:
        return record.is_rollback  # it replaces the target of a running rollback
    return not binding.alone  # the open rollout has stopped; a suspect still waits for its turn


def _has_unproven_update(rollout: ServiceRollout) -> bool:
    """Return whether the service's open rollout is replacing tasks, baking, or being judged."""
    status = rollout.status
    if not status.changes:
        return False
    # A suspect has one try, and would get the blame for a version that joined it before its proof.
    is_try = _is_trying_suspect(rollout)
    # An alias is switched early so that a proof is no longer interrupted. Another change would
    # restart the tasks twice more.
    is_on_alias = any(rollout.bindings[change.secret].on_alias for change in status.changes)
    # Neither waits for the rest of a long bake.
    settings, up_for = rollout.context.rollout, rollout.context.now - rollout.observed.watch.since
    is_proved = (
        short_bake_of(settings) < settings.bake and up_for >= rollout.service.may_be_unhealthy_after
    )
    needs_proof = (is_try or is_on_alias) and not is_proved
    has_baked = rollout.baked or (rollout.observed.is_past_short_bake and not needs_proof)
    baking = status.baked_at is not None and not has_baked
    is_moving = status.in_flight and (is_try or rollout.context.now < _update_stalls_at(rollout))
    return is_moving or baking or rollout.verdict_pending


def _is_trying_suspect(rollout: Assessment) -> bool:
    marks = (c.version.quarantines.get(rollout.service.id) for c in rollout.status.changes)
    return any(mark and mark.tried for mark in marks)


def _update_stalls_at(rollout: Assessment) -> float:
    """Return when the next task is late, if a `start-first` update has brought one up; else inf.

    Its spec has run, so another secret's value may have been revoked since. That secret's new
    version then need not wait minutes for the health check, and its update stops no task.
    """
    starts = [task.created for task in rollout.observed.tasks if task.is_starting]
    if rollout.service.stops_first or not (starts and rollout.observed.watch.up_since):
        return inf
    return task_start_deadline(rollout, min(starts))


def _replaces_open_version(rollout: ServiceRollout) -> bool:
    return not rollout.ready_names.isdisjoint(change.secret for change in rollout.status.changes)


def _hold_until_open_rollout_has_finished(rollout: ServiceRollout, until: float) -> Iterator[Hold]:
    """Hold all pending changes, unless one is too urgent, as that of an expiring credential is.

    Its update restarts the tasks and spoils the proof anyway, so the other changes join it.
    """
    moving = [change.version for change in rollout.status.changes] or rollout.versions
    versions = ", ".join(version.docker_name for version in moving)
    message = f"the rollout of {versions} to {rollout.service.name} is not finished"
    urgent = [binding for binding in rollout.ready if is_exempt_from(Gate.BAKE, binding)]
    if not urgent:
        ends_at = until if rollout.context.now < until < inf else None
        yield from (
            b.make_hold(Reason.WAITING_FOR_TURN, message, waits=True, until=ends_at)
            for b in rollout.ready
        )
    elif not _replaces_open_version(rollout):
        yield from (expiry_notice(binding, message) for binding in urgent if binding.is_expiring)


def _hold_other_changes_to_try_urgent_suspect(rollout: ServiceRollout) -> Iterator[Hold]:
    """Hold the service's other changes, so that it can try an urgently needed suspect alone.

    The service needs a suspect urgently if it may never recover without that version, for example
    because its present credential has expired.
    """
    ready = rollout.ready
    if not any(binding.alone and is_exempt_from(Gate.HEALTH, binding) for binding in ready):
        return
    for binding in ready:
        if not (is_exempt_from(Gate.HEALTH, binding) or is_exempt_from(Gate.SOLO_UPDATE, binding)):
            yield binding.make_hold(Reason.TRIED_ALONE, _OTHER_SECRET_FIRST_MESSAGE, waits=True)


def _has_stayed_up_after_rollback(rollout: Assessment) -> bool:
    """Return whether all tasks have stayed up since the bridge rolled the service back.

    That counts even if Swarm has paused the update that carries the rollback. Without any open
    rollout, it is enough that the tasks have stayed up.
    """
    if rollout.service.update_started > rollout.context.now - RECOVERY_PERIOD:
        return False  # Swarm may have forgotten the crash for which it has just paused
    return rollout.status.only_rolls_back and rollout.has_stayed_up


def _wanted_version_repeats_earlier_value(binding: Binding) -> bool:
    """Return whether the wanted version has the same value as an earlier version."""
    return binding.wanted is not None and bool(binding.wanted.same)


def _hold_to_try_suspects_one_at_a_time(rollout: ServiceRollout) -> Iterator[Hold]:
    """Hold suspect versions so that the service tries one at a time, and only while healthy.

    Only then does a failure show that the suspect is the cause. Changes to versions that are not
    suspects go first. A suspect is not held if the service may never recover without it.
    """
    suspects = [b for b in rollout.ready if b.alone and not is_exempt_from(Gate.HEALTH, b)]
    # A changed value is the likely cause, so its verdict must not queue behind unchanged fields.
    suspects.sort(key=_wanted_version_repeats_earlier_value)
    moving = rollout.is_in_progress or rollout.service.update in UPDATE_IN_PROGRESS
    stopped = bool(rollout.status.changes) and not moving
    if (rollout.lacks_tasks_while_not_updating or stopped) and not _has_stayed_up_after_rollback(
        rollout
    ):
        if not moving and _must_try_suspects_together(rollout, suspects):
            return
        message = "waits until the service has its full number of tasks"
        for binding in suspects:
            # Without a running update, nothing will restore the service by itself.
            yield binding.make_hold(Reason.TRIED_ALONE, message, waits=moving)
        return

    only_suspects = len(suspects) == len(rollout.ready)
    if only_suspects and not moving:
        suspects = suspects[1:]  # the first one has its try now
    for binding in suspects:
        yield binding.make_hold(Reason.TRIED_ALONE, _OTHER_SECRET_FIRST_MESSAGE, waits=True)


def _must_try_suspects_together(rollout: Assessment, suspects: Sequence[Binding]) -> bool:
    """Return whether the service must get several suspect versions in one update.

    That is so if each of them replaces a version that may be bad too. Say that `db_v2` and `tls_v2`
    replace the bad `db_v1` and `tls_v1`. Tried alone, each would fail because of the other secret.

    There must be at least two suspects. Besides those in ``suspects``, this counts each suspect
    that is still in the spec because it has no rollback target.

    A service that keeps crashing on a version which is not good gets all its suspects too. It would
    wait for ever to be healthy, and has no task to lose.
    """
    replaced = filter(None, (binding.current for binding in suspects))
    if rollout.health.fails_in_every_slot and not all(v.is_rollout_complete for v in replaced):
        return True
    kept = [
        binding
        for binding in rollout.bindings.values()
        if binding.is_rollback and not binding.swap and binding.current
        if binding.current.is_quarantined_for(binding.service.id, QuarantineCause.SUSPECT)
    ]
    return len(suspects) + len(kept) > 1 and all(
        map(_is_current_version_failed_or_unproven, suspects)
    )


def _is_current_version_failed_or_unproven(binding: Binding) -> bool:
    """Return whether the version in the spec has failed on this service, or has baked nowhere."""
    version = binding.current
    if version is None:
        return False
    is_unproven = not (version.is_rollout_complete or version.baked_anywhere)
    return is_unproven or version.is_quarantined_for(binding.service.id, *FAILURE_CAUSES)


def _hold_if_rollback_credential_may_be_lost(rollout: ServiceRollout) -> Iterator[Hold]:
    """Hold a rollback while it is unclear whether the credential to return to is lost.

    One lookup in Vault has suggested that the credential's lease is gone. The service's whole
    update is held until a second lookup confirms or refutes that.
    """
    for swap in (b.swap for b in rollout.ready if b.is_rollback and b.swap):
        for version_id in (swap.to_id, *version_ids_in_references(swap.restore or ())):
            doubt = rollout.bindings[swap.secret].target.unproven.get(version_id)
            if doubt and doubt.reason == Reason.LOOKING_AGAIN:
                yield from (
                    b.make_hold(doubt.reason, doubt.message, waits=True) for b in rollout.ready
                )


def _hold_if_another_change_is_about_to_join(
    peers: Peers, rollout: ServiceRollout
) -> Iterator[Hold]:
    """Hold the service's update briefly if a further change is about to be ready for it.

    One update can then carry both. The further change may be a version that is being created, the
    replacement of a credential that may be lost, or the result of an operator's request.
    """
    # A rollback waits only for a new version of its own secret, which may make it needless.
    awaited = rollout.ready if rollout.rolls_back else rollout.bindings.values()
    if any(_is_new_version_being_created(binding, rollout.context) for binding in awaited):
        message = "waits for the newest version to be mirrored"
    elif any(binding.credential_may_be_lost for binding in awaited):
        message = "waits for Vault to confirm whether another of its credentials is lost"
    elif not (rollout.rolls_back or peers.secrets_with_request.isdisjoint(rollout.bindings)):
        message = COMMAND_FIRST_MESSAGE
    else:
        return
    for binding in rollout.ready:
        yield binding.make_hold(Reason.LOOKING_AGAIN, message, waits=True)


def _is_new_version_being_created(binding: Binding, context: Context) -> bool:
    """Return whether the secret is about to have a new version that services can get.

    Either this cycle creates the version, or its precheck is running, or it was just created and
    Vault has yet to confirm its lease.
    """
    version, target = binding.wanted, binding.target
    if target.create is not None or (target.hold and target.hold.reason == Reason.VERIFYING):
        return True
    hold = target.unproven.get(version.id) if version else None
    if not (version and hold and hold.waits):
        return False
    created_at = context.memory.event_time(version.id, version.created, context.now)
    return context.now < created_at + MAX_WAIT_FOR_NEW_VERSION


def _hold_to_batch_further_changes(rollout: ServiceRollout) -> Iterator[Hold]:
    """Hold the service's changes until no new one has arrived for ``rollout.settle`` seconds.

    Changes that arrive close together then share one update.

    The wait ends at most ``settle_max`` seconds after the first change.
    """
    settings = rollout.context.rollout
    if not settings.settle:
        return
    if any(is_exempt_from(Gate.SETTLE, b) and not b.is_repair for b in rollout.ready):
        return  # all changes join an urgent update, unless that update is only a repair
    ready = [binding for binding in rollout.ready if not is_exempt_from(Gate.SETTLE, binding)]
    if not ready:
        return
    first_seen_times = [
        _wanted_version_first_seen_at(binding, rollout.context) for binding in ready
    ]
    until = min(
        max(first_seen_times) + settings.settle, min(first_seen_times) + settings.settle_max
    )
    if rollout.context.now >= until:
        return
    message = "waits for further changes, to roll them out together (rollout.settle)"
    for binding in ready:
        yield binding.make_hold(Reason.SETTLING, message, waits=True, until=until)


def _wanted_version_first_seen_at(binding: Binding, context: Context) -> float:
    """Return when this process first saw the wanted version in Vault."""
    version = binding.wanted
    if binding.name not in context.memory.first_observed:
        # A process that has just started goes by the age of the Docker secret.
        return min(context.now, version.created) if version else context.now
    identity, seen_at = context.memory.first_observed[binding.name]
    if version and identity == version.identity:
        return seen_at
    return 0.0  # not Vault's current version, as in a rollback: there is nothing to wait for


def _hold_for_approval(peers: Peers, rollout: ServiceRollout) -> Iterator[Hold]:
    """Hold changes for approval if more than ``max_services`` services would be rolled.

    Rewriting every secret in Vault must not restart every service.
    """
    setting = f"limits.max_services is {rollout.context.desired.max_services}"
    for binding in rollout.ready:
        if not exceeds_max_services(peers, binding, rollout.context):
            continue
        if not is_exempt_from(Gate.APPROVAL, binding):
            message = f"{peers.unapproved_count} services would be rolled, and {setting}"
            yield binding.make_hold(Reason.NEEDS_APPROVAL, message)
        elif binding.is_expiring:
            yield expiry_notice(binding, setting)
