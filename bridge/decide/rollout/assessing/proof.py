"""Decides how far the services of a secret have proved its newest version (I16).

Say that `tls_v2` has two files: `web` uses the first, and only a job uses the second. Once `web`
has baked on it, `tls_v2` is *partly proved*, because no rollout can prove more. It is *proved*, and
becomes good, only when a task has worked with the second file too.
"""

from collections.abc import Sequence

from bridge.decide.context import Context
from bridge.decide.rollout.service import ServiceRollout
from bridge.decide.rollout.situations.placement import (
    has_no_node_to_try_version_on,
    is_untried_for_lack_of_node,
)
from bridge.decide.services.trials import can_be_proved_only_via_alias
from bridge.decide.versions.target import SecretTarget
from bridge.decide.versions.use import has_service_run_version, services_with_untried_files
from bridge.model.stored.secret_version import SecretVersion


def version_ready_to_mark_good(
    target: SecretTarget, rollouts: Sequence[ServiceRollout], context: Context
) -> SecretVersion | None:
    """Return the secret's newest version if it can be marked good now; otherwise None.

    Every service must have baked on the version, and not have failed since. Jobs are exempt, and so
    are services whose tasks no node can take. In addition, each file of the version that a service
    uses must have been tried by at least one task.
    """
    newest = _newest_version_if_candidate(target, context)
    if newest is None:
        return None
    # A service whose tasks have merely exited with 0 is no job here: it may be a dead server.
    servers = (r for r in rollouts if not (r.is_treated_as_job and r.service.is_job))
    if not all(
        _has_baked_without_failing(server, newest) or has_no_node_to_try_version_on(server, newest)
        for server in servers
    ):
        return None
    if _has_run_on_any_service(newest, rollouts) and not _has_file_that_no_task_has_tried(
        newest, target, rollouts, context
    ):
        return newest
    return None


def partly_proved_version(
    target: SecretTarget, rollouts: Sequence[ServiceRollout], context: Context
) -> SecretVersion | None:
    """Return the newest version if all servers have baked on it, but it cannot become good yet.

    That happens in two cases. In all others, return None.

    In the first case, no task has tried one of the version's files. Only jobs use that file, or
    services that have 0 replicas or no node to run on.

    In the second case, deploys keep putting a service back on the alias before its tasks have
    proved the version. That service can prove the version only after the alias has been switched to
    it.
    """
    newest = _newest_version_if_candidate(target, context)
    if newest is None:
        return None
    awaits_the_alias = False
    for rollout in rollouts:
        service = rollout.service
        if service.is_job or not service.desired_tasks:
            continue
        if newest.baked_anywhere and has_no_node_to_try_version_on(rollout, newest):
            continue
        if can_be_proved_only_via_alias(service, newest, context):
            awaits_the_alias = True
            continue
        if not _has_baked_with_tasks(rollout, newest):
            return None
    if awaits_the_alias or _has_file_that_no_task_has_tried(newest, target, rollouts, context):
        return newest
    return None


def _has_baked_with_tasks(rollout: ServiceRollout, version: SecretVersion) -> bool:
    service = rollout.service
    if version.id not in service.secret_ids and not rollout.bindings[version.secret].on_alias:
        return False  # it has another version, even if it has baked on this one before
    if version.is_unproved_for_lack_of_tasks(service.id):
        return False  # it was just scaled up, and its first tasks have yet to bake
    # The update that takes a server off the alias opens its record again.
    has_baked = version.has_baked(service.id) or _has_baked_without_failing(rollout, version)
    return has_baked and not rollout.health.crashes_after_rollout(version)


def _newest_version_if_candidate(target: SecretTarget, context: Context) -> SecretVersion | None:
    if not target.versions or context.swarm.has_unparsed_objects:
        return None
    newest = target.versions[0]
    if newest.is_rollout_complete or newest.quarantined or newest.id in target.retired_ids:
        return None
    if any(database.awaits_approval for database in target.own_databases):
        return None  # a database stays up on a value that it does not accept
    return newest


def _has_file_that_no_task_has_tried(
    version: SecretVersion,
    target: SecretTarget,
    rollouts: Sequence[ServiceRollout],
    context: Context,
) -> bool:
    undecided = set()
    for rollout in rollouts:
        is_unproven_job = rollout.is_treated_as_job and not _has_job_succeeded_on_version(
            rollout, version
        )
        # The task of such a job may have started, and be about to fail.
        may_yet_fail = is_unproven_job and not version.has_baked(rollout.service.id)
        if may_yet_fail or is_untried_for_lack_of_node(rollout, version):
            undecided.add(rollout.service.id)
    return bool(
        services_with_untried_files(version, target.secret, context.swarm, undecided=undecided)
    )


def _has_run_on_any_service(version: SecretVersion, rollouts: Sequence[ServiceRollout]) -> bool:
    """Return whether at least one service has run with the version.

    A job's successful run counts only if all of the secret's services are jobs.
    """
    servers = [rollout for rollout in rollouts if not rollout.is_treated_as_job]
    if servers:
        placed = (server for server in servers if not is_untried_for_lack_of_node(server, version))
        return any(
            has_service_run_version(server.service, version, server.context.swarm)
            for server in placed
        )
    return any(_has_job_succeeded_on_version(rollout, version) for rollout in rollouts)


def _has_job_succeeded_on_version(rollout: ServiceRollout, version: SecretVersion) -> bool:
    service = rollout.service
    if version.leased or not service.is_job or version.id not in service.secret_ids:
        return False
    tasks = (task for task in rollout.observed.tasks if version.id in task.secret_ids)
    return any(task.exited_with_0 for task in tasks)  # a run may fail at its very end


def _has_baked_without_failing(rollout: ServiceRollout, version: SecretVersion) -> bool:
    """Return whether a service has baked on a version, and has not failed on it since.

    A later failure matters because the service may need its former version again. Once the new
    version is marked good, the former one may be revoked.
    """
    service, binding = rollout.service, rollout.bindings[version.secret]
    ids = {ref.secret_id for ref in binding.files.references}
    # If a deploy has sent the service back to the alias, its finished rollout still counts.
    is_back_on_alias = binding.on_alias and version.finished_rollout_to(service.id)
    if (ids != {version.id} and not is_back_on_alias) or version.is_rolling_to(service.id):
        return False
    baked = version.finished_rollout_to(service.id) or rollout.baked
    if service.completed and not service.is_job:
        return False  # it may be a server that has stopped
    return baked and not rollout.health.crashes_after_rollout(version)
