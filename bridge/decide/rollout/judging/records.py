"""Writes and drops the labels in which a version stores the state of its rollouts.

- A *rollout record* is written before a service's update, and holds the baseline. It is *open*
  until the service has baked and proved the version, and is then *closed*.
- A *quarantine* keeps the version from one service, or from all.
- A *block* says that the new tasks could not start. The rollout is retried with backoff.
"""

import hashlib
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import replace
from math import inf

from bridge.decide.context import Context
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.binding.rollback import References
from bridge.decide.rollout.exemptions import Gate, is_exempt_from
from bridge.decide.rollout.judging.recovery import highest_retry_count, is_retry_without_verdict
from bridge.decide.rollout.labels import drop_labels, drop_labels_of_services, put_label
from bridge.decide.rollout.service import Assessment, ServiceRollout
from bridge.decide.rollout.situations.availability import (
    label_saying_service_was_up,
)
from bridge.decide.rollout.situations.failed_release import failed_release_of
from bridge.decide.rollout.situations.jobs import replicas_before_scaling_to_zero
from bridge.decide.rollout.situations.undone import is_cut_short_by_deploy
from bridge.decide.services.clusters import is_due_back_on_alias, must_return_to_alias
from bridge.decide.services.trials import tasks_with_unexpected_exits
from bridge.decide.services.unstarted import StartObstacle
from bridge.decide.services.workers import longest_run_seconds, usual_run_seconds
from bridge.decide.versions.target import SecretTarget
from bridge.model.cycle.actions import Annotate
from bridge.model.cycle.rollout import ROLLED_BACK, SecretChange
from bridge.model.reasons import Reason
from bridge.model.stored.marks import (
    BlockedRollout,
    Quarantine,
    QuarantineCause,
    RetriesWithoutVerdict,
    RollRecord,
    quarantine_label_name,
)
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service
from bridge.model.text.times import parse_seconds, timestamp
from bridge.model.versions.labels import BLOCKED, ROLL, WAS_UP
from bridge.model.versions.source import InvalidatedBy

REASON_BY_QUARANTINE_CAUSE = {
    QuarantineCause.FAILURE: Reason.ROLL_FAILED,
    QuarantineCause.SUSPECT: Reason.ROLL_FAILED,
    QuarantineCause.SERVICE: Reason.SERVICE_UNHEALTHY,
    QuarantineCause.OPERATOR: Reason.SET_ASIDE,
    QuarantineCause.RESTORE: Reason.SUPERSEDED,
}


def label_writes_before_update(rollout: ServiceRollout) -> Iterator[Annotate]:
    """Yield the label writes, such as rollout records, that must precede the service's update.

    They come first so that a bridge that is killed in between can finish the same rollout (I10). A
    rollout record that is already stored with the same content is not written again.
    """
    service, at = rollout.service, timestamp(rollout.context.now)
    # While a secret may be why tasks exit, their runs do not show how long a normal one takes.
    may_be_broken = rollout.status.changes or any(
        b.is_rollback or b.has_invalid_credential or b.damage for b in rollout.bindings.values()
    )
    run = usual_run_seconds(service, rollout.context, measure=not may_be_broken)
    for binding in rollout.ready:
        version = binding.wanted
        if version is None:
            continue  # a rollback to a hand-made secret, or to no file, has no version to label
        if binding.returns_to_alias:
            continue  # it keeps its version, as in the deploy that this update forestalls
        record = _new_rollout_record(rollout, binding, version, run)
        if failed_release_of(rollout):
            record = replace(record, unhealthy=True)  # even if all tasks are up just now
        put = {ROLL + service.id: record.write(), **label_saying_service_was_up(rollout, binding)}
        if rollout.latest_block and is_retry_after_failed_task_start(binding):
            # This update is the retry. The mark keeps the count of tries, so the backoff grows.
            retry = replace(
                rollout.latest_block[1], at=at, fingerprint="", is_rollback=False, again=True
            )
            put[BLOCKED + service.id] = retry.write()
        if binding.alone:
            why = "its failure may have had another cause, so it is tried alone"
            suspect = Quarantine(
                QuarantineCause.SUSPECT,
                at,
                why,
                tried=True,
                tries=_retry_counts_including_this_update(rollout, binding, version),
            )
            put[quarantine_label_name(service.id)] = suspect.write()
        written = version.open_rollout_record(service.id)
        if binding.alone or not written or replace(written, at=at) != record:
            why = f"{service.name} is about to be rolled to it"
            yield Annotate.for_version(version, reason=Reason.NEW_VERSION, why=why, put=put)


def _retry_counts_including_this_update(
    rollout: Assessment, binding: Binding, version: SecretVersion
) -> RetriesWithoutVerdict | None:
    """Return the service's retry counts for a version whose failure led to no verdict.

    If the next update is such a retry, the counts include it. Otherwise they are returned as
    stored; None if none are stored.
    """
    service = rollout.service
    tries = version.retry_record_for(service.id)
    if tries is None or not is_retry_without_verdict(binding):
        return tries
    return RetriesWithoutVerdict(
        template_hash=service.template_hash,
        at=timestamp(rollout.context.now),
        count=highest_retry_count(rollout) + 1,
        on_healthy=tries.on_healthy + (not binding.may_end_outage),
        is_late=tries.is_late,
    )


def is_retry_after_failed_task_start(binding: Binding) -> bool:
    """Return whether a change counts as a retry after the service's new tasks could not start.

    Such a retry waits for a backoff. Nearly every change counts, whatever its secret. A rollback
    never does. A repair counts only if tasks have already failed to start on the version that it
    brings.
    """
    if not is_exempt_from(Gate.BLOCKED, binding):
        return True
    if binding.is_rollback or binding.wanted is None:
        return False
    return binding.service.id in binding.wanted.blocks  # the repair itself was blocked


def _rollout_record_if_unproven(
    rollout: Assessment, version: SecretVersion | None
) -> RollRecord | None:
    """Return the rollout record of a version that the service has yet to prove; otherwise None.

    A version that the service proves in this cycle counts as proved.
    """
    if version is None:
        return None
    service = rollout.service
    closing = {note.secret_id for note in rollout.notes if note.reason == Reason.CONVERGED}
    if version.id in closing and service.desired_tasks and not service.is_job:
        return None
    return version.record_of_unproved_rollout(service.id)


def _new_rollout_record(
    rollout: Assessment, binding: Binding, version: SecretVersion, run: float
) -> RollRecord:
    """Return the rollout record for the service's next update.

    ``run`` is how many seconds a task of this service usually runs if it is a worker; otherwise 0.

    If the update replaces an unproven version, the record normally keeps the baseline from that
    version's rollout.
    """
    service, swarm = rollout.service, rollout.context.swarm
    replaced = _rollout_record_if_unproven(rollout, binding.current)
    inherited = (
        _baseline_to_keep(replaced, binding.current) if replaced and binding.current else None
    )
    record = RollRecord(
        before=(),
        index=service.index,
        at=timestamp(rollout.context.now),
        template_hash=service.template_hash,
        unhealthy=_is_already_failing_before_update(rollout, binding, version),
        started=service.update_started,
        baked=version.has_baked(service.id),
        run=run,
        longest_run=longest_run_seconds(service, swarm) if run else 0.0,
        scaled_from=service.count
        if rollout.is_treated_as_job
        else replicas_before_scaling_to_zero(service, swarm),
        left_alias=is_due_back_on_alias(service, binding.target.all_versions)
        or (binding.on_alias and must_return_to_alias(service, rollout.context.desired, swarm)),
    )
    if binding.is_rollback:
        # A rollback needs no baseline. Without ``back``, its empty one means that the service had
        # no file at first, and that fact is kept.
        return replace(record, is_rollback=inherited != ())
    if binding.may_end_outage or is_retry_without_verdict(binding):
        record = replace(record, unhealthy=binding.may_end_outage)
    elif replaced:
        record = replace(record, unhealthy=replaced.unhealthy)  # as it was before that rollout
    present = tuple(ref.recorded() for ref in binding.files.references)
    before = present if inherited is None else inherited
    return replace(
        record, before=before, repairs=_restores_version_taken_from_service(binding, version)
    )


def _baseline_to_keep(record: RollRecord, version: SecretVersion) -> References | None:
    """Return the baseline of the unproven ``version``, if the rollout that replaces it keeps that.

    Say that a service went from v1 to v2, and gets v3 before it has proved v2. A failure of v3 then
    leads back to v1, the baseline in ``record``. With None, it leads back to v2.
    """
    if record.is_rollback:
        return None
    if record.untried and version.is_rollout_complete:
        return None  # others proved it while this service had no task, so it is the baseline
    # Of a removed version only a copy of the record is left, and the guard trusts no copy.
    return None if record.before and version.removed else record.before


def _is_already_failing_before_update(
    rollout: Assessment, binding: Binding, version: SecretVersion
) -> bool:
    """Return whether the service is already failing before its update.

    A failure after the update is then no evidence against the version.
    """
    service, health, context = rollout.service, rollout.health, rollout.context
    interrupted = version.open_rollout_record(service.id)
    if (
        interrupted
        and interrupted.unhealthy
        and (is_cut_short_by_deploy(rollout) or health.is_down)
    ):
        return True  # a deploy, or Swarm's rollback, has only brought back what failed before
    # Somebody else's update excuses missing tasks, but not a failure that has left none.
    is_down = health.is_down and not rollout.status.changes
    if not (rollout.lacks_tasks_while_not_updating or is_down):
        if version.leased or rollout.status.changes:
            return False
        # all tasks may be up between two crashes
        return health.loop is not None and context.now < health.loop.recovered_at
    if not rollout.history.is_task_starting_without_failure():
        return True
    if rollout.is_scaling_up:
        return False
    # If this version made tasks exit before a deploy undid its rollout, the missing tasks are its
    # own doing, and must not excuse it.
    return not (binding.on_alias and tasks_with_unexpected_exits(service, version, context))


def _restores_version_taken_from_service(binding: Binding, version: SecretVersion) -> bool:
    """Return whether the update only restores a version that somebody took from the service."""
    service_id = binding.service.id
    if binding.current == version or version.pending_request_for(service_id):
        return False
    record = version.open_rollout_record(service_id)
    had_version = version.finished_rollout_to(
        service_id
    ) and not version.record_if_no_task_ran_and_not_good(service_id)
    return (
        bool(record and record.repairs) or had_version or binding.has_lost_file or binding.is_repair
    )


def was_rollout_of_wanted_version_undone(binding: Binding) -> bool:
    """Return whether the bridge has rolled the wanted version out, but the service lost it again.

    A deploy that puts the service back on the alias has that effect, for example.
    """
    wanted, current, service_id = binding.wanted, binding.current, binding.service.id
    record = wanted.records.get(service_id) if wanted else None
    if wanted is None or record is None or wanted == current or record.skipped:
        return False
    if not record.done and record.index == binding.service.index:
        return False  # that update has yet to be sent
    # A record that predates an operator's request, or a failure, belongs to an earlier rollout.
    mark = current.quarantine_for(service_id) if current and binding.is_rollback else None
    causes = (cause.at for cause in (mark, wanted.operator_request) if cause)
    return all(parse_seconds(record.at) >= parse_seconds(at) for at in causes)


def was_move_to_good_version_undone(binding: Binding) -> bool:
    """Return whether a rollout was undone that began when its version was good already."""
    wanted = binding.wanted
    if wanted is None or not was_rollout_of_wanted_version_undone(binding):
        return False
    return parse_seconds(wanted.records[binding.service.id].at) >= parse_seconds(wanted.good, inf)


def record_returns_to_alias(rollout: Assessment) -> Iterator[Annotate]:
    """Note that a service is back on the alias. A later deploy may then name a version."""
    service = rollout.service
    if service.restart_risks.image is None or rollout.updating or rollout.status.changes:
        return  # Swarm may yet roll the update back
    if service.is_inconsistent or rollout.notes:
        return  # another write of this cycle may concern the same label
    for binding in rollout.bindings.values():
        if binding.swap or not binding.on_alias:
            continue
        for version in binding.target.all_versions:
            record = version.records.get(service.id)
            if record and record.left_alias:
                change = SecretChange(version, replace(record, left_alias=False))
                yield write_rollout_record(service, change, f"{service.name} names the alias again")


def reopened(rollout: Assessment, version: SecretVersion, record: RollRecord) -> SecretChange:
    """Reopen the rollout of a service that was updated at 0 replicas, and now has tasks."""
    service = rollout.service
    record = replace(
        record,
        at=timestamp(rollout.context.now),
        done="",
        unhealthy=False,
        index=service.index,
        template_hash=service.template_hash,
        started=service.update_started,
    )
    return SecretChange(version, record)


def write_rollout_record(
    service: Service, change: SecretChange, why: str, reason: Reason = Reason.SUPERSEDED
) -> Annotate:
    """Return the action that stores a change's record on its version."""
    return put_label(change.version, ROLL + service.id, change.record.write(), why, reason)


def close_rollout_record(rollout: Assessment, change: SecretChange) -> Annotate:
    """Mark a rollout as done, and drop the labels that say the service failed on that version.

    For a job or a service at 0 replicas, the record also says that no task has tried the version.
    """
    service, version = rollout.service, change.version
    deferred = service.is_job or not service.desired_tasks
    why = f"{service.name} runs it and has stayed up"
    if deferred:
        why = f"{service.name} has no task, and its next ones will show whether they work on it"
    record = replace(change.record, done=timestamp(rollout.context.now), untried=deferred)
    put = {ROLL + service.id: record.write()}
    obsolete = {BLOCKED + service.id, WAS_UP + service.id}
    mark = version.quarantines.get(service.id)
    if mark and mark.by != QuarantineCause.OPERATOR:  # only an operator lifts an operator's
        obsolete.add(quarantine_label_name(service.id))
    drop = frozenset(obsolete & rollout.context.swarm.secret_by_id[version.id].labels.keys())
    return Annotate.for_version(version, reason=Reason.CONVERGED, why=why, put=put, drop=drop)


def forget_count_of_job_scaled_up(rollout: ServiceRollout) -> Iterator[Annotate]:
    """Yield label writes that drop the recorded count of a job that has a count again.

    Otherwise a ``--force`` would also start a job that an operator has scaled to 0 since.
    """
    job = rollout.service
    if job.always_restarts or not job.desired_tasks:
        return
    if job.is_inconsistent or rollout.ready or rollout.notes:
        return  # another write of this cycle may concern the same label
    for version in rollout.all_versions:
        record = version.records.get(job.id)
        # At the record's own index, the update that scales the job to 0 is yet to come.
        if record and record.scaled_from and record.index < job.index:
            change = SecretChange(version, replace(record, scaled_from=0))
            yield write_rollout_record(job, change, f"{job.name} has a count again")


def record_skipped_rollouts(rollout: Assessment) -> Iterator[Annotate]:
    """Mark a rollout as done without updating the service, if it already has the same value."""
    service = rollout.service
    for version in rollout.versions:
        if not version.unchanged or service.id in version.records:
            continue
        if any(ref.docker_id in version.unchanged for ref in service.references):
            at = timestamp(rollout.context.now)
            record = RollRecord(before=(), index=service.index, at=at, done=at, skipped=True)
            versions = rollout.bindings[version.secret].target.all_versions
            record = replace(record, left_alias=is_due_back_on_alias(service, versions))
            why = f"{service.name} has this content already, and keeps its tasks"
            yield put_label(version, ROLL + service.id, record.write(), why, Reason.CONVERGED)


def record_that_deploys_replace_starting_tasks(
    rollout: Assessment, version: SecretVersion
) -> Iterator[Annotate]:
    """Note in the rollout record that deploys keep replacing the new tasks before they are up.

    Only the leading bridge watches the tasks for long enough to see that. The note lets the
    `status` command report it too.
    """
    record = version.open_rollout_record(rollout.service.id)
    if record and not record.starts_in_vain:
        change = SecretChange(version, replace(record, starts_in_vain=True))
        why = f"deploys replace the tasks of {rollout.service.name} before they are up on it"
        yield write_rollout_record(rollout.service, change, why)


def drop_rollout_record_to_retry(
    rollout: Assessment, version: SecretVersion, why: str, reason: Reason = Reason.SUPERSEDED
) -> Annotate:
    """Drop the service's rollout record, so that the version is rolled out to it again."""
    return drop_labels(version, [ROLL + rollout.service.id], why, reason)


def quarantine(
    rollout: Assessment,
    version: SecretVersion,
    by: QuarantineCause,
    why: str,
    *,
    undecided: bool = False,
    late: bool = False,
) -> Annotate:
    """Quarantine a version for the service.

    Args:
        by: The cause of the quarantine.
        undecided: Whether the failure led to no verdict, so that the version may be tried again.
            This is ignored for a credential that the bridge can replace with a new one.
        late: Whether the service also failed on its former version, but so much later that the two
            failures are probably unrelated. The version is then not retried while the service is
            healthy.
    """
    service, at = rollout.service, timestamp(rollout.context.now)
    tries = None
    # A ``FAILURE`` stores tries too, since the former version may yet fail as well.
    if (undecided or by == QuarantineCause.FAILURE) and not _can_issue_replacement_credential(
        version, rollout
    ):
        own = version.quarantines.get(service.id)  # one for all has another service's tries
        tries = (own and own.tries) or RetriesWithoutVerdict(
            template_hash=service.template_hash, at=at
        )
        tries = replace(tries, is_late=tries.is_late or late)
    mark = Quarantine(by, at, why, tries=tries)
    put = {quarantine_label_name(service.id): mark.write()}
    why = f"set aside for {service.name}: {why}"
    drop: frozenset[str] = frozenset()
    if version.is_retried_despite(mark) and "" in version.failed_service_ids:
        drop = frozenset({quarantine_label_name()})  # `on_failure: all` applies to a verdict
    return Annotate.for_version(
        version, reason=REASON_BY_QUARANTINE_CAUSE[by], why=why, put=put, drop=drop
    )


def make_suspect(
    rollout: Assessment, version: SecretVersion, tries: RetriesWithoutVerdict, why: str
) -> Annotate:
    """Withdraw a verdict, so that the version gets a try alone. That uses up one of ``tries``."""
    # The outage is over, and with it the pauses between its tries.
    tries = replace(tries, count=0, on_healthy=tries.on_healthy + 1)
    mark = Quarantine(QuarantineCause.SUSPECT, timestamp(rollout.context.now), why, tries=tries)
    put = {quarantine_label_name(rollout.service.id): mark.write()}
    drop = frozenset({quarantine_label_name()} if "" in version.failed_service_ids else ())
    why = f"it is to be tried alone on {rollout.service.name}: {why}"
    return Annotate.for_version(version, reason=Reason.TRIED_ALONE, why=why, put=put, drop=drop)


def _can_issue_replacement_credential(version: SecretVersion, rollout: Assessment) -> bool:
    """Return whether another credential can surely be issued if a service fails on this one."""
    if not version.leased:
        return False
    source = version.identity.source
    if source.invalidation != InvalidatedBy.ROTATION or source.is_renewed_by_vault:
        return True
    # A static pair has no third role, so none is idle if another service keeps this password.
    mappings = rollout.bindings[version.secret].target.secret.services
    return all(mapping.service == rollout.service.name for mapping in mappings)


def make_quarantine_final(
    rollout: Assessment, version: SecretVersion, mark: Quarantine
) -> Annotate:
    """Make a quarantine final, so that the version is not tried again automatically.

    It is not retried even if the service later fails on its former version too. ``mark`` is the
    quarantine to store.
    """
    service = rollout.service
    label = quarantine_label_name("" if version.is_quarantined_for_all else service.id)
    why = f"it stays set aside, since {service.name} has stayed up without it"
    return put_label(version, label, replace(mark, tries=None, is_final=True).write(), why)


def lift_quarantine(rollout: Assessment, version: SecretVersion, why: str) -> Annotate:
    """Drop the version's quarantine for this service, but keep any quarantine for all services."""
    return drop_labels(version, [quarantine_label_name(rollout.service.id)], why)


def label_that_tasks_cannot_start(
    rollout: Assessment, version: SecretVersion, cause: StartObstacle, *, is_rollback: bool
) -> Iterator[Annotate]:
    """Label a version to say that the service's new tasks could not start.

    ``is_rollback`` says whether the service is to be rolled back.
    """
    service = rollout.service
    existing = version.blocked_rollout_to(service.id)
    if existing and existing.reason == cause.reason and (is_rollback or not existing.is_rollback):
        # Already marked. If the label says to stay, getting tasks later causes no rollback.
        return
    _, latest = rollout.latest_block or (None, None)
    next_try = latest.tries + 1 if latest else 1
    mark = BlockedRollout(
        reason=cause.reason,
        why=cause.why,
        at=timestamp(rollout.context.now),
        tries=existing.tries if existing else next_try,
        fingerprint=hash_of_task_start_conditions(rollout),
        is_rollback=is_rollback,
        short_run=cause.short_run,
    )
    why = f"the roll of {service.name} to it is blocked: {cause.why}"
    put = {BLOCKED + service.id: mark.write()}
    drop: frozenset[str] = frozenset()
    if version.id not in service.secret_ids:
        drop |= {ROLL + service.id}  # Swarm has rolled it back, and that must not be judged twice
    yield Annotate.for_version(version, reason=cause.reason, why=why, put=put, drop=drop)


def hash_of_task_start_conditions(rollout: Assessment) -> str:
    """Return a hash of the known conditions that affect whether the service's tasks can start.

    It covers the nodes, the service's spec, and its entries in the configuration. If the hash
    changes, tasks that could not start may now be able to, so their rollout is retried sooner.
    """
    service = rollout.service
    mappings = (m for binding in rollout.bindings.values() for m in binding.target.secret.services)
    files = (repr(mapping) for mapping in mappings if mapping.service == service.name)
    template_hash = (
        service.forced_template_hash or service.template_hash
    )  # a restart may unblock it too
    text = " ".join((rollout.context.swarm.nodes, template_hash, service.setup, *files))
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def was_file_field_update_reverted(version: SecretVersion, service: Service) -> bool:
    """Return whether an update that changed only file fields was rolled back."""
    record = version.open_rollout_record(service.id)
    if record is None or record.baseline_ids != {version.id}:
        return False
    return service.update in ROLLED_BACK and service.update_started != record.started


def last_rollout_event_at(service: Service, versions: Iterable[SecretVersion]) -> float | None:
    """Return when a service's rollout to any of these versions last began, finished or failed."""
    times: list[str] = []
    for version in versions:
        if record := version.records.get(service.id):
            times.append(record.done or record.at)
        if mark := version.quarantines.get(service.id):
            times.append(mark.at)
        if blocked := version.blocks.get(service.id):
            times.append(blocked.at)
    return max(map(parse_seconds, times), default=None)


def drop_abandoned_rollout_records(
    target: SecretTarget, rollouts: Sequence[Assessment], context: Context
) -> Iterator[Annotate]:
    """Drop the open rollout records that no service needs any more; they would never close."""
    if context.swarm.has_unparsed_objects:
        return  # an unreadable service may still need its record
    for version in target.all_versions:
        if open_ids := {id_ for id_, record in version.records.items() if not record.done}:
            bindings = (rollout.bindings[version.secret] for rollout in rollouts)
            needed = {b.service.id for b in bindings if _needs_rollout_record(b, version)}
            why = "the records of its abandoned rollouts are removed"
            yield from drop_labels_of_services(version, ROLL, open_ids - needed, why)


def drop_records_of_failed_versions_never_run(
    target: SecretTarget, rollouts: Sequence[Assessment]
) -> Iterator[Annotate]:
    """Drop a failed version's records for the services that have left it without running a task.

    After a `retry`, such a service would seem to have been moved away from the version by hand.
    """
    for version in target.versions:
        if not version.failed_service_ids:
            continue
        services = (rollout.service for rollout in rollouts if not rollout.service.is_inconsistent)
        left = (service.id for service in services if version.id not in service.secret_ids)
        untried = filter(version.is_unproved_for_lack_of_tasks, left)
        yield from drop_labels_of_services(
            version, ROLL, untried, "the services without tasks have left it"
        )


def _needs_rollout_record(binding: Binding, version: SecretVersion) -> bool:
    """Return whether a service still needs its open rollout record on a version.

    The record is needed while the service has the version or should get it. It is also needed while
    Swarm may roll back to the version, because the bridge reads the record to judge that rollback.
    """
    service, target = binding.service, binding.target
    is_repair = (binding.is_repair or binding.may_end_outage) and binding.wanted == version
    if is_repair or service.is_inconsistent or version.id in service.secret_ids:
        return True
    is_open = any(
        v.open_rollout_record(service.id) for v in target.all_versions if v.id in service.secret_ids
    )
    wanted = target.suspect_version_to_try(service.id) or target.version_for_service(service.id)
    return wanted == version or (is_open and version.id in (service.previous or ()))


def drop_obsolete_blocked_labels(
    target: SecretTarget, rollouts: Sequence[Assessment]
) -> Iterator[Annotate]:
    """Drop the outdated ``blocked`` labels, which say that a service's tasks could not start.

    A label is outdated once the service has baked on that version or a newer one, or once a newer
    version has the same label. It is also outdated if the service no longer uses the secret, or if
    the version is from a former path or from before a restore of Vault.
    """
    for version in target.all_versions:
        if not version.blocks:
            continue
        needed = {
            r.service.id for r in rollouts if _needs_blocked_label(r.service, version, target)
        }
        why = "the records of its former blocked rollouts are removed"
        yield from drop_labels_of_services(version, BLOCKED, version.blocks.keys() - needed, why)


def _needs_blocked_label(service: Service, version: SecretVersion, target: SecretTarget) -> bool:
    if version in target.others:
        return False  # a version from a former path, or from before a restore, is never retried
    if service.is_inconsistent:
        return True  # an inconsistent read proves nothing
    newer = [other for other in target.versions if version.order < other.order]
    has_baked = any(
        v.id in service.secret_ids and not v.is_rolling_to(service.id) for v in (version, *newer)
    )
    return not has_baked and not any(service.id in other.blocks for other in newer)
