"""The verdict on each version of an update that has failed.

Say that one update gives `api` both `db_v2` and `tls_v5`, and its tasks crash. Either version may
be the cause, so both become suspects. If `api` then crashes on `db_v2` alone, `db_v2` has failed.
The versions of a unit count as one cause: see ``units.py``.

If something else explains the failure, the version is rolled out again, or left in the spec.
Otherwise it is set aside for the service:

- ``QuarantineCause.FAILURE``: the version is the only possible cause, and goes to no further
  service.
- ``QuarantineCause.SUSPECT``: another version may be the cause, so this version gets one try alone.
- ``QuarantineCause.SERVICE``: the service failed before too, so the version is tried again.

A change's *record* was written just before the update, and says how the service was doing then. A
version is *proven* once all its services have stayed up on it. ``review.py`` revises verdicts; this
module does not.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.judging import records
from bridge.decide.rollout.service import Assessment, Conclusion, Fault, Reverted
from bridge.decide.rollout.units import rest_of_failed_unit, unit_of
from bridge.decide.services.hung import did_lost_node_stop_update
from bridge.decide.services.unstarted import (
    STEPS_AFTER_SHORT_RUN,
    StartObstacle,
    reason_for_task_start_error,
)
from bridge.model.cycle.rollout import SecretChange
from bridge.model.reasons import Reason
from bridge.model.stored.marks import QuarantineCause
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.task_history import RECOVERY_PERIOD
from bridge.model.text.times import parse_seconds


@dataclass(frozen=True, slots=True)
class FailedUpdate:
    """A failed update.

    Attributes:
        changes: The secrets that the update changed.
        why: The message that describes the failure.
        reverted: Whether Swarm has already rolled the update back, or a deploy has undone it.
        start_error: The engine's error, if Swarm rolled back because a task never started. With
            ``short_run``, it is ``EXIT_WITHIN_MONITOR_MESSAGE``. Otherwise it is empty.
        short_run: Whether Swarm rolled back because a worker finished its run within
            ``update_config.monitor``, which Swarm takes for a failure.
    """

    rollout: Assessment
    changes: Sequence[SecretChange]
    why: str
    reverted: bool = False
    start_error: str = ""
    short_run: bool = field(default=False, kw_only=True)

    @property
    def was_unhealthy_before(self) -> bool:
        """Whether the service was already failing before the update."""
        return any(change.record.unhealthy for change in self.changes)

    def unit_of(self, version: SecretVersion) -> set[str]:
        """Return the names of the secrets that share the verdict on a version, and its own."""
        changes = (*self.rollout.status.changes, *self.changes)
        return unit_of(self.rollout, version, (change.version for change in changes))


def _invalid_credential_of_other_secret(
    failure: FailedUpdate, version: SecretVersion
) -> SecretVersion | None:
    """Return a credential that the failed tasks had and that may be invalid; None without one.

    Credentials of the same secret as ``version`` are ignored.
    """
    updated = {change.secret: change.version for change in failure.changes}
    for name, binding in failure.rollout.bindings.items():
        # After Swarm's rollback the spec no longer has the versions of the failed tasks.
        credential = updated.get(name, binding.current)
        if name == version.secret or credential is None:
            continue
        if credential.id in binding.target.retired_ids | binding.target.presumed_expired_ids:
            return credential
        if credential == binding.current and binding.credential_may_be_lost:
            return credential
    return None


def _is_version_proven(failure: FailedUpdate, version: SecretVersion) -> bool:
    if version.is_proved_for(failure.rollout.service.id):
        return True
    # A version with unchanged bytes is not suspected if another secret changed too. If it was
    # updated alone it gets a verdict, since its file fields may have changed.
    service_id = failure.rollout.service.id
    updated = {change.secret for change in failure.changes}
    updated |= {v.secret for v in failure.rollout.versions if v.is_rolling_to(service_id)}
    has_company = bool(updated - {version.secret})
    return has_company and failure.rollout.bindings[version.secret].has_proven_value(version)


def _other_secret_may_be_cause(failure: FailedUpdate, version: SecretVersion) -> bool:
    """Return whether another secret of the service, and not ``version``, may explain the failure.

    This needs a sign that the trouble is older than the update: the service was already failing, or
    never finished its rollout of an earlier version.

    The other secret must then have a pending change, or a credential that may be invalid. Its
    version may even be good, since a value can stop working after the bake. A paused secret does
    not count.
    """
    rollout, service_id = failure.rollout, failure.rollout.service.id
    mark = version.quarantines.get(service_id)
    if mark and (mark.tried or mark.by != QuarantineCause.SUSPECT):
        return False  # a version gets one try alone, and no more (I11)
    versions = rollout.bindings[version.secret].target.versions
    never_baked = any(
        v.open_rollout_record(service_id) for v in versions if v.order < version.order
    )
    failed_before = failure.was_unhealthy_before or crashed_before_update(rollout, failure.changes)
    if not (never_baked or failed_before):
        return False
    others = _unpaused_bindings(rollout, besides=failure.unit_of(version))
    return any(b.swap or b.has_invalid_credential or b.credential_may_be_lost for b in others)


def crashed_before_update(rollout: Assessment, changes: Sequence[SecretChange]) -> bool:
    """Return whether a task crashed on the former version, shortly before the update or since.

    The rollout record may still say that the service was healthy, because all tasks can be up
    between two crashes.
    """
    for change in changes:
        since = change.began_at - RECOVERY_PERIOD
        if change.baseline_ids and rollout.health.has_crashed(
            having=change.baseline_ids, after=since
        ):
            return True
    return False


def _will_rollback_bring_another_candidate(failure: FailedUpdate, version: SecretVersion) -> bool:
    """Return whether the service is down, so that another secret's new value joins its rollback.

    A recovery will then not show which of the two changes was the cure.
    """
    rollout = failure.rollout
    if not rollout.is_down_after_slow_failure or version.is_quarantined_for(rollout.service.id):
        return False
    updated = {change.secret for change in failure.changes}
    others = _unpaused_bindings(rollout, besides=updated)
    return any(other.candidate and not other.candidate.quarantined for other in others)


def _unpaused_bindings(rollout: Assessment, besides: set[str]) -> list[Binding]:
    others = (binding for name, binding in rollout.bindings.items() if name not in besides)
    return [other for other in others if not rollout.context.swarm.pause_of(other.name)]


def _did_update_bring_another_candidate(failure: FailedUpdate, version: SecretVersion) -> bool:
    unit = failure.unit_of(version)
    others = (change.version for change in failure.changes if change.secret not in unit)
    return not all(_is_version_proven(failure, other) for other in others)


def _is_known_to_work(version: SecretVersion) -> bool:
    """Return whether a version is confirmed, and cannot have expired or failed since."""
    return version.is_proved and not (version.leased or version.quarantined)


def _other_version_in_spec_may_be_cause(failure: FailedUpdate, version: SecretVersion) -> bool:
    """Return whether another version in the service's spec may have caused the failure."""
    service_id = failure.rollout.service.id
    unit = failure.unit_of(version)
    failed_ids = {change.version.id for change in failure.changes}
    for other in failure.rollout.versions:
        if other.secret in unit and (other.id in failed_ids or not failure.reverted):
            continue
        if other.secret in unit and _is_known_to_work(other):
            continue  # the failed update has replaced it
        record = other.open_rollout_record(service_id)
        if service_id in other.quarantines or (record and record.is_rollback):
            return True  # it has failed, or is a rollback target that may have expired
        if not record and other.secret in unit:
            continue  # a stack deploy brought it, and the failed tasks did not have it
        if not (_is_version_proven(failure, other) or other.finished_rollout_to(service_id)):
            return True  # it has yet to bake
    return False


def judge_failed_update(failure: FailedUpdate) -> Iterator[Conclusion]:
    """Yield the verdict on each version of a failed update."""
    rollout, service = failure.rollout, failure.rollout.service
    if failure.reverted and did_lost_node_stop_update(service, rollout.observed):
        why = f"Swarm rolled {service.name} back for a task that was lost with its node"
        for change in failure.changes:
            yield records.drop_rollout_record_to_retry(
                rollout, change.version, why, Reason.NODE_LOST
            )
        return
    if failure.reverted:
        yield from (Reverted(change.secret) for change in failure.changes)
    blamed = []
    for change in failure.changes:
        if explanation := list(_other_explanation(failure, change)):
            yield from explanation
        else:
            blamed.append(change.version)
    # Write the quarantines last. If the bridge crashed after writing only those, a blameless
    # version of the same update would seem to have failed alone.
    for version in blamed:
        yield from _blame_version(failure, version, _cause_of_quarantine(failure, version))


def _other_explanation(failure: FailedUpdate, change: SecretChange) -> Iterator[Conclusion]:
    """Yield what follows from the first thing that shows a version to be blameless, if any does."""
    rollout, service, version = failure.rollout, failure.rollout.service, change.version
    binding = rollout.bindings[version.secret]
    if failure.start_error:
        reason = reason_for_task_start_error(failure.start_error)
        why = f"Swarm rolled the service back ({failure.start_error})"
        cause = StartObstacle(reason, why, short_run=failure.short_run)
        yield from records.label_that_tasks_cannot_start(rollout, version, cause, is_rollback=True)
        steps = STEPS_AFTER_SHORT_RUN if failure.short_run else ()
        yield binding.make_hold(reason, why, steps=steps)
    elif not (failure.reverted or any(c.matches_task_template(service) for c in failure.changes)):
        why = f"somebody else changed {service.name} during its roll ({failure.why})"
        yield binding.make_hold(Reason.CHANGED_MEANWHILE, why)
    elif credential := _invalid_credential_of_other_secret(failure, version):
        yield from _defer_verdict_until_credential_works(failure, version, credential)
    elif not _is_version_proven(failure, version):
        return
    elif failure.reverted and _did_update_bring_another_candidate(failure, version):
        why = f"Swarm rolled {service.name} back for another version, and this one comes again"
        yield records.drop_rollout_record_to_retry(rollout, version, why)
    else:
        yield from _blame_service(failure, change)


def _cause_of_quarantine(failure: FailedUpdate, version: SecretVersion) -> QuarantineCause:
    if _other_secret_may_be_cause(failure, version):
        return QuarantineCause.SUSPECT
    if failure.was_unhealthy_before:
        return QuarantineCause.SERVICE
    mark = version.quarantines.get(failure.rollout.service.id)
    was_tried_alone = mark is not None and mark.tried
    if not was_tried_alone and (
        _will_rollback_bring_another_candidate(failure, version)
        or _did_update_bring_another_candidate(failure, version)
        or _other_version_in_spec_may_be_cause(failure, version)
    ):
        return QuarantineCause.SUSPECT
    return QuarantineCause.FAILURE


def set_aside_rest_of_failed_units(rollout: Assessment) -> Iterator[Conclusion]:
    """Quarantine the versions that must be rolled back along with one that has failed.

    A verdict covers a whole unit. But it may come from a service that has only a part of it, or the
    bridge may have been killed between two labels.
    """
    service_id, judged = rollout.service.id, {note.secret_id for note in rollout.notes}
    for binding in rollout.bindings.values():
        for version in rest_of_failed_unit(rollout, binding):
            other = rollout.bindings[version.secret]
            former = other.version_before(version)
            has_way_back = former is not None and not other.target.why_withheld(former)
            if not has_way_back or version.is_quarantined_for(service_id):
                continue
            yield Reverted(version.secret)
            if version.id not in judged:
                judged.add(version.id)
                why = f"it moves together with {binding.name}: {binding.rollback_reason}"
                mark = binding.current.quarantine_for(service_id) if binding.current else None
                by = mark.by if mark else QuarantineCause.FAILURE
                yield records.quarantine(
                    rollout, version, by, why, undecided=by != QuarantineCause.FAILURE
                )


def _defer_verdict_until_credential_works(
    failure: FailedUpdate, version: SecretVersion, credential: SecretVersion
) -> Iterator[Conclusion]:
    """Note the failure but blame no version, as another secret's credential may be invalid.

    ``version`` is judged once the service has a working credential for that other secret.
    """
    rollout = failure.rollout
    message = (
        f"{failure.why}; that says nothing about {version.docker_name} while the credential of"
        f" {credential.docker_name} does not work"
    )
    yield Fault(version.secret, Reason.SERVICE_UNHEALTHY, message)
    if not failure.reverted:
        return  # the replacement of the credential joins the open rollout
    dead = rollout.bindings[credential.secret]
    binding = rollout.bindings[version.secret]
    is_replaced = dead.current != credential or dead.swap
    # A pipeline may never write another credential, and a pause may never end. An expiring
    # credential cannot wait for either (I17).
    is_paused = rollout.context.swarm.pause_of(dead.name) is not None
    is_from_pipeline = dead.target.secret.content.lease is not None
    cannot_wait = binding.is_expiring and (is_paused or is_from_pipeline)
    if is_replaced or cannot_wait or binding.wanted != version:
        # The record must go first, or the next update's failure would count against it too.
        yield records.drop_rollout_record_to_retry(rollout, version, message)


def _blame_version(
    failure: FailedUpdate, version: SecretVersion, by: QuarantineCause
) -> Iterator[Conclusion]:
    rollout, why = failure.rollout, failure.why
    if failure.was_unhealthy_before:
        why += ". The service was already unhealthy"
    yield Fault(version.secret, records.REASON_BY_QUARANTINE_CAUSE[by], why)
    if version.quarantine_messages(by).keys().isdisjoint(("", rollout.service.id)):
        yield records.quarantine(rollout, version, by, why, undecided=by != QuarantineCause.FAILURE)


def _blame_service(failure: FailedUpdate, change: SecretChange) -> Iterator[Conclusion]:
    """Treat a failure on a proven version as the service's own fault.

    The service normally stays on the version, and nothing is quarantined. In three cases the
    version is quarantined for this service. The first is an update that was already undone, which
    would otherwise be sent again. The second is a version that an operator rolled back to. The
    third is a version that became good while this service stayed on an older good one. In the last
    two, the quarantine returns the service to its former version.
    """
    rollout, service, version = failure.rollout, failure.rollout.service, change.version
    if failure.reverted:
        # Without a mark the version would be rolled out again.
        is_newest = version in rollout.bindings[version.secret].target.versions[:1]
        undecided = is_newest and failure.was_unhealthy_before
        yield records.quarantine(
            rollout, version, QuarantineCause.SERVICE, failure.why, undecided=undecided
        )
        return

    yield Fault(version.secret, Reason.SERVICE_UNHEALTHY, failure.why)
    former = rollout.bindings[version.secret].target.version_before_rollback(service.id)
    is_operators_choice = former and version.order < former.order
    if is_operators_choice or _did_version_become_good_without_service(rollout, change):
        yield records.quarantine(rollout, version, QuarantineCause.SERVICE, failure.why)


def _did_version_become_good_without_service(rollout: Assessment, change: SecretChange) -> bool:
    """Return whether the version became good while this service stayed on an older good one.

    That happens if no node could take the service's tasks, for example. The older version was then
    never reported as unused, so its value should still work as a rollback target.
    """
    version, record, service = change.version, change.record, rollout.service
    if record.is_rollback or record.baked or record.untried or record.repairs:
        return False
    if not 0 < service.created < parse_seconds(version.good):
        return False
    target = rollout.bindings[change.secret].target
    baseline = (
        v for v in target.versions if v.id in record.baseline_ids and v.order < version.order
    )
    return any(
        v.is_rollout_complete and not v.quarantined and not target.why_withheld(v) for v in baseline
    )
