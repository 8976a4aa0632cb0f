"""Lifts the quarantine that an adoption put on a version, once a service runs on that version.

Say that ``pay`` had ``key_v2`` when ``key_v3`` was adopted as the current version. The adoption
quarantines ``key_v3`` for ``pay``, so that moving in restarts nothing. Later a deploy gives ``pay``
``key_v3``. This quarantine causes no rollback, but it remains until the new tasks have stayed up.
If Swarm rolls the deploy back, the bridge therefore does not repeat it, and ``key_v2`` stays in
use.
"""

from __future__ import annotations

from bridge.decide.rollout.judging import records
from bridge.decide.rollout.service import ServiceRollout
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import UPDATE_IN_PROGRESS


def lift_quarantines_set_by_adoption(rollout: ServiceRollout) -> None:
    """Lift a quarantine that an adoption has set, once the service runs on that version anyway.

    If a service uses an older Docker secret when that is adopted, the newer versions are set aside
    for the service, so that no task is restarted. A later deploy may still give it one of them.
    That version's quarantine is lifted when the tasks have stayed up on it, or when the next
    rollout needs it as a rollback target.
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
        if is_baseline or _has_stayed_up_on_version(rollout, current):
            why = f"somebody has given it to {service.name}, which the adoption had left alone"
            records.lift_quarantine(rollout, current, why)


def _has_stayed_up_on_version(rollout: ServiceRollout, version: SecretVersion) -> bool:
    service = rollout.service
    if service.update in UPDATE_IN_PROGRESS:
        return False
    if service.is_job:
        return True  # none of its tasks stays up
    tasks = [task for task in rollout.observed.tasks if version.id in task.secret_ids]
    rollout.wake_when_tasks_are_steady(tasks)
    return rollout.have_tasks_stayed_up(tasks, service.desired_tasks)
