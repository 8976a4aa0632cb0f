"""Derives the view for decisions from each read, and repeats the work only for what has changed.

Deriving adds two things to a read: the version that each of a service's Docker secrets holds, even
if it is an alias or one of several files, and whether the service is a server, a worker or a job.
The result always equals that of deriving the whole read. To get there faster, the changed objects
and those that they refer to form a group. Only that is derived, and replaces its part of the former
result. A secret that services outside the group use too is *shared*: what they add to it is kept.
"""

from __future__ import annotations

from dataclasses import replace

from bridge.model.configuration.desired import Rollout
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.by_version import with_version_ids
from bridge.model.swarm.links import Key, LinkIndex
from bridge.model.swarm.service import Service, Task
from bridge.model.swarm.service_kinds import with_service_kinds
from bridge.model.swarm.view import SwarmView

_NOTHING = SwarmView(as_of=0.0, secrets=(), services=(), tasks=())


class ViewWithVersionsAndKinds:
    """``with_version_ids`` and ``with_service_kinds`` of the latest read.

    Attributes:
        view: The result. Objects that no change has touched are those of the previous one.
    """

    def __init__(self) -> None:
        self.view = self._read = _NOTHING
        self._links = LinkIndex()
        self._changed: set[Key] = set()
        self._services: dict[str, Service] = {}
        self._tasks: dict[str, Task] = {}
        self._versions: dict[str, SecretVersion] = {}

    def update(self, read: SwarmView, rollout: Rollout) -> tuple[set[str], SwarmView]:
        """Update ``view``; return the ids of the objects that were derived anew, and their view."""
        before, changed = self._read, self._changed
        if read is before:
            return set(), _NOTHING
        if before is _NOTHING:
            _ = read.versions  # the steps below share parsed labels only while a view holds them
        changed.update(self._links.index_swarm(read))
        changed.update(read.unclear ^ before.unclear)
        if read.unread or before.unread:
            changed.update(self._links.everything().keys)  # it may refer to any of them
        # A service is derived from its own secrets alone, so none that is unchanged links others.
        group = self._links.group_of(changed, at_rest=lambda _: True)
        part = with_service_kinds(with_version_ids(group.view_of(read)), rollout)
        if in_doubt := (self.view.standing_in_files & group.shared) - part.standing_in_files:
            group |= self._links.group_of(in_doubt)  # only their other services can tell
            part = with_service_kinds(with_version_ids(group.view_of(read)), rollout)
        ids = group.ids
        # A Docker secret that a service stops needing counts as changed, so it is not shared.
        whole = ids - group.shared

        for object_id in ids:
            self._services.pop(object_id, None)
            self._versions.pop(object_id, None)
        self._services.update(part.service_by_id)
        self._versions.update(part.version_by_id)
        self._tasks.update((task.id, task) for task in part.tasks)
        tasks = [self._tasks[task.id] for task in read.tasks]
        if len(self._tasks) > 2 * len(tasks):
            self._tasks = {task.id: task for task in tasks}  # Swarm has forgotten the others

        view = replace(
            read,
            services=tuple([self._services[service.id] for service in read.services]),
            tasks=tuple(tasks),
            standing_in=(self.view.standing_in - whole) | part.standing_in,
            standing_in_files=(self.view.standing_in_files - whole) | part.standing_in_files,
            needed_files=(self.view.needed_files - whole) | part.needed_files,
        )
        if view != self.view:
            versions = filter(None, map(self._versions.get, read.secret_by_id))
            self.view = view.with_secrets(read.secret_by_id, tuple(versions))
        self._read, self._changed = read, set()  # only now, so that an error loses no change
        return ids, part
