"""Handles a service whose new tasks no node can take (I8).

Say that the only node on which `api` may run is paused. A ``stop-first`` update would stop the
running task, and start no other. So `api` keeps its version, and the new version can become good
without it.
"""

from collections.abc import Iterator

from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.service import Assessment
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.placement import paused_nodes_skipped_by_update
from bridge.model.swarm.service import ServiceMode


def hold_if_no_node_takes_task(rollout: Assessment, binding: Binding) -> Hold | None:
    """Hold a change while no node can take a new task.

    With ``stop-first``, the update would stop a running task without replacing it.
    """
    no_node = rollout.context.swarm.why_unschedulable(rollout.service)
    # If that is outdated, no task is lost, and only a new one shows whether there is room by now.
    if no_node is None or no_node.is_outdated:
        return None
    is_urgent = (
        binding.is_rollback
        or binding.is_expiring
        or binding.damage
        or binding.has_invalid_credential
    )
    if no_node.partly and is_urgent:
        return None  # the tasks on the other nodes need it
    if binding.is_rollback and not rollout.runs_on(binding.current):
        return None  # it takes back an update of which no task runs
    # A new credential is no such repair: it would expire unused too, and add a waiting task.
    repairs_spec = binding.has_lost_file or (binding.damage and not binding.has_invalid_credential)
    if no_node.unplaced and (repairs_spec or _leaves_alias_for_baked_version(binding)):
        return None  # there is no task to lose
    message = f"it is not updated, since Swarm could not place a new task ({no_node.why})"
    return binding.make_hold(Reason.CANNOT_BE_SCHEDULED, message)


def _leaves_alias_for_baked_version(binding: Binding) -> bool:
    """Return whether the change takes the service off an alias, to a version that has baked.

    The version must be good, or have baked on some service. An alias cannot be switched while any
    spec names it, and other services wait for the switch.
    """
    wanted = binding.wanted
    has_run = wanted is not None and (wanted.is_rollout_complete or wanted.baked_anywhere)
    return binding.on_alias and has_run


def has_no_node_to_try_version_on(rollout: Assessment, version: SecretVersion) -> bool:
    """Return whether the service cannot try a version, because no node takes a task with it."""
    service = rollout.service
    if rollout.context.swarm.why_unschedulable(service) is None:
        return False
    if version.is_rolling_to(service.id) and not version.is_blocked_for(service.id):
        return False  # its new task may only be waiting for the old one's port or memory
    # A task that has started gives the verdict.
    started = (task for task in rollout.observed.tasks if task.prepared or task.exited_by_itself)
    return not any(version.id in task.secret_ids for task in started)


def is_untried_for_lack_of_node(rollout: Assessment, version: SecretVersion) -> bool:
    """Return whether the service has never baked on a version, and has no node to try it on."""
    return not version.has_baked(rollout.service.id) and has_no_node_to_try_version_on(
        rollout, version
    )


def hold_if_paused_nodes_keep_old_tasks(rollout: Assessment) -> Iterator[Hold]:
    """Yield a hold if a global service still runs an old version of a secret on a paused node.

    No update replaces a task on a paused node. Swarm does so only once the node is active again.
    """
    service = rollout.service
    if service.kind != ServiceMode.GLOBAL:
        return
    no_node = rollout.context.swarm.why_unschedulable(service)
    for version in rollout.versions:
        wanted = frozenset({version.id})
        if no_node and paused_nodes_skipped_by_update(service, rollout.observed.tasks, wanted):
            message = f"{version.docker_name} cannot reach all its tasks ({no_node.why})"
            yield rollout.bindings[version.secret].make_hold(Reason.CANNOT_BE_SCHEDULED, message)


def why_down_for_lack_of_node(rollout: Assessment) -> str | None:
    """Return why no node takes a task, if the service has none for that reason alone.

    This applies even while somebody else's update, which cannot finish, is in progress.
    """
    service = rollout.service
    has_other_cause = rollout.status.changes or service.runs_to_completion or rollout.health.loop
    if has_other_cause or not rollout.status.lacks_tasks:
        return None
    no_node = rollout.context.swarm.why_unschedulable(service)
    return no_node.why if no_node and no_node.unplaced else None
