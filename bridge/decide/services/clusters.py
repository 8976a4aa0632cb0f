"""Guesses which services are the members of one cluster, and says which of them lack tasks.

Say that `mongo1`, `mongo2` and `mongo3` have one image, and each a writable mount. They may need a
majority, so at most one of them may be without its tasks. The bridge restarts them in turn, and
only while the others are up.

A stack deploy restarts all services at once whose secrets differ from its file. So the bridge also
returns each member that it took off an alias to that alias, in turn. The rollout record notes that
this is due, since the swarm does not keep stack files.
"""

from collections.abc import Collection, Iterable

from bridge.decide.versions.databases import may_restart_do_harm
from bridge.model.configuration.desired import Desired
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service, ServiceMode
from bridge.model.swarm.view import SwarmView


def siblings_of(service: Service, desired: Desired, swarm: SwarmView) -> list[Service]:
    """Return the other members of a service's cluster; none if the service is no member."""
    if not may_be_member(service, desired, swarm):
        return []
    alike = swarm.services_by_image[service.restart_risks.image]
    return [s for s in alike if s.id != service.id and may_be_member(s, desired, swarm)]


def may_be_member(service: Service, desired: Desired, swarm: SwarmView) -> bool:
    """Return whether a service has a writable mount, and its restart may cost a cluster a vote."""
    if service.restart_risks.image is None or not may_restart_do_harm(service, desired, swarm):
        return False
    # Replicas that start first, as those of a web application do, keep tasks up throughout.
    return service.stops_first or service.desired_tasks <= 1


def lacks_tasks(member: Service, swarm: SwarmView, now: float) -> bool:
    """Return whether a member has fewer tasks than it wants, or tasks that keep failing."""
    if not member.is_server:
        return False  # its tasks may exit by design
    health = swarm.health_of(member, now)
    return health.needs_repair or len({t.slot_key for t in health.running}) < member.desired_tasks


def members_lost_together(
    restarted: Collection[Service], desired: Desired, swarm: SwarmView
) -> list[str]:
    """Return the members of a cluster that would be down together if a deploy restarted services.

    The result is empty if that is at most one member of each cluster.
    """
    ids = {service.id for service in restarted}
    for service in restarted:
        siblings = siblings_of(service, desired, swarm)
        if not siblings or not swarm.health_of(service, swarm.as_of).running:
            continue
        lost = [
            sibling.name
            for sibling in siblings
            if (sibling.id in ids and sibling.desired_tasks)
            or lacks_tasks(sibling, swarm, swarm.as_of)
        ]
        if lost:
            return sorted((service.name, *lost))
    return []


def must_return_to_alias(service: Service, desired: Desired, swarm: SwarmView) -> bool:
    """Return whether the bridge returns a service to an alias, and leaves that to no deploy.

    Besides a member, that is a service which stays with its data only while other nodes are
    drained or down. They may be back by the next deploy.
    """
    if siblings_of(service, desired, swarm):
        return True
    risks = service.restart_risks
    if service.kind == ServiceMode.GLOBAL or not risks.local_mounts(desired.rollout.shared_folders):
        return False
    fitting = [node for node in swarm.all_nodes if node.may_meet_constraints(service.constraints)]
    is_any_away = len(fitting) > 1 and any(node.unavailable for node in fitting)
    return is_any_away and may_restart_do_harm(service, desired, swarm)


def is_due_back_on_alias(service: Service, versions: Iterable[SecretVersion]) -> bool:
    """Return whether the bridge has taken a service off a secret's alias, and owes the return."""
    return any(version.has_taken_off_alias(service.id) for version in versions)
