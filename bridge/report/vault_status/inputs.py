"""Lists the inputs of the status, so that a document is made again only when one has changed.

Whatever the projection reads from the world or the plan must appear here. The inputs are only ever
compared, which is quick where a cycle has kept the objects of the one before.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cached_property

from bridge.model.configuration.desired import DesiredSecret
from bridge.model.cycle.conditions import Condition
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.swarm.service import LATELY, Service, Task
from bridge.model.swarm.task_history import FAILURES, RECOVERED, outcome_of
from bridge.model.swarm.view import grouped
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.source import Identity, Source


class Inputs:
    """The inputs of one cycle's status."""

    def __init__(self, world: World, plan: Plan) -> None:
        self._vault, self._swarm, self._plan = world.vault, world.swarm, plan
        self._deletions = _count_deletions(world.vault)

    def of_everything(self) -> object:
        """Return the whole cycle, without the times at which Vault was or will be read."""
        vault = replace(self._vault, as_of=0.0, again=None, asked={}, triggered="")
        return vault, self._deletions, self._swarm, replace(self._plan, wake_at=None)

    def of_each_secret(self) -> object:
        """Return the inputs that all documents share. They rarely change."""
        swarm = self._swarm
        return self._deletions, swarm.blind, swarm.unclear, swarm.node_names, "" in swarm.pauses

    def of_secret(
        self,
        condition: Condition,
        desired: DesiredSecret | None,
        versions: Sequence[SecretVersion],
        hand_made: Sequence[DockerSecret],
    ) -> object:
        """Return the further inputs of one secret's document."""
        swarm = self._swarm
        source = desired.source if desired else versions[0].identity.source
        aliases = swarm.aliases_of(versions[0].instance, condition.name) if versions else ()
        return (
            condition,
            swarm.as_of if condition.lost else None,
            swarm.wishes.get(condition.name),
            self._vault.at(source),
            self._of_configured(desired) if desired else None,
            [self._of_version(version) for version in versions],
            [self._of_service_by_name.get(service.name) for service in condition.services],
            [(a, self._of_services(swarm.services_by_alias.get(a.id, ()))) for a in aliases],
            self._of_hand_made(hand_made),
        )

    def _of_configured(self, desired: DesiredSecret) -> object:
        rotate_on = desired.lease.rotate_on
        return (
            desired,
            self._vault.at(rotate_on) if rotate_on else None,
            [self._of_service_by_name.get(mapping.service) for mapping in desired.services],
            self._of_hand_made(self._swarm.hand_made_under_alias(desired)),
        )

    def _of_hand_made(self, docker_secrets: Iterable[DockerSecret]) -> object:
        return [(each, self._swarm.services_by_secret.get(each.id)) for each in docker_secrets]

    def _of_version(self, version: SecretVersion) -> object:
        swarm, version_id = self._swarm, version.id
        is_used = version_id in swarm.used_ids
        in_use = self._identities_in_use.get(version.identity.source, ())
        is_used_elsewhere = not is_used and version.identity in in_use
        return (
            version,
            is_used,
            version_id in swarm.live_ids,
            version_id in swarm.aliased_ids,
            version_id in self._plan.unconfirmed,
            swarm.tasks_by_secret.get(version_id),
            self._of_services(swarm.services_by_secret.get(version_id, ())),
            [swarm.service_by_id.get(service_id) for service_id in version.quarantined_for],
            self._standing_in(version) if swarm.standing_in_files else [],
            in_use,
            self._secrets_by_identity.get(version.identity) if is_used_elsewhere else None,
        )

    def _standing_in(self, version: SecretVersion) -> list[str]:
        files = version.files.values()
        return [file.id for file in files if file.id in self._swarm.standing_in_files]

    @cached_property
    def _identities_in_use(self) -> Mapping[Source, frozenset[Identity]]:
        by_source = grouped((each.source, each) for each in self._swarm.identities_in_use)
        return {source: frozenset(identities) for source, identities in by_source.items()}

    @cached_property
    def _secrets_by_identity(self) -> Mapping[Identity, tuple[str, ...]]:
        used = self._swarm.used_ids
        return grouped((v.identity, v.secret) for v in self._swarm.mirrors if v.id in used)

    def _of_services(self, services: Iterable[Service]) -> list[object]:
        return [self._of_service_by_name[service.name] for service in services]

    @cached_property
    def _of_service_by_name(self) -> Mapping[str, object]:
        swarm = self._swarm
        on_an_alias = {user.id for users in swarm.services_by_alias.values() for user in users}
        return {
            service.name: (
                service,
                service.id in on_an_alias,
                self._plan.rollouts.get(service.name),
                [self._of_task(task) for task in swarm.tasks_by_service.get(service.id, ())],
            )
            for service in swarm.services
        }

    def _of_task(self, task: Task) -> object:
        swarm = self._swarm
        if task.seen > swarm.as_of - LATELY and outcome_of(task) in FAILURES:
            # The blame depends on the time, and on the task's other secrets. This equals nothing.
            return object()
        is_young = task.created > swarm.as_of - RECOVERED  # it may be part of a crash loop
        has_its_secrets = not task.unfinished or task.secret_ids <= swarm.secret_by_id.keys()
        return task, swarm.as_of if is_young else None, has_its_secrets


def _count_deletions(vault: VaultView) -> int:
    """Count the deleted versions. With ``delete_version_after``, time alone adds to them."""
    return sum(
        version.deletion_time <= vault.as_of
        for document in vault.paths.values()
        if isinstance(document, KvDocument)
        for version in document.versions.values()
        if version.deletion_time is not None
    )
