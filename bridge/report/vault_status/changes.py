"""Finds the secrets whose status document a cycle may have changed, so only those are rebuilt.

It follows the same links between secrets and services as the decision of a cycle does.
"""

from collections.abc import Iterator

from bridge.decide.context import Context
from bridge.decide.reuse.inputs import keys_of_changed_inputs, must_decide_all_secrets
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.world import World
from bridge.model.swarm.links import (
    Key,
    LinkedObjects,
    LinkIndex,
    changed_keys,
    secret_key,
    service_key,
)
from bridge.model.swarm.service import RECENT_FAILURE_SECONDS
from bridge.model.swarm.task_history import (
    EXIT_OUTCOMES,
    FAILURE_OUTCOMES,
    RECOVERY_PERIOD,
    outcome_of,
)
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.source import Source

_NO_MEMORY = Memory()


class ChangeTracker:
    """Finds the secrets whose status document may have changed since the previous call.

    It compares the two cycles directly, so the caller need not pass every cycle in between.
    """

    def __init__(self) -> None:
        self._links = LinkIndex()
        self._latest: tuple[Context, Plan] | None = None
        self._deletion_times: dict[Source, list[float]] = {}

    def changed_objects(
        self, resolved: Desired, world: World, plan: Plan, also: set[Key]
    ) -> LinkedObjects | None:
        """Return the secrets and services that are affected by changes since the previous call.

        None means that all of them are affected.

        A secret's status depends only on its own services. Say that many services share `tls`, and
        one of them changes. That affects `tls`, but not the other secrets of the remaining
        services.

        Args:
            also: The keys of further secrets to include, which the caller knows to have changed.
        """
        # The status uses neither the memory nor the clock: only the views' own times.
        after = Context(resolved, world, _NO_MEMORY, 0.0)
        latest, self._latest = self._latest, (after, plan)
        keys = self._links.index_configuration(resolved.secrets)
        keys |= self._links.index_swarm(world.swarm)
        self._note_deletion_times(latest[0].vault if latest else None, world.vault)
        if latest is None or must_decide_all_secrets(latest[0], after):
            return None
        before, former_plan = latest
        keys.update(
            keys_of_changed_inputs(before, after),
            map(service_key, changed_keys(former_plan.rollouts, plan.rollouts)),
            former_plan.unconfirmed ^ plan.unconfirmed,
        )
        # `delete_version_after` hides a version at its time, without any change to the metadata.
        for source, times in self._deletion_times.items():
            if any((at <= before.vault.as_of) != (at <= world.vault.as_of) for at in times):
                keys.add(source)
        if world.swarm.as_of != before.swarm.as_of:
            keys.update(
                _keys_whose_status_depends_on_time(
                    world, plan, min(before.swarm.as_of, world.swarm.as_of)
                )
            )
        touched = self._links.group_of(keys, at_rest=lambda _: True)
        if former_plan.conditions != plan.conditions:
            by_name = ({c.name: c for c in each.conditions} for each in (former_plan, plan))
            also = also.union(map(secret_key, changed_keys(*by_name)))
        # A shared secret stays shared, or its dependencies would be the whole swarm.
        return touched | LinkedObjects(frozenset(also - touched.shared))

    def dependencies_of(self, touched: LinkedObjects) -> LinkedObjects:
        """Return the secrets and services needed to rebuild the status of those in ``touched``."""
        return self._links.group_of(touched.keys | touched.shared)

    def _note_deletion_times(self, before: VaultView | None, after: VaultView) -> None:
        former = before.paths if before else {}
        if former == after.paths:
            return
        for source in changed_keys(former, after.paths):
            document = after.result_for(source)
            versions = document.versions.values() if isinstance(document, KvDocument) else ()
            times = [v.deletion_time for v in versions if v.deletion_time is not None]
            self._deletion_times.pop(source, None)
            if times:
                self._deletion_times[source] = times


def _keys_whose_status_depends_on_time(world: World, plan: Plan, since: float) -> Iterator[Key]:
    """Yield the keys of the services and secrets whose status may change as time passes.

    These are the services with a task that started, failed or exited recently, and the secrets with
    a credential that no longer works.
    """
    for task in world.swarm.tasks:
        may_have_failed = (
            task.state_at > since - RECENT_FAILURE_SECONDS
            and outcome_of(task) in FAILURE_OUTCOMES | EXIT_OUTCOMES
        )
        if may_have_failed or task.created > since - RECOVERY_PERIOD:
            yield task.service_id
    yield from (
        secret_key(condition.name) for condition in plan.conditions if condition.has_lost_credential
    )
