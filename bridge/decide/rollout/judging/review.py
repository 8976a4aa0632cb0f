"""Checks after a rollback whether the version that got the blame deserved it.

Say that the tasks of `api` crash on `db_v2`. The verdict blames that version: a label, its *mark*,
sets it aside, and `api` is rolled back to `db_v1`. The new tasks on `db_v1` then show the cause:

- One stays up. So `db_v2` was wrong, and the verdict is *final*.
- One fails first. The database may just be down, so the verdict is withdrawn. The mark is then
  *undecided*, and ``recovery`` tries both versions in turn. The same holds if Swarm undoes the
  rollback for that failure.
- One stays up, but only with a new credential of another secret, since the old one had stopped
  working. That may have been the cause all along, so `db_v2` becomes a suspect.

A task from before the failure proves nothing, since it may live on its open connections.
"""

from collections.abc import Iterator

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.judging import records, recovery
from bridge.decide.rollout.service import Assessment, Conclusion, Reverted
from bridge.model.cycle.rollout import Phase, SecretChange
from bridge.model.stored.marks import FAILURE_CAUSES, Quarantine, QuarantineCause
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS, UPDATE_IN_PROGRESS, Task, UpdateState
from bridge.model.swarm.task_history import RECOVERY_PERIOD
from bridge.model.text.times import parse_seconds


def review_verdicts(rollout: Assessment) -> Iterator[Conclusion]:
    """Check the verdict on each version that the service was rolled back from.

    If the service stays up on the former version, the verdict becomes final. If it fails there too,
    the verdict is withdrawn.
    """
    service = rollout.service
    if service.is_job:
        return  # no rollout can try a version on it
    for binding in rollout.bindings.values():
        for version in binding.target.versions:
            if version == binding.current:
                yield from _withdraw_verdict_if_swarm_undid_rollback(rollout, binding, version)
                break
            mark = version.quarantine_for(service.id)
            if mark is None or not _can_verdict_still_change(mark, version, rollout):
                continue
            own = version.quarantines.get(service.id)
            if own and own.tries and (cure := _cure_since_failure(rollout, binding, version, own)):
                why = f"{own.why}. The service has recovered with {cure.docker_name}"
                yield records.make_suspect(rollout, version, own.tries, why)
            elif mark.is_undecided:
                yield from _finalise_quarantine_after_last_retry(rollout, binding, version, mark)
            elif (
                mark.by == QuarantineCause.FAILURE
                or mark.tried
                or _is_good_but_quarantined_for_service_fault(version, mark)
            ):
                yield from _finalise_or_withdraw_verdict(rollout, binding, version, mark)


def _cure_since_failure(
    rollout: Assessment, binding: Binding, version: SecretVersion, mark: Quarantine
) -> SecretVersion | None:
    """Return a credential that came soon after the version's failure, and has just baked as a cure.

    Vault does not notice that a database has lost a user, so the verdict may have come first. An
    ordinary rotation is no cure: the replaced credential must be known to be lost, or a task must
    have crashed on it without the version too.
    """
    former = binding.current
    if not (former and rollout.baked and version == binding.target.newest):
        return None
    is_spent = recovery.has_used_up_retries_on_healthy_service(version, rollout)
    if is_spent or mark.by == QuarantineCause.SUSPECT:
        return None
    failed_at = int(_time_of_latest_try(version, mark, rollout))  # records have whole seconds
    for change in rollout.status.changes:
        follows = 0 <= change.began_at - failed_at <= _seconds_of_one_incident(rollout)
        if follows and change.version.leased and change.secret != binding.name:
            is_lost = change.baseline_ids & rollout.bindings[change.secret].target.retired_ids
            replaced, since = {former.id, *change.baseline_ids}, failed_at - RECOVERY_PERIOD
            if is_lost or rollout.health.has_crashed(having=replaced, after=since):
                return change.version
    return None


def _seconds_of_one_incident(rollout: Assessment) -> float:
    """Return for how long after a failure further trouble may have the same cause."""
    return rollout.context.rollout.timeout + RECENT_FAILURE_SECONDS


def _time_of_latest_try(version: SecretVersion, mark: Quarantine, rollout: Assessment) -> float:
    # Swarm's own rollback creates tasks before the bridge gives its verdict.
    tried = (task.created for task in rollout.observed.tasks if version.id in task.secret_ids)
    return max(tried, default=parse_seconds(mark.at))


def _withdraw_verdict_if_swarm_undid_rollback(
    rollout: Assessment, binding: Binding, version: SecretVersion
) -> Iterator[Conclusion]:
    """Withdraw the verdict on a version to which Swarm has returned from the rollback target.

    The target's value may be revoked. So the service is not sent there again while it works.
    """
    service_id, former = rollout.service.id, binding.wanted
    mark = version.quarantine_for(service_id)
    if not (binding.is_rollback and former and mark and mark.by == QuarantineCause.FAILURE):
        return
    failure = former.quarantines.get(service_id)
    if failure is None or parse_seconds(failure.at) < parse_seconds(mark.at):
        return
    if mark.tries and _can_verdict_still_change(mark, version, rollout):
        why = f"{mark.why}. The service fails on {former.docker_name} too"
        yield records.quarantine(rollout, version, QuarantineCause.SERVICE, why, undecided=True)
        yield Reverted(binding.name)


def _can_verdict_still_change(
    mark: Quarantine, version: SecretVersion, rollout: Assessment
) -> bool:
    if mark.by not in FAILURE_CAUSES or mark.is_final:
        return False
    if any(note.secret_id == version.id for note in rollout.notes):
        return False  # this cycle has judged it already
    if not version.is_quarantined_for_all:
        return True
    if rollout.service.id in version.quarantine_messages(QuarantineCause.SERVICE):
        return False  # it is revised for this service, and stays set aside for all
    # A quarantine for all services concerns only those that were rolled back for it.
    return any(version.id in task.secret_ids for task in rollout.observed.tasks)


def standing_verdict(rollout: Assessment, version: SecretVersion) -> Quarantine | None:
    """Return the mark of a service's failure on a version, unless its tasks may yet refute it.

    With `start-first` its old tasks may all have stayed, and then no new one will show anything.
    """
    service = rollout.service
    mark = version.quarantines.get(service.id)
    if mark is None or mark.by != QuarantineCause.FAILURE:
        return None
    if mark.is_final or mark.tries is None:
        return mark
    if version.id in service.secret_ids or service.is_inconsistent:
        return None
    later = _tasks_created_since_version_failed(version, mark, rollout)
    is_open = rollout.updating or rollout.status.lacks_tasks or any(task.live for task in later)
    return None if is_open else mark


def _is_good_but_quarantined_for_service_fault(version: SecretVersion, mark: Quarantine) -> bool:
    """Return whether a good version is quarantined because the service itself seemed at fault.

    That happens when Swarm rolls back an update to a good version. ``mark`` is the quarantine. Like
    any verdict it may be wrong, so it is checked again after the rollback. Return False for a
    leased credential, which is not checked again in this way.
    """
    return mark.by == QuarantineCause.SERVICE and version.is_rollout_complete and not version.leased


def _finalise_quarantine_after_last_retry(
    rollout: Assessment, binding: Binding, version: SecretVersion, mark: Quarantine
) -> Iterator[Conclusion]:
    if (
        binding.alone
        and recovery.has_used_up_retries_on_healthy_service(version, rollout)
        and rollout.has_stayed_up
    ):
        why = f"{mark.why}; no try has given a verdict, and only `retry` starts another"
        is_late = mark.tries and mark.tries.is_late
        by = (
            QuarantineCause.FAILURE
            if is_late and not version.is_rollout_complete
            else QuarantineCause.SERVICE
        )
        yield records.make_quarantine_final(rollout, version, Quarantine(by, mark.at, why))


def _finalise_or_withdraw_verdict(
    rollout: Assessment,
    binding: Binding,
    version: SecretVersion,
    mark: Quarantine,
) -> Iterator[Conclusion]:
    is_refuted = _rollback_has_failed(rollout, binding)
    # No tries are stored for a generation that gets a successor, nor by releases up to 0.5.0.
    may_be_tried = mark.tries is not None or _is_good_but_quarantined_for_service_fault(
        version, mark
    )
    if may_be_tried:
        later = _tasks_created_since_version_failed(version, mark, rollout)
        if rollout.have_tasks_stayed_up(later):
            yield records.make_quarantine_final(rollout, version, mark)
            return
        yield from rollout.when_tasks_are_steady(later)
        is_refuted |= _has_any_task_failed(later, version, rollout)
    age = rollout.context.now - parse_seconds(mark.at)
    is_late = may_be_tried and age > _seconds_of_one_incident(rollout)
    if is_refuted and (rollout.health.is_down or not is_late):
        former = binding.current.docker_name if binding.current else "its former value"
        why = f"{mark.why}. The service fails on {former} too"
        if rollout.observed.progress.error != mark.why:
            why += rollout.observed.progress.error_suffix
        yield records.quarantine(
            rollout, version, QuarantineCause.SERVICE, why, undecided=may_be_tried, late=is_late
        )


def _has_any_task_failed(tasks: list[Task], version: SecretVersion, rollout: Assessment) -> bool:
    """Return whether one of ``tasks``, which started after the rollback of a version, has failed.

    Return False if somebody has changed the service's image or settings since it failed on that
    version, because that change may be the cause.
    """
    health, own = rollout.health, version.quarantines.get(rollout.service.id)
    tries = own.tries if own else None
    if tries and not rollout.service.matches_template_hash(tries.template_hash):
        return False
    # A rollback may begin with another slot than the one that Swarm has given up on.
    is_starting = any(task.live and not task.should_stop for task in tasks)
    if health.is_down and health.has_swarm_given_up and not is_starting:
        return True  # no later task will ever show it
    releases = {task.release for task in rollout.observed.tasks if not task.should_stop}
    return any(task in tasks and task.release in releases for task in health.crashes)


def _tasks_created_since_version_failed(
    version: SecretVersion, mark: Quarantine, rollout: Assessment
) -> list[Task]:
    """Return the tasks that were created after the version failed, and run without it.

    Tasks that have an unproven version of any secret are left out, because their failure could be
    that version's fault.
    """
    tasks, failed_at = rollout.observed.tasks, _time_of_latest_try(version, mark, rollout)
    later = (t for t in tasks if t.created >= failed_at and version.id not in t.secret_ids)
    return [
        task
        for task in later
        if all(_is_docker_secret_proven(id_, rollout) for id_ in task.secret_ids)
    ]


def _is_docker_secret_proven(secret_id: str, rollout: Assessment) -> bool:
    swarm = rollout.context.swarm
    version = swarm.version_by_id.get(secret_id)
    if version is None:
        return swarm.exists(secret_id)  # it is hand-made, unless it was pruned
    return version.is_rollout_complete or version.has_baked(rollout.service.id)


def _rollback_has_failed(rollout: Assessment, binding: Binding) -> bool:
    """Return whether the service has failed on its rollback target, although that is proven.

    This reads the state of the update, since Swarm's task history may not show the failure.
    """
    service, former = rollout.service, binding.current
    if former is None or not former.is_proved_for(service.id):
        return False
    if not rollout.status.changes:
        return service.update == UpdateState.ROLLBACK_PAUSED
    is_open = any(
        c.version == former and c.matches_task_template(service) for c in rollout.status.changes
    )
    return is_open and rollout.status.phase == Phase.FAILED


def cancel_rollback(rollout: Assessment) -> Iterator[Conclusion]:
    """Cancel a pending rollback, because the service has baked on the failed version after all.

    This applies to versions whose failure has no verdict yet. Rolling back now could do harm: if
    the former value is already revoked, the rollback would stop healthy tasks, fail, and be undone
    by Swarm.
    """
    service = rollout.service
    for version in rollout.versions:
        is_new = version.will_be_retried_on(service.id) and version.is_untested_by_rollout_to(
            service.id
        )
        is_being_tried = recovery.is_failed_version_retried_before_rollback(
            rollout, rollout.bindings[version.secret]
        )
        if not (is_new or is_being_tried or version.awaits_retry_for_verdict(service.id)):
            continue
        if record := version.open_rollout_record(service.id):
            yield records.close_rollout_record(rollout, SecretChange(version, record))
        else:
            why = f"{service.name} has stayed up on it after all"
            yield records.lift_quarantine(rollout, version, why)
        yield Reverted(version.secret)


def lift_quarantines_set_by_adoption(rollout: Assessment) -> Iterator[Conclusion]:
    """Lift a quarantine that an adoption has set, once the service runs on that version anyway.

    Say that `pay` had `key_v2` when `key_v3` was adopted. `key_v3` is quarantined for `pay`, so
    that moving in restarts nothing. If a deploy gives it to `pay`, the quarantine remains until the
    new tasks have stayed up. So the bridge does not repeat a deploy that Swarm rolls back.
    """
    service = rollout.service
    for binding in rollout.bindings.values():
        target, current = binding.target, binding.current
        if current is None or not current.quarantined:
            continue
        if current.id not in target.ids_quarantined_by_adoption(service.id):
            continue
        # A rollback from the next version must return to this one, however young its tasks are.
        is_baseline = binding.swap is not None and not binding.is_rollback
        tasks = [task for task in rollout.observed.tasks if current.id in task.secret_ids]
        yield from rollout.when_tasks_are_steady(tasks)
        # No task of a job stays up.
        has_stayed_up = service.is_job or rollout.have_tasks_stayed_up(tasks, service.desired_tasks)
        if is_baseline or (has_stayed_up and service.update not in UPDATE_IN_PROGRESS):
            why = f"somebody has given it to {service.name}, which the adoption had left alone"
            yield records.lift_quarantine(rollout, current, why)
