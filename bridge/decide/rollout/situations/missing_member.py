"""The gate that keeps a rotation from stopping a cluster's member while another one is missing."""

from bridge.decide.context import Context
from bridge.decide.rollout.binding.bindings import Binding
from bridge.decide.rollout.exemptions import Gate, is_exempt_from
from bridge.decide.rollout.service import Assessment, expiry_notice
from bridge.decide.services.clusters import lacks_tasks, may_be_member, siblings_of
from bridge.decide.services.restart_harm import HOLDS_PAGE
from bridge.model.advice.step import Shell, Step
from bridge.model.cycle.conditions import Hold
from bridge.model.reasons import Reason
from bridge.model.swarm.service import UPDATE_IN_PROGRESS, Service


def hold_while_member_is_missing(rollout: Assessment, binding: Binding) -> Hold | None:
    """Hold the restart of a member that is up, while its cluster lacks a task."""
    service, context = rollout.service, rollout.context
    if not may_be_member(service, context.desired, context.swarm):
        return None
    if _is_failing_itself(rollout, binding):
        return None
    siblings = siblings_of(service, context.desired, context.swarm)
    missing = next((sibling for sibling in siblings if is_missing(sibling, context)), None)
    if missing is None and _has_replica_without_node(rollout):
        missing = service
    if is_exempt_from(Gate.MISSING_MEMBER, binding):
        if missing and binding.is_expiring:
            return expiry_notice(binding, f"{missing.name} lacks tasks")
        return None
    if missing:
        return _hold_for_missing_member(binding, missing)
    for sibling in siblings:
        if lacks_tasks(sibling, context.swarm, context.now):
            message = f"waiting for {sibling.name}, which has the same image and a writable mount"
            until = _when_member_counts_as_missing(sibling, context)
            return binding.make_hold(Reason.WAITING_FOR_TURN, message, waits=True, until=until)
    return None


def _is_failing_itself(rollout: Assessment, binding: Binding) -> bool:
    if not rollout.health.running or rollout.health.fails_in_every_slot:
        return True  # it has no vote to lose
    # Two members that fail on one version would otherwise hold each other's rollback.
    return binding.is_rollback and rollout.health.has_failing_slot


def is_missing(member: Service, context: Context) -> bool:
    """Return whether a member lacks tasks, and these are not just being restarted."""
    is_late = context.now >= _when_member_counts_as_missing(member, context)
    return is_late and lacks_tasks(member, context.swarm, context.now)


def _when_member_counts_as_missing(member: Service, context: Context) -> float:
    """Return until when tasks that a member lacks may be on their way; 0 if they are not."""
    swarm, health = context.swarm, context.health_of(member)
    # A failure in the bridge's own rollout is followed by a verdict and a rollback.
    is_rolled = bool(swarm.versions_rolling_to(context.instance, member.id))
    if swarm.why_unschedulable(member) or (health.needs_repair and not is_rolled):
        return 0.0
    starts = [task.created for task in health.history.tasks if task.is_starting]
    if is_rolled or member.update in UPDATE_IN_PROGRESS:
        starts = [member.update_started or member.written]
    return min(starts) + context.rollout.timeout if starts else 0.0


def _has_replica_without_node(rollout: Assessment) -> bool:
    """Return whether the service may be a cluster by itself, of which no node takes one member."""
    has_room_for_none = any(task.unplaced for task in rollout.observed.tasks)
    return has_room_for_none and rollout.service.stops_first and not rollout.status.changes


def _hold_for_missing_member(binding: Binding, missing: Service) -> Hold:
    name = binding.service.name
    cause = f"{missing.name} lacks tasks, and has the same image and a writable mount"
    if missing.name == name:
        cause = "no node takes one of its replicas, which have a writable mount"
    message = (
        f"{name} is not restarted, since {cause}. A restart could take a cluster's majority away."
        f" If they are no cluster, set `rollout.services.{name}.restart: safe`"
    )
    tasks = Shell(("docker", "service", "ps", "--no-trunc", missing.name), only_shows=True)
    steps = (
        Step(f"see why {missing.name} lacks tasks", tasks),
        Step(f"bring the tasks of {missing.name} back", page=HOLDS_PAGE, then=True),
        Step(f"scale {missing.name} down", when="they have left the cluster for good"),
    )
    return binding.make_hold(Reason.RESTART_UNSAFE, message, steps=steps)
