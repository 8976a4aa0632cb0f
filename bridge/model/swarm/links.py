"""Finds the part of a swarm that a change can affect.

Say that `api` uses the secrets `db` and `tls`, and that only `web` uses `tls` too. The two services
and the two secrets form a group. A change to `api` cannot affect anything outside that group.

Each service, Docker secret and configured secret has keys: its own id and names, and those that it
mentions. Objects that share a key are linked. No rule looks beyond the objects that are linked to
its subject, directly or through others, so each group can be decided separately.
``decide/reuse/__init__.py`` lists the exceptions.

A secret that all services use would join them all into one group. So while the caller says that
such a secret is at rest (see ``AtRest``), a group may include the secret without its other
services. The caller must then expect a partial result for that secret.
"""

import re
from collections.abc import Callable, Collection, Hashable, Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from fnmatch import fnmatchcase
from sys import intern
from typing import NamedTuple

from bridge.model.configuration.desired import DesiredSecret
from bridge.model.configuration.hand_made_names import wildcard_adopt_names
from bridge.model.content.public_keys import lone_halves
from bridge.model.stored.docker_secret import SECRET, DockerSecret
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import Service, Task
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.labels import ALIAS_OF, PREFIX

Key = Hashable
"""The id of an object in the swarm, a name after its kind and a space, or another shared value."""


AtRest = Callable[[str], bool]
"""A test of a secret's name: may a group include the secret without its other services?"""

MANY_SERVICES = 3
"""The number of services from which a group may leave out some of a secret's services."""

_SECRET, _SERVICE, _DOCKER_NAME = "secret ", "service ", "name "
_PATTERN, _VARIABLES = "pattern", "variables"
_VERSION_SUFFIX = re.compile(r"_v\d+(_[a-z0-9]+)?\Z")


def secret_key(name: str) -> Key:
    """Return the key that stands for a configured secret in ``LinkIndex`` and its groups."""
    return intern(_SECRET + name)  # many objects mention it, in more than one index


def service_key(name: str) -> Key:
    """Return the key that stands for a service's name in ``LinkIndex`` and its groups.

    The service need not exist.
    """
    return intern(_SERVICE + name)


def docker_name_key(name: str) -> Key:
    """Return the key that stands for a Docker secret's name in ``LinkIndex`` and its groups.

    The key omits ``_vN``, so that all versions share it.
    """
    return intern(_DOCKER_NAME + _VERSION_SUFFIX.sub("", name.lower()))


def changed_keys[K, V](before: Mapping[K, V], after: Mapping[K, V]) -> list[K]:
    """Compare two mappings; return the keys that were added, removed or given another value."""
    if before is after:
        return []
    if list(before) == list(after):
        pairs = zip(after.items(), before.values(), strict=True)
        # Most values are the very same objects, which is quicker to see than that they are equal.
        return [key for (key, value), former in pairs if value is not former and value != former]
    replaced = [key for key, value in after.items() if before.get(key) is not value]
    changed = [key for key in replaced if before.get(key) != after[key]]
    return [*changed, *(before.keys() - after.keys())]


@dataclass(frozen=True, slots=True)
class LinkedObjects:
    """A group of services and the secrets that they use, which is decided apart from all others.

    Objects are *linked* if one mentions the other, as a service mentions the Docker secrets that it
    mounts. The group is given by their keys, which may include those of removed objects.

    Attributes:
        shared: The keys of the secrets that services outside the group use too. Those services are
            left out, so that a common secret does not join all services into one group.
    """

    keys: frozenset[Key]
    shared: frozenset[Key] = frozenset()

    def __or__(self, other: LinkedObjects) -> LinkedObjects:
        keys = self.keys | other.keys
        return LinkedObjects(keys, (self.shared | other.shared) - keys)

    @property
    def ids(self) -> set[str]:
        """Ids of the group's services and Docker secrets, and of its tasks on down nodes."""
        return {key for key in self.keys | self.shared if isinstance(key, str) and " " not in key}

    @property
    def secrets(self) -> set[str]:
        """The names of the group's secrets, whether or not they are in the configuration."""
        return _names_in_keys(_SECRET, self.keys | self.shared)

    @property
    def shared_secrets(self) -> set[str]:
        """The names of the group's secrets that services outside the group use too."""
        return _names_in_keys(_SECRET, self.shared)

    @property
    def services(self) -> set[str]:
        """The names of the group's services, whether or not they exist."""
        return _names_in_keys(_SERVICE, self.keys)

    def view_of(self, swarm: SwarmView) -> SwarmView:
        """Return a view of the swarm with only the group's services, tasks and Docker secrets."""
        ids, unclear = self.ids, swarm.unclear
        if self.shared_secrets:
            # A shared secret's labels name services outside the group, which must not seem removed.
            unclear |= swarm.service_by_id.keys() - ids
        return replace(
            swarm,
            unclear=frozenset(unclear),
            secrets=tuple([secret for secret in swarm.secrets if secret.id in ids]),
            services=tuple([service for service in swarm.services if service.id in ids]),
            tasks=tuple([task for task in swarm.tasks if task.service_id in ids]),
            whole_view=swarm,
        )


def _names_in_keys(kind: str, keys: Iterable[Key]) -> set[str]:
    return {key.removeprefix(kind) for key in keys if isinstance(key, str) and key.startswith(kind)}


class _GraphNode(NamedTuple):
    """A service, Docker secret or configured secret, with the keys of the objects it mentions.

    Attributes:
        keys: The object's keys; the first identifies the object itself.
        is_managed: Whether it is a configured secret, or a Docker secret with a bridge's labels.
        services: For a secret: the keys of the services that it mentions.
        mounts: For a service: ids of the Docker secrets that its specs and tasks refer to.
        needs: The ``mounts`` that a spec or an unfinished task refers to.
    """

    keys: tuple[Key, ...]
    is_managed: bool = False
    is_service: bool = False
    services: tuple[Key, ...] = ()
    mounts: tuple[str, ...] = ()
    needs: tuple[str, ...] = ()

    @property
    def links(self) -> tuple[Key, ...]:
        return (*self.keys, *self.services, *self.mounts)


class LinkIndex:
    """An index of which services use which secrets, to find the group that a change affects.

    It is updated with each view of the swarm.
    """

    def __init__(self) -> None:
        self._swarm = SwarmView(as_of=0.0, secrets=(), services=(), tasks=())
        self._configured: tuple[DesiredSecret, ...] = ()
        self._patterns: frozenset[str] = frozenset()
        self._nodes: dict[Key, _GraphNode] = {}
        self._holders: dict[Key, tuple[_GraphNode, ...]] = {}  # lists take twice the memory

    def index_swarm(self, swarm: SwarmView) -> set[Key]:
        """Update the index to a new view of the swarm; return the keys of the changed objects."""
        before = self._swarm
        changed: set[Key] = set()
        if swarm.secrets != before.secrets:
            for secret_id in changed_keys(before.secret_by_id, swarm.secret_by_id):
                secret = swarm.secret_by_id.get(secret_id)
                node = _docker_secret_node(secret, self._patterns) if secret else None
                changed |= self._replace_node(secret_id, node)

        service_ids: set[str] = set()
        if swarm.services != before.services:
            service_ids.update(changed_keys(before.service_by_id, swarm.service_by_id))
        if swarm.tasks != before.tasks:
            service_ids.update(changed_keys(before.tasks_by_service, swarm.tasks_by_service))
        for service_id in service_ids:
            service = swarm.service_by_id.get(service_id)
            tasks = swarm.tasks_by_service.get(service_id, ())
            node = _service_node(service_id, service, tasks) if service or tasks else None
            changed |= self._replace_node(service_id, node)

        # Any change may bring a further service with a recorded place.
        rewritten = set(changed_keys(before.variables, swarm.variables))
        for name in rewritten.union(swarm.variables if changed else ()):
            node = _variables_node(name, swarm)
            if name in rewritten or node != self._nodes.get(node.keys[0]):
                changed |= self._replace_node(node.keys[0], node)
        self._swarm = swarm
        return changed

    def index_configuration(self, secrets: tuple[DesiredSecret, ...]) -> set[Key]:
        """Index the configured secrets; return the keys of those that have changed."""
        before, self._configured = self._configured, secrets
        changed: set[Key] = set()
        if secrets != before:
            former = {secret_key(secret.name): secret for secret in before}
            present = {secret_key(secret.name): secret for secret in secrets}
            for key in changed_keys(former, present):
                secret = present.get(key)
                changed |= self._replace_node(
                    key, _configured_secret_node(secret) if secret else None
                )
            changed |= self._reindex_adopt_name_patterns(secrets)
        return changed

    def _reindex_adopt_name_patterns(self, secrets: Iterable[DesiredSecret]) -> set[Key]:
        """Index again the Docker secrets that a new or removed ``adopt_names`` pattern matches."""
        patterns = frozenset(
            pattern for secret in secrets for pattern in wildcard_adopt_names(secret)
        )
        differing, self._patterns = patterns ^ self._patterns, patterns
        changed: set[Key] = set()
        for secret in self._swarm.secrets if differing else ():
            if any(fnmatchcase(secret.name, pattern) for pattern in differing):
                changed |= self._replace_node(secret.id, _docker_secret_node(secret, patterns))
        return changed

    def group_of(self, keys: Iterable[Key], at_rest: AtRest | None = None) -> LinkedObjects:
        """Return the group of services and secrets that a change to these objects can affect.

        Args:
            at_rest: Says, given a secret's name, whether the secret's other services may be left
                out of the group. It is asked only about a secret that has at least
                ``MANY_SERVICES`` services, and is in the group only because one of them is.
        """
        followed: set[Key] = set()
        shared: set[Key] = set()
        linking: set[Key] = set()
        visited_services: set[Key] = set()
        pending = list(keys)
        while pending:
            key = pending.pop()
            if key in followed:
                continue
            followed.add(key)
            of_services: list[Key] = []
            for node in self._holders.get(key, ()):
                if node.keys[0] in visited_services:
                    continue  # each of a service's secrets leads back to it
                if node.is_service:
                    visited_services.add(node.keys[0])
                    pending += node.keys
                    of_services += node.mounts
                elif key in node.keys:
                    pending += (*node.keys, *node.services)
                else:
                    of_services.append(node.keys[0])  # the secret mentions the service
            for secret in of_services:
                if secret in followed or secret in shared:
                    continue
                if unfollowed := self._keys_if_services_can_be_left_out(secret, at_rest, linking):
                    shared |= unfollowed
                else:
                    pending.append(secret)
        return LinkedObjects(frozenset(followed), frozenset(shared - followed))

    def _keys_if_services_can_be_left_out(
        self, secret: Key, at_rest: AtRest | None, linking: set[Key]
    ) -> set[Key]:
        """Return a secret's keys if a group may have the secret without all of its services.

        Otherwise return an empty set. The services may be left out in two cases:

        - No bridge manages the secret, or any object that shares a key with it.
        - Many services use the secret, and ``at_rest`` returns True for it and for each secret from
          ``_keys_linked_without_services``.

        Args:
            linking: A cache of the keys whose services cannot be left out; this call adds to it.
                All secrets of one Vault path have the same answer, and finding it means visiting
                them all.
        """
        if not self._is_linked_to_managed_secret(secret):
            return {secret}  # all services may share a certificate that no bridge manages
        if at_rest is None or secret in linking:
            return set()
        keys, users = self._keys_linked_without_services(secret)
        names = _names_in_keys(_SECRET, keys)
        if users >= MANY_SERVICES and names and all(map(at_rest, names)):
            return keys
        linking |= keys
        return set()

    def _keys_linked_without_services(self, secret: Key) -> tuple[set[Key], int]:
        """Return the keys of a secret and of the secrets tied to it, as by a common Vault path.

        Secrets that only have a service in common do not count. The second result is the largest
        number of services that any one of these keys has.
        """
        keys: set[Key] = set()
        most_users = 0
        pending = [secret]
        while pending:
            key = pending.pop()
            if key in keys:
                continue
            keys.add(key)
            holders = self._holders.get(key, ())
            secrets = [node for node in holders if not node.is_service]
            most_users = max(most_users, len(holders) - len(secrets))
            for node in secrets:
                pending += node.keys
        return keys, most_users

    def everything(self) -> LinkedObjects:
        """Return the group of all objects."""
        return LinkedObjects(frozenset(self._holders))

    def _is_linked_to_managed_secret(self, secret_id: Key) -> bool:
        """Return whether a Docker secret matters to a bridge, even if it has been removed.

        It does if it has a bridge's labels. It also does if a configured secret or a bridge's
        Docker secret shares a key with it, such as its id or name.
        """
        node = self._nodes.get(secret_id)
        if node and node.is_managed:
            return True
        keys = node.keys if node else (secret_id,)
        return any(holder.is_managed for key in keys for holder in self._holders.get(key, ()))

    def _replace_node(self, own_key: Key, node: _GraphNode | None) -> set[Key]:
        """Replace a service or secret in the index, or remove it if ``node`` is None.

        Return the keys to pass to ``group_of``, to find all objects that the change may affect.
        """
        changed: set[Key] = {own_key}
        former = self._nodes.pop(own_key, None)
        if former:
            changed.update(former.keys, former.services)
            # The Docker secrets that a service no longer mounts, or no longer needs.
            dropped = set(former.mounts)
            if node:
                dropped = dropped.difference(node.mounts) | set(former.needs).difference(node.needs)
            changed.update(filter(self._is_linked_to_managed_secret, dropped))
            for key in former.links:
                holders = self._holders.pop(key)
                at = holders.index(former)
                if len(holders) > 1:
                    self._holders[key] = holders[:at] + holders[at + 1 :]
        if node:
            self._nodes[own_key] = node
            for key in node.links:
                self._holders[key] = (*self._holders.get(key, ()), node)
        return changed


def _service_node(service_id: str, service: Service | None, tasks: Collection[Task]) -> _GraphNode:
    """Return the index entry for a service. For a removed service it has only the tasks."""
    keys: list[Key] = [service_id, *(task.id for task in tasks if task.lost)]
    needs = set[str]().union(*(task.secret_ids for task in tasks if task.unfinished))
    if service:
        keys.append(service_key(service.name))
        if image := service.restart_risks.image:
            keys.append(("image", image))  # such services are updated one at a time
        needs.update(service.secret_ids, service.docker_ids, service.previous or ())
    mounts = needs.union(*(task.secret_ids for task in tasks))
    return _GraphNode(tuple(keys), is_service=True, mounts=tuple(mounts), needs=tuple(needs))


def _variables_node(name: str, swarm: SwarmView) -> _GraphNode:
    """Return the index entry that links a secret to the places where `adopt` has found it."""
    places = swarm.variables.get(name, ())
    names = (service for p in places for service in (p.service, *swarm.services_with(p)) if service)
    keys = [(_VARIABLES, name), secret_key(name)]
    keys += (docker_name_key(place.name) for place in places if not place.service)
    services = tuple(dict.fromkeys(map(service_key, names)))
    return _GraphNode(tuple(dict.fromkeys(keys)), is_managed=True, services=services)


def _docker_secret_node(secret: DockerSecret, patterns: Iterable[str]) -> _GraphNode:
    keys: list[Key] = [secret.id, docker_name_key(secret.name)]
    keys += ((_PATTERN, pattern) for pattern in patterns if fnmatchcase(secret.name, pattern))
    if SECRET in secret.labels:
        keys.append(secret_key(secret.labels[SECRET]))
    if secret.labels.get(ALIAS_OF):
        keys.append(secret.labels[ALIAS_OF])
    services: tuple[Key, ...] = ()
    if version := SecretVersion.read(secret):
        keys += _keys_mentioned_by_version(version)
        services = tuple(filter(None, version.about))
    is_managed = any(label.startswith(PREFIX) for label in secret.labels)
    return _GraphNode(tuple(dict.fromkeys(keys)), is_managed=is_managed, services=services)


def _keys_mentioned_by_version(version: SecretVersion) -> Iterator[Key]:
    source = version.identity.source
    yield source  # secrets of one path declare a value unused together
    yield from version.fields.other_paths() if version.fields else ()  # their holds reach it
    yield from version.former_aliases
    yield from version.unchanged
    yield from (part.id for part in version.parts.values())
    for record in version.records.values():
        yield from record.baseline_ids
        yield from (reference["SecretID"] for reference in record.before)
    # These keys link its hand-made Docker secrets even after the secret leaves the configuration.
    yield from map(docker_name_key, version.hand_made_names)
    if version.adopted or version.file:
        yield from _docker_name_keys_of_secret(version.secret)
    for deploy in version.deploys.values():
        yield docker_name_key(deploy.named)
    yield from (("credential", tie) for tie in version.credential_keys)
    yield from (("public key", key) for key in lone_halves(version.keys))
    if version.leased and not source.has_lease:
        yield "role", (source.namespace, source.mount, version.leased.role)


def _docker_name_keys_of_secret(name: str) -> tuple[Key, Key]:
    # A name may itself end like a version: ``key_v2`` has the versions ``key_v2_v1``, ...
    return docker_name_key(name), docker_name_key(f"{name}_v1")


def _configured_secret_node(secret: DesiredSecret) -> _GraphNode:
    keys: list[Key] = [secret_key(secret.name), secret.source]
    for name in (secret.name, *secret.hand_made_base_names):
        keys += _docker_name_keys_of_secret(name)
    keys += ((_PATTERN, pattern) for pattern in wildcard_adopt_names(secret))
    services = dict.fromkeys(service_key(mapping.service) for mapping in secret.services)
    return _GraphNode(tuple(dict.fromkeys(keys)), is_managed=True, services=tuple(services))
