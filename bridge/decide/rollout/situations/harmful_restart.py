"""Holds the update of a service that a restart may harm, and lists the changes that pass.

Unlike other holds, this one applies to rollbacks, repairs and leaked credentials too: they restart
the service like any other update, and lost data weighs more than their delay.
"""

from collections.abc import Collection, Iterator, Sequence

from bridge.decide.context import Context
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.service import Assessment, expiry_notice
from bridge.decide.services.restart_harm import (
    KEEPS_FIRST_VALUE,
    STARTS_FIRST,
    STOPS_SLOWLY,
    Harm,
    describe_harms,
    restart_harms,
    steps_against_harms,
    steps_that_prevent_harms,
)
from bridge.decide.versions.approvals import is_restart_approved
from bridge.decide.versions.databases import (
    DatabaseValue,
    databases_against_deploy_of,
    databases_in_the_way,
    is_leased_login,
)
from bridge.decide.versions.target import SecretTarget
from bridge.model.advice.step import Command
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.swarm.restart_risks import NO_RISKS
from bridge.model.swarm.service import Task


def hold_if_restart_may_harm(rollout: Assessment, binding: Binding) -> Hold | None:
    """Hold a change whose restart may do harm, or whose value a database may not accept."""
    harms, name = _unapproved_harms(rollout, binding), rollout.service.name
    if harms and _does_expiry_override(harms, binding):
        return expiry_notice(binding, "its restart may do harm")
    if harms:
        message = f"{name} is not restarted, since {describe_harms(name, harms)}"
        steps = steps_against_harms(name, harms, Command("approve"))
        return binding.make_hold(Reason.RESTART_UNSAFE, message, steps=steps)
    if database := _database_in_the_way(rollout, binding):
        return _hold_for_database(database, binding.target, rollout.context, name)
    return None


def is_restart_held(rollout: Assessment, binding: Binding) -> bool:
    """Return whether a change is due, and ``hold_if_restart_may_harm`` holds it."""
    hold = hold_if_restart_may_harm(rollout, binding) if binding.swap else None
    return hold is not None and hold.reason == Reason.RESTART_UNSAFE


def notice_of_next_hold(rollout: Assessment, binding: Binding) -> Hold | None:
    """Return the warning that a service which has its version would be held for the next one."""
    service, context, target = rollout.service, rollout.context, binding.target
    if service.restart_risks is NO_RISKS or binding.swap or binding.current is None:
        return None
    files = {ref.file for ref in binding.files.references}
    harms = restart_harms(
        service, target.secret, binding.current, files, context.desired, context.swarm
    )
    if not harms or not (service.desired_tasks or KEEPS_FIRST_VALUE in harms):
        return None
    message = f"its next rotation would be held, since {describe_harms(service.name, harms)}"
    steps = steps_that_prevent_harms(service.name, harms)
    return binding.make_hold(Reason.RESTART_UNSAFE, message, steps=steps)


def hold_that_no_service_reports(
    target: SecretTarget, rollouts: Sequence[Assessment], context: Context
) -> Hold | None:
    """Return the hold of a value for a database, unless the hold of some service reports it.

    None does once the stack is removed, or after a deploy that has named the new version.
    """
    databases = [database for database in target.own_databases if database.awaits_approval]
    if target.secret.aliases and target.newest_usable:
        databases += databases_against_deploy_of(
            target.newest_usable, target.databases, context.swarm
        )
    name = target.secret.name
    if databases and not any(is_restart_held(r, r.bindings[name]) for r in rollouts):
        return _hold_for_database(databases[0], target, context)
    return None


def _hold_for_database(
    database: DatabaseValue, target: SecretTarget, context: Context, service_name: str = ""
) -> Hold:
    """Return a hold that names all harms to the database, since its own restart follows."""
    name, swarm = database.service, context.swarm
    service = swarm.service_by_name.get(name)
    harms = (
        restart_harms(service, target.secret, None, (), context.desired, swarm) if service else []
    )
    harms.append(KEEPS_FIRST_VALUE)
    is_own = database.secret == target.secret.name
    approve = Command("approve", secrets=() if is_own else (database.secret,))
    return Hold(
        secret=target.secret.name,
        service=service_name,
        reason=Reason.RESTART_UNSAFE,
        message=f"the new value is held with {name}, since {describe_harms(name, harms)}",
        steps=steps_against_harms(name, harms, approve),
    )


def _database_in_the_way(rollout: Assessment, binding: Binding) -> DatabaseValue | None:
    """Return a database that may not accept the value which a change gives to its client."""
    databases, current, wanted = binding.target.databases, binding.current, binding.wanted
    if not databases or wanted is None:
        return None
    is_by_operator = current is not None and current.rolled_back
    if binding.is_repair or (binding.is_rollback and not is_by_operator):
        return None  # the service fails without this change, and a guess keeps no service down
    others = (database for database in databases if database.service != rollout.service.name)
    files = set(_changing_files(binding))
    return next(databases_in_the_way(others, current, wanted, files, rollout.context.swarm), None)


def _does_expiry_override(harms: Collection[Harm], binding: Binding) -> bool:
    """Return whether a client gets a new login although two of its tasks will share a mount.

    The expiry is a certain outage, and a client keeps its records where it logs in. An empty volume
    on another node is worse than that outage.
    """
    is_client = is_leased_login(binding.target.secret)
    if not (binding.is_expiring and is_client) or binding.service.restart_risks.has_database_folder:
        return False
    return {STARTS_FIRST, STOPS_SLOWLY}.issuperset(harms)


def _unapproved_harms(rollout: Assessment, binding: Binding) -> list[Harm]:
    service, context, target = rollout.service, rollout.context, binding.target
    files = _changing_files(binding)
    harms = restart_harms(
        service, target.secret, binding.wanted, files, context.desired, context.swarm
    )
    if not harms:
        return []
    # An approval covers one try, and that try's rollback.
    wanted = None if binding.is_rollback else binding.wanted
    failed_at = wanted.failed_or_blocked_at(service.id) if wanted else None
    if is_restart_approved(target.versions, context.swarm, after=failed_at):
        harms = [harm for harm in harms if harm.approve_if is None]
    return [harm for harm in harms if not _is_harmless_now(harm, rollout, binding)]


def _changing_files(binding: Binding) -> Iterator[str]:
    """Yield the files of the secret that the change adds, or whose content it may change."""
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
            yield binding.files.becomes.get(ref.target, ref.file)
    for file in binding.files.adds:
        yield file.file


def _is_harmless_now(harm: Harm, rollout: Assessment, binding: Binding) -> bool:
    tasks, service_id = _tasks_at_stake(rollout), rollout.service.id
    left = binding.current if binding.is_rollback else None
    if harm == KEEPS_FIRST_VALUE:
        if _gets_accepted_value_back(binding):
            return True
        # Its data keeps the former value even while no task runs. But it may get that value back.
        has_failed = left is not None and left.failed_or_blocked_at(service_id) is not None
        return not tasks and (has_failed or (binding.has_lost_file and binding.is_repair))
    if left and left.is_rolling_forward_to(service_id):
        # The rollback keeps the tasks that the update has not replaced, and stops the new ones.
        running = [task for task in tasks if task.running]
        if running and not any(left.id in task.secret_ids for task in running):
            return True
    return not tasks


def _gets_accepted_value_back(binding: Binding) -> bool:
    """Return whether a deploy has left a database's file out, and the change brings it back."""
    set_up_with = {each.service: each.version for each in binding.target.own_databases}
    return not binding.files.references and set_up_with.get(binding.service.name) == binding.wanted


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
