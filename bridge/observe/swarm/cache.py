"""Caches the latest observation of the swarm, and tracks which parts must be read again.

The engine sends an event for each change of a service, a Docker secret, a config or a node, but not
of a task. So between two full reads the bridge reads only objects that an event named, and services
whose tasks are being replaced. In an idle swarm that is nothing. A recently rotated service may
still crash on its new value, so its tasks are read every ``FAILURE_POLL_SECONDS`` seconds (I16). So
are those of a service in a crash loop that awaits a new value.

Events are only hints: the engine forgets them when it restarts, and may lose some when the managers
elect another leader. So the whole swarm is read again

1. every ``FULL_READ_INTERVAL`` seconds,
2. after the event stream was reopened; without a stream, every read is a full one,
3. after a service was removed, whose tasks may still run, or a node changed, since that affects how
   its tasks count,
4. if an object is older than before: the swarm was restored, or a manager lags,
5. after a read that failed halfway, or in which something was not understood.

Before a write, the loop reads again what the write rests on (``docs/design/cost.md``). So if a
partial read misses a change, an action is late, but never wrong.
"""

import threading
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field, replace
from math import ceil, inf
from typing import Any, cast

from bridge.model.configuration.desired import Rollout
from bridge.model.content.payload import Concealed
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.by_version import with_version_ids
from bridge.model.swarm.links import Key, LinkIndex
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS, UPDATE_IN_PROGRESS, Service, Task
from bridge.model.swarm.service_kinds import with_service_kinds
from bridge.model.swarm.task_history import TaskHistory
from bridge.model.swarm.view import SwarmView
from bridge.model.text.times import parse_seconds
from bridge.model.versions.names import state_config_name
from bridge.servers.swarm.writable import SwarmWrapper, WritableSwarm

FULL_READ_INTERVAL = 60.0
"""Seconds between two full reads."""

FAILURE_POLL_SECONDS, MAX_FAILURE_POLL_SECONDS = 3.0, 15.0
"""Seconds between reads of services that may fail soon.

The first applies per ``MAX_SERVICES_READ_BY_ID`` services, and the second is the maximum.
"""

MAX_SERVICES_READ_BY_ID = 50
MAX_SECRETS_READ_BY_ID = 10
"""Objects that are always requested by their ids: services in one request, Docker secrets in one
each."""

MAX_SHARE_OF_SERVICES_READ_BY_ID, MAX_SHARE_OF_SECRETS_READ_BY_ID = 1 / 4, 1 / 40
"""In a large swarm, the shares of all objects above which listing everything is cheaper."""

_SECRETS_FOR_A_SERVICE = 8
"""About how many Docker secrets cost as much in a full read as one service or task."""


Json = Mapping[str, Any]


@dataclass(frozen=True)
class SwarmObservation:
    """One observation of the swarm, with the data that a partial read needs to update it.

    Attributes:
        down: Ids of the nodes that are down.
        node_ids: Ids of all nodes; None if not all are known.
        indexes: The version index of each service and Docker secret, by its id.
        rollout: The rules that configure the kinds of services.
    """

    view: SwarmView
    down: frozenset[str]
    node_ids: frozenset[str] | None
    indexes: Mapping[str, int]
    rollout: Rollout = field(default_factory=Rollout, kw_only=True)


@dataclass(kw_only=True, slots=True)
class ObjectsToRefresh:
    """The objects that the next read refreshes; if there are none, no request is sent.

    Attributes:
        everything: Whether the next read must be a full one.
        services: Ids of the services to read again, with their tasks.
        secrets: Ids of the Docker secrets.
        config: Whether to read the state config again.
        nodes: Whether to confirm that no node has changed.
    """

    everything: bool = False
    services: set[str] = field(default_factory=set)
    secrets: set[str] = field(default_factory=set)
    config: bool = False
    nodes: bool = False

    def invalidate_from_event(self, event: Json, instance: str) -> None:
        """Invalidate the object that an event names, or everything if it is not understood."""
        try:
            kind, action, actor = event["Type"], event["Action"], event["Actor"]
            object_id, name = actor["ID"], (actor.get("Attributes") or {}).get("name")
        except KeyError, TypeError, AttributeError:
            self.everything = True
            return
        match kind, action:
            case "secret", _:
                self.secrets.add(object_id)
            case "service", "create" | "update":
                self.services.add(object_id)
            case "config", _:
                self.config = self.config or name in (None, state_config_name(instance))
            case _:
                self.everything = True

    def prefer_full_read_if_cheaper(self, view: SwarmView) -> None:
        """Invalidate everything instead, if a full read of this swarm is cheaper."""
        most_services = max(
            MAX_SERVICES_READ_BY_ID, MAX_SHARE_OF_SERVICES_READ_BY_ID * len(view.services)
        )
        size = len(view.secrets) + _SECRETS_FOR_A_SERVICE * (len(view.services) + len(view.tasks))
        most_secrets = max(MAX_SECRETS_READ_BY_ID, MAX_SHARE_OF_SECRETS_READ_BY_ID * size)
        if (
            self.everything
            or len(self.services) > most_services
            or len(self.secrets) > most_secrets
        ):
            self.everything = True
            self.services.clear()
            self.secrets.clear()


class SwarmCache:
    """The latest observation of the swarm, and the parts of it that are outdated.

    Another thread may report events at any time. Those that arrive during a read count for the next
    one.

    Args:
        instance: Name of the bridge, whose Docker secrets and state config matter.
    """

    def __init__(self, instance: str) -> None:
        self._instance = instance
        self._lock = threading.Lock()
        self._observation: SwarmObservation | None = None
        self._derived = ViewWithVersionsAndKinds()
        self._full_read_at = 0.0
        self._moving: frozenset[str] = frozenset()
        self._recent: frozenset[str] = frozenset()
        self._recent_at = 0.0
        self._listening = False
        self._outdated = ObjectsToRefresh()

    # --- called by the listener's thread ----------------------------------------------------------

    def opened(self) -> None:
        """Record that an event stream was opened; earlier events were missed."""
        with self._lock:
            self._listening = self._outdated.everything = True

    def closed(self) -> None:
        """Record that the event stream was closed."""
        with self._lock:
            self._listening = False

    def on_event(self, event: Json) -> None:
        """Invalidate the object that an event names."""
        with self._lock:
            self._outdated.invalidate_from_event(event, self._instance)
            # A standby receives events for weeks without a read, so the sets must not grow.
            self._outdated.prefer_full_read_if_cheaper(self.view)

    # --- called by the cycle's thread -------------------------------------------------------------

    @property
    def view(self) -> SwarmView:
        """The latest observation, by version. It stays the same object while nothing changes."""
        return self._derived.view

    @property
    def has_services_to_poll(self) -> bool:
        """Whether a service of this bridge is being updated, is on trial or lacks tasks."""
        return bool(self._moving)

    @property
    def next_poll_at(self) -> float:
        """The time to read the services that may fail soon; infinity if there are none."""
        if not self._recent:
            return inf
        batches = ceil(len(self._recent) / MAX_SERVICES_READ_BY_ID)
        return self._recent_at + min(FAILURE_POLL_SECONDS * batches, MAX_FAILURE_POLL_SECONDS)

    def invalidate_all(self) -> None:
        """Make the next read a full one."""
        self._observation = None

    def invalidate(
        self,
        *,
        services: Iterable[str] = (),
        secrets: Iterable[str] = (),
        config: bool = False,
        nodes: bool = False,
    ) -> None:
        """Have the next read refresh these objects, given by their ids."""
        with self._lock:
            self._outdated.services.update(services)
            self._outdated.secrets.update(secrets)
            self._outdated.config |= config
            self._outdated.nodes |= nodes

    def begin_read(self, now: float) -> tuple[SwarmObservation, ObjectsToRefresh] | None:
        """Begin a read: return the latest observation and the objects to refresh in it.

        None means that a full read is needed. Unless ``keep`` follows, the next read is a full one.

        Args:
            now: Monotonic seconds.
        """
        with self._lock:
            outdated, self._outdated = self._outdated, ObjectsToRefresh()
            listening = self._listening
        observation, self._observation = self._observation, None
        if observation is None or outdated.everything or not listening:
            return None
        if now >= self._full_read_at + FULL_READ_INTERVAL or observation.view.unread:
            return None
        outdated.services |= self._moving
        if now >= self.next_poll_at:
            outdated.services |= self._recent
            self._recent_at = now
        outdated.prefer_full_read_if_cheaper(observation.view)
        return None if outdated.everything else (observation, outdated)

    def store(self, observation: SwarmObservation, now: float | None = None) -> None:
        """Store the observation of a finished read.

        Args:
            now: The time at which the read began, if it was a full one.
        """
        ids, changed = self._derived.update(observation.view, observation.rollout)
        self._observation = observation
        self._moving = (self._moving - ids) | services_to_poll(changed, self._instance)
        self._recent = (self._recent - ids) | _services_that_may_fail_soon(changed, self._instance)
        if now is not None:
            self._full_read_at = self._recent_at = now
            if self._recent:
                self._recent = _services_that_may_fail_soon(self.view, self._instance)


def services_to_poll(view: SwarmView, instance: str) -> frozenset[str]:
    """Return the ids of the services whose tasks must be polled, since no event reports tasks."""
    own_ids = {version.id for version in view.versions if version.instance == instance}
    # This bridge has begun a rollout and has not recorded its completion.
    rolled = {
        service.id for service in view.services if view.versions_rolling_to(instance, service.id)
    }
    # The service should run tasks on a version that is not good yet.
    proving = {
        service.id
        for version_id in own_ids
        if not view.version_by_id[version_id].is_rollout_complete
        for service in view.services_by_secret.get(version_id, ())
        if service.desired_tasks and not service.update_would_rerun
    }
    # The service has one of our versions, and the engine is updating it or its tasks are not as
    # desired. The engine starts and stops tasks without an event.
    unsettled = {
        service.id
        for service in view.services
        if not is_service_in_steady_state(service, view.tasks_by_service.get(service.id, ()))
        and not own_ids.isdisjoint(
            _referenced_secret_ids(service, view.tasks_by_service.get(service.id, ()))
        )
    }
    awaited = _unsettled_cluster_members(view, own_ids)
    retried = _services_awaiting_retry_for_verdict(view, instance)
    return frozenset(rolled | proving | unsettled | awaited | retried)


def _unsettled_cluster_members(view: SwarmView, own_ids: set[str]) -> set[str]:
    """A cluster's member may wait for another one that has no secret of this bridge."""
    return {
        member.id
        for members in view.services_by_image.values()
        if any(not own_ids.isdisjoint(member.secret_ids) for member in members)
        for member in members
        if not is_service_in_steady_state(member, view.tasks_by_service.get(member.id, ()))
    }


def _services_awaiting_retry_for_verdict(view: SwarmView, instance: str) -> set[str]:
    """Return the ids of the services whose next try is due within seconds of a task's failure."""
    ids: set[str] = set()
    for version in view.versions:
        if version.quarantined and version in view.versions_of(instance, version.secret)[:1]:
            ids.update(filter(version.awaits_retry_for_verdict, version.about))
    return ids & view.service_by_id.keys()


def _services_that_may_fail_soon(view: SwarmView, instance: str) -> frozenset[str]:
    """Return the ids of the services that were rotated lately, or fail on an older version."""
    # A service that is down gets its update without waiting for its turn. Full reads alone may miss
    # the seconds in which it is down.
    failing = set()
    for version in view.versions:
        if (
            version.instance != instance
            or version in view.versions_of(instance, version.secret)[:1]
        ):
            continue
        for service in view.services_by_secret.get(version.id, ()):
            if view.health_of(service, view.as_of).recent_failures:
                failing.add(service.id)
    return recently_rotated_services(view, instance) | failing


def recently_rotated_services(view: SwarmView, instance: str) -> frozenset[str]:
    """Return the ids of services that got another version within ``RECENT_FAILURE_SECONDS``.

    The time counts from when the version became good. A first version replaces no value.
    """
    rotated = set()
    for version in view.versions:
        if version.instance != instance:
            continue
        if (
            version.is_rollout_complete
            and view.as_of - parse_seconds(version.good) >= RECENT_FAILURE_SECONDS
        ):
            continue
        # The former version may have been pruned already.
        has_former = len(view.versions_of(instance, version.secret)) > 1
        has_former |= version.since is not None and version.since.rotated
        for service in view.services_by_secret.get(version.id, ()):
            replaced_a_file = not (service.previous or frozenset()) <= service.secret_ids
            if (
                service.desired_tasks
                and not service.update_would_rerun
                and (has_former or replaced_a_file)
            ):
                rotated.add(service.id)
    return frozenset(rotated)


def is_service_in_steady_state(service: Service, tasks: Iterable[Task]) -> bool:
    """Return whether the engine has nothing more to do for a service, as far as its tasks show."""
    if service.is_inconsistent or service.update in UPDATE_IN_PROGRESS:
        # It changed during the read, or is being updated.
        return False
    if service.update_would_rerun:
        # Tasks of a job exit when they are done. Only one that is then updated needs watching.
        return not service.scales_to_zero or TaskHistory.of(service, tasks).has_no_live_task()
    # The desired number of tasks must run, all with the Spec's secrets. Tasks on nodes that are
    # down report nothing, and do not count.
    live = [task for task in tasks if task.live and not task.is_stranded_on_lost_node]
    up_to_date = all(task.running and service.secret_ids <= task.secret_ids for task in live)
    return up_to_date and len(live) == service.desired_tasks


def _referenced_secret_ids(service: Service, tasks: Iterable[Task]) -> frozenset[str]:
    """Return the ids of the Docker secrets that a service and its unfinished tasks refer to."""
    return service.secret_ids.union(*(task.secret_ids for task in tasks if task.unfinished))


class ParseCache:
    """The parsed objects of the latest full read, each with a hash of what shows a change."""

    def __init__(self) -> None:
        self._previous: dict[str, tuple[object, object]] = {}
        self._current: dict[str, tuple[object, object]] = {}

    def begin_read(self) -> None:
        """Forget the objects that the latest read did not list."""
        self._previous, self._current = self._current, {}

    def cached[T](self, parse: Callable[[Json], T]) -> Callable[[Json], T]:
        """Return ``parse`` with this cache before it."""

        def parse_if_written(raw: Json) -> T:
            # The index alone can miss a change: a restored swarm uses indexes again, and the engine
            # counts a service's tasks without a write.
            desired_tasks = (raw.get("ServiceStatus") or {}).get("DesiredTasks")
            stamp = hash((raw["Version"]["Index"], raw.get("UpdatedAt"), desired_tasks))
            entry = self._previous.pop(raw["ID"], None)
            if entry is None or entry[0] != stamp:
                entry = stamp, parse(raw)
            self._current[raw["ID"]] = entry
            return cast("T", entry[1])

        return parse_if_written


class CacheInvalidatingSwarm(SwarmWrapper):
    """A swarm that invalidates each object which it writes, even if the write fails.

    The events of the bridge's own writes may come late or never. So each method of ``Swarm`` that
    writes needs one here, which a test checks.
    """

    def __init__(self, swarm: WritableSwarm, cache: SwarmCache) -> None:
        super().__init__(swarm)
        self._cache = cache

    def create_secret(
        self, name: str, data: Concealed, labels: Mapping[str, str], template_driver: str = ""
    ) -> str:
        """Create a Docker secret and return its id."""
        try:
            secret_id = self._swarm.create_secret(name, data, labels, template_driver)
        except BaseException:
            # an unknown Docker secret has the name, or may have it now
            self._cache.invalidate_all()
            raise
        self._cache.invalidate(secrets=[secret_id])
        return secret_id

    def set_secret_labels(
        self, secret_id: str, index: int, name: str, labels: Mapping[str, str]
    ) -> None:
        """Replace the labels of a Docker secret."""
        self._cache.invalidate(secrets=[secret_id])
        self._swarm.set_secret_labels(secret_id, index, name, labels)

    def remove_secret(self, secret_id: str) -> None:
        """Remove a Docker secret."""
        self._cache.invalidate(secrets=[secret_id])
        self._swarm.remove_secret(secret_id)

    def create_config(self, name: str, data: bytes, labels: Mapping[str, str]) -> str:
        """Create the state config and return its id."""
        self._cache.invalidate(config=True)
        return self._swarm.create_config(name, data, labels)

    def set_config_labels(self, config: dict[str, Any], labels: Mapping[str, str]) -> None:
        """Replace the labels of the state config."""
        self._cache.invalidate(config=True)
        self._swarm.set_config_labels(config, labels)

    def update_service(self, service_id: str, index: int, spec: dict[str, Any]) -> None:
        """Replace the spec of a service."""
        self._cache.invalidate(services=[service_id])
        self._swarm.update_service(service_id, index, spec)


# --- the view for decisions, derived again only for what has changed ------------------------------


_NOTHING = SwarmView(as_of=0.0, secrets=(), services=(), tasks=())


class ViewWithVersionsAndKinds:
    """``with_version_ids`` and ``with_service_kinds`` of the latest read.

    Deriving adds two things to a read: the version that each of a service's Docker secrets holds,
    even if it is an alias or one of several files, and whether the service is a server, a worker or
    a job. The result always equals that of deriving the whole read. To get there faster, the
    changed objects and those that they refer to form a group. Only that is derived, and replaces
    its part of the former result. A secret that services outside the group use too is *shared*:
    what they add to it is kept.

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
