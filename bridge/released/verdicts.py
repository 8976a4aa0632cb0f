"""The revisions of a verdict from before ``decide.rollout.judging.review``."""

from __future__ import annotations

from bridge.decide.rollout.judging import records
from bridge.decide.rollout.service import ServiceRollout
from bridge.model.cycle.rollout import SecretChange
from bridge.model.stored.marks import QuarantineCause
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS
from bridge.model.text.times import parse_seconds


def acquit_newer(rollout: ServiceRollout, proven: SecretVersion, failure: str) -> None:
    """Blame the service instead of newer versions, since it fails on a proven version too."""
    for version in rollout.bindings[proven.secret].target.mirrors:
        mark = version.asides.get(rollout.service.id)
        if (
            mark
            and (mark.by == QuarantineCause.FAILURE or mark.tried)
            and proven.order < version.order
        ):
            why = f"{mark.why}; the service fails on {proven.docker_name} too: {failure}"
            # After an old verdict the former version has worked, and this is another failure.
            age = rollout.context.now - parse_seconds(mark.at)
            is_recent = age < rollout.context.rollout.timeout + RECENT_FAILURE_SECONDS
            undecided = mark.is_undecided or (is_recent and mark.tries is not None)
            records.quarantine(rollout, version, QuarantineCause.SERVICE, why, undecided=undecided)


def retry_after_cure(rollout: ServiceRollout, change: SecretChange) -> None:
    """Give one try to the versions that the service failed on while it lacked a working value.

    This concerns only those that get no try otherwise, such as an earlier release has set aside.

    Args:
        change: A rollout that has just baked.
    """
    if not _is_cure(rollout, change):
        return
    for binding in rollout.bindings.values():
        if binding.target.secret.leased or not binding.target.mirrors:
            continue  # a failed generation is followed by a new one instead
        newest = binding.target.mirrors[0]
        mark = newest.quarantine_for(rollout.service.id)
        if (
            mark
            and mark.by == QuarantineCause.SERVICE
            and not mark.is_undecided
            and newest != binding.current
        ):
            why = f"{mark.why}; the service has recovered on {change.version.docker_name}"
            records.quarantine(rollout, newest, QuarantineCause.SUSPECT, why)


def _is_cure(rollout: ServiceRollout, change: SecretChange) -> bool:
    """Return whether a rollout has replaced a value on which the service did not work."""
    leased, record = change.version.leased, change.record
    if record.back:
        return False
    if leased is None:
        # A change waits for the bake of a rollback, so one that is still open had failed.
        had_failed = record.unhealthy or any(other.record.back for other in rollout.status.changes)
        return had_failed and not record.baked  # a value that it had before is nothing new
    replaces_lost = not record.baseline_ids.isdisjoint(rollout.bindings[change.secret].target.ended)
    return bool(replaces_lost or leased.crashes or record.unhealthy)
