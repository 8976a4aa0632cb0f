"""What keeps versions of a secret in the swarm that are to be removed?"""

from __future__ import annotations

from collections.abc import Collection

from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.view import SwarmView


def needed_by(own: Collection[SecretVersion], swarm: SwarmView) -> str:
    """Return what needs versions, in words; empty if nothing is known to.

    1. A service refers to them.
    2. A task that has not ended has them, also on a node that is down.
    3. ``docker service rollback`` would restore them: the engine keeps the spec from before the
       latest update, until the next one.
    """
    ids = frozenset(mirror.id for mirror in own)
    refer = {s.name for secret_id in ids for s in swarm.services_by_secret.get(secret_id, ())}
    if refer:  # 1
        return f"services refer to it: {_listed(refer)}"
    still = _with_tasks(ids, swarm)
    if still:  # 2
        return f"it is used by unfinished tasks of {_listed(still)}"
    before = [s.name for s in swarm.services if s.previous and ids & s.previous]
    if before:  # 3
        restored = f"`docker service rollback` of {_listed(before)} would restore it"
        return f"{restored}; the next update of the service releases it"
    return ""


def _with_tasks(ids: frozenset[str], swarm: SwarmView) -> set[str]:
    """Return the names of the services with tasks that have Docker secrets and have not ended."""
    tasks = (task for secret_id in ids for task in swarm.tasks_by_secret.get(secret_id, ()))
    services = (swarm.service_by_id.get(task.service_id) for task in tasks)
    return {service.name for service in services if service}


def _listed(names: Collection[str]) -> str:
    return ", ".join(sorted(names))
