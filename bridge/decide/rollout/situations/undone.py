"""Finds the rollouts whose version has left the service's spec before it had a verdict."""

from bridge.decide.rollout.service import Assessment
from bridge.model.cycle.rollout import ROLLED_BACK, SecretChange


def changes_no_longer_in_spec(rollout: Assessment) -> list[SecretChange]:
    """Return the service's recorded rollouts that were undone, and have no verdict yet.

    A rollout counts as undone if its version is no longer in the service's spec.
    """
    service = rollout.service
    changes = []
    for binding in rollout.bindings.values():
        for version in binding.target.versions:
            record = version.records.get(service.id)
            if record is None or version.id in service.secret_ids:
                continue
            mark = version.quarantine_for(service.id)
            if mark and not mark.tried:
                continue  # it has its verdict; a suspect that was tried alone needs another
            if not version.is_blocked_for(service.id):
                changes.append(SecretChange(version, record))
    return changes


def changes_undone_by_deploy(rollout: Assessment) -> list[SecretChange]:
    """Return the rollouts that a deploy has undone by putting the service back on the alias."""
    on_alias = {name for name, binding in rollout.bindings.items() if binding.on_alias}
    if not on_alias or rollout.service.update in ROLLED_BACK or rollout.service.is_inconsistent:
        return []
    changes = changes_no_longer_in_spec(rollout)
    return [c for c in changes if c.secret in on_alias and _was_undone_by_deploy(rollout, c)]


def is_cut_short_by_deploy(rollout: Assessment) -> bool:
    """Return whether a deploy has just undone the rollout, and changed nothing else."""
    return any(
        c.matches_task_template(rollout.service) for c in changes_undone_by_deploy(rollout)[-1:]
    )


def _was_undone_by_deploy(rollout: Assessment, change: SecretChange) -> bool:
    """Return whether a deploy has undone a rollout that still needs a verdict.

    An open rollout needs a verdict once its update has been sent. A finished rollout needs one only
    if the version is not yet good, and the service crashed on it after the bake.
    """
    later = (other.record for other in rollout.status.changes if other.secret == change.secret)
    if any(record.is_rollback and record.index > change.record.index for record in later):
        return False  # the bridge's own rollback led to the alias, and `retry` lifted the verdict
    if not change.record.done:
        return change.record.index != rollout.service.index
    version = change.version
    return not version.is_rollout_complete and rollout.health.crashes_after_rollout(version)
