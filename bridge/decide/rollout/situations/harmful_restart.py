"""Holds the update of a service that a restart may harm, and lists the changes that pass.

Unlike other holds, this one applies to rollbacks, repairs and leaked credentials too: they restart
the service like any other update, and lost data weighs more than their delay.
"""

from collections.abc import Iterator

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.service import Assessment, expiry_notice
from bridge.decide.services.restart_harm import (
    Harm,
    describe_harms,
    restart_harms,
    steps_against_harms,
)
from bridge.decide.versions.approvals import is_restart_approved
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.swarm.service import Task


def hold_if_restart_may_harm(rollout: Assessment, binding: Binding) -> Hold | None:
    """Hold a change that would restart a service which that may harm."""
    harms, name = _unapproved_harms(rollout, binding), rollout.service.name
    if not harms:
        return None
    if _does_expiry_override_hold(binding):
        return expiry_notice(binding, "its restart may do harm")
    message = f"{name} is not restarted, since {describe_harms(name, harms)}"
    return binding.make_hold(Reason.RESTART_UNSAFE, message, steps=steps_against_harms(harms))


def is_restart_held(rollout: Assessment, binding: Binding) -> bool:
    """Return whether a change is due, and ``hold_if_restart_may_harm`` holds it."""
    if binding.swap is None or _does_expiry_override_hold(binding):
        return False
    return bool(_unapproved_harms(rollout, binding))


def _does_expiry_override_hold(binding: Binding) -> bool:
    # The expiry is a certain outage, and most other services only keep uploads on their mount.
    risks = binding.service.restart_risks
    return binding.is_expiring and not (risks.seems_database or risks.seems_vault)


def _unapproved_harms(rollout: Assessment, binding: Binding) -> list[Harm]:
    service, context = rollout.service, rollout.context
    harms = restart_harms(service, _changing_targets(binding), context.desired, context.swarm)
    if not harms:
        return []
    # An approval covers one try, and that try's rollback.
    wanted = None if binding.is_rollback else binding.wanted
    failed_at = wanted.failed_or_blocked_at(service.id) if wanted else None
    if is_restart_approved(binding.target.versions, context.swarm, after=failed_at):
        return []
    return [harm for harm in harms if not _is_harmless_now(harm, rollout, binding)]


def _changing_targets(binding: Binding) -> Iterator[str]:
    """Yield the files that the change adds, or whose content it may change."""
    wanted = binding.wanted
    # Compare file by file: a version's id is that of its first file, and says nothing of the rest.
    same_files = {
        (version.id, name)
        for version in binding.target.all_versions
        for name, file in version.files.items()
        if wanted and (version.id == wanted.id or file.id in wanted.unchanged)
    }
    for ref in binding.files.references:
        if (ref.secret_id, ref.file) not in same_files:
            yield ref.target
    for file in binding.files.adds:
        yield file.target or binding.name


def _is_harmless_now(harm: Harm, rollout: Assessment, binding: Binding) -> bool:
    tasks, service_id = _tasks_at_stake(rollout), rollout.service.id
    left = binding.current if binding.is_rollback else None
    if harm == Harm.KEEPS_FIRST_VALUE:
        # Its data keeps the former value even while no task runs. But it may get that value back.
        has_failed = left is not None and left.failed_or_blocked_at(service_id) is not None
        return not tasks and (has_failed or (binding.has_lost_file and binding.is_repair))
    if left and left.is_rolling_forward_to(service_id):
        # The rollback keeps the tasks that the update has not replaced, and stops the new ones.
        running = [task for task in tasks if task.running]
        if running and not any(left.id in task.secret_ids for task in running):
            return True
    return not tasks


def _tasks_at_stake(rollout: Assessment) -> list[Task]:
    """Return the tasks whose process runs, or is about to.

    A task that is not healthy yet counts: it may be a database that recovers its data, or a Vault
    that was just unsealed. So does one that waits out its restart delay, since Swarm would start it
    beside the task of a `start-first` update. It no longer counts once such tasks keep crashing.
    """
    tasks = []
    for task in rollout.observed.tasks:
        has_process = task.state in ("starting", "running")
        is_due = not (task.should_stop or task.unplaced or rollout.health.loop)
        if (has_process or is_due) and not task.lost:
            tasks.append(task)
    return tasks
