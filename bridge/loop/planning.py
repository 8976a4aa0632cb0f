"""Makes a cycle's plan, and reads again what the plan's writes depend on before they are made.

Say that the cached view calls for an update of `api`, but somebody has just deployed `api` and the
event was lost. The bridge reads `api` again, sees the deploy, and decides again before it writes.

``docs/design/cost.md`` says which write needs which read.

An update depends on its own service, on the labels of that service's versions, and on pauses and
approvals. All of these are read afresh, and the update itself is a compare-and-set. It also depends
on ``max_in_flight``, but the services in flight have open rollout records, so every cycle reads
them anyway. If a spec names an unknown Docker secret, or a node has changed, the whole swarm is
read.

One thing can be missed: an unrelated service that has just begun to use one of those versions.
The bridge then acts as if that deploy had come a moment later, which it cannot rule out in any
case. Nothing that the service uses is removed, revoked or called unused, because those actions read
everything.

The bridge does not wait for the events of its own writes. It reads each object that it has written
in the next cycle. If a write finds that somebody else was quicker, the next read is a full one.

A full read of 1,000 services takes a good part of a second, so its first answer is already that old
when it ends. A full read therefore counts as fresh for three times its duration, and for at most
1 s. Events and the bridge's own writes are applied to the view meanwhile. In a small swarm that
time is too short to matter.

While services wait for ``max_in_flight``, each of them will need a full read for its former
version to be marked unused or removed. The bridge then postpones these writes, so that they share a
read. It pauses between two such reads for the duration of one read times the number of waiting
services, and for at most 30 s. Some writes are never postponed: issuing, ``--revoke-first``, an
adoption, and the switch of an alias that holds a bad value.
"""

from collections.abc import Iterable
from dataclasses import dataclass, replace
from math import inf

from bridge.decide.context import Context
from bridge.decide.inputs.resolve import ResolvedConfiguration, resolve_trees_and_labels
from bridge.decide.inputs.written_together import related_paths_to_read
from bridge.decide.next_cycle.cadence import (
    seconds_between_full_swarm_reads,
    seconds_between_uncached_decisions,
)
from bridge.decide.reuse.planner import IncrementalPlanner
from bridge.loop.watch import Observer
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.memory import Memory, Outcome
from bridge.model.cycle.plan import (
    Plan,
    needs_fresh_swarm_read,
    needs_read_of_whole_swarm,
    vault_paths_to_read_again,
    without_postponable_actions,
)
from bridge.model.cycle.world import World
from bridge.model.swarm.view import SwarmView
from bridge.model.versions.source import Source
from bridge.runtime.clock import Clock


@dataclass(frozen=True, kw_only=True, slots=True)
class PlannedCycle:
    """A cycle's plan, with the configuration and the observations from which it was decided.

    Attributes:
        has_full_read: Whether the whole swarm was read just now, and not only what had changed.
        postpones: Whether this cycle leaves non-urgent writes to a later one, if they would need a
            read of the whole swarm.
    """

    resolved: ResolvedConfiguration
    world: World
    plan: Plan
    has_full_read: bool
    postpones: bool

    @property
    def plan_without_postponed_actions(self) -> Plan:
        """The plan without the actions that are postponed to a later cycle."""
        return without_postponable_actions(self.plan) if self.postpones else self.plan


class CyclePlanner:
    """Makes each cycle's plan, and checks it against fresh reads before anything is written."""

    def __init__(self, configured: Desired, observer: Observer, clock: Clock) -> None:
        self._configured = configured
        self._observer = observer
        self._clock = clock
        self._planner = IncrementalPlanner()
        self._reuse_until: float | None = None  # None while there is nothing to reuse
        self._read_for_writes_at = -inf

    def clear_cache(self) -> None:
        """Discard the cached results, so that the next plan is decided from scratch."""
        self._planner.clear_cache()
        self._reuse_until = None

    def decide(self, resolved: ResolvedConfiguration, world: World, memory: Memory) -> PlannedCycle:
        """Return the plan for ``world``, reusing cached results for what has not changed."""
        swarm, now = self._observer.swarm, self._clock.boot()
        if swarm.is_whole and self._reuse_until is not None and now >= self._reuse_until:
            self.clear_cache()  # a result that was reused by mistake does not last
        has_full_read = swarm.is_whole or swarm.has_fresh_full_read
        pause = seconds_between_full_swarm_reads(
            swarm.full_read_took, self._planner.queued_service_count
        )
        postpones = not has_full_read and now < self._read_for_writes_at + pause
        plan = self._planner.decide(resolved, world, memory, self._clock(), postpones=postpones)
        if self._reuse_until is None:
            self._reuse_until = now + seconds_between_uncached_decisions(
                took=self._clock.boot() - now
            )
        return PlannedCycle(
            resolved=resolved,
            world=world,
            plan=plan,
            has_full_read=has_full_read,
            postpones=postpones,
        )

    def decide_after_full_read(self, cycle: PlannedCycle, memory: Memory) -> PlannedCycle:
        """Read the whole swarm, and decide again.

        Raises:
            SwarmUnreachable: The swarm gives no usable answer.
        """
        return self._decide_with_new_swarm_view(self._observer.swarm.read_all(), cycle, memory)

    def reread_inputs_before_writes(self, cycle: PlannedCycle, memory: Memory) -> PlannedCycle:
        """Read again everything that the plan's writes depend on; return the updated cycle.

        If a read shows a change, the cycle is decided again. That repeats until every due write is
        based on a fresh read.

        Raises:
            SwarmUnreachable: The swarm gives no usable answer.
        """
        read_ids: set[str] | None = None
        read_paths: set[Source] = set()
        while True:
            due = cycle.plan_without_postponed_actions
            if needs_read_of_whole_swarm(due) and not cycle.has_full_read:
                cycle = self.decide_after_full_read(cycle, memory)
            elif (ids := self._ids_to_read_again(due, read_ids)) is not None:
                read_ids = ids | (read_ids or set())
                swarm = self._observer.swarm.read_again(ids)
                if swarm is not cycle.world.swarm:
                    cycle = self._decide_with_new_swarm_view(swarm, cycle, memory)
            elif (world := self._reread_vault_paths(cycle, memory, read_paths)) is not cycle.world:
                cycle = self.decide(cycle.resolved, world, memory)
            else:
                break
        if needs_read_of_whole_swarm(due):
            self._read_for_writes_at = self._clock.boot()
        return cycle

    def _reread_vault_paths(
        self, cycle: PlannedCycle, memory: Memory, read_paths: set[Source]
    ) -> World:
        """Read again the Vault paths that the due writes depend on; return the updated world.

        The latest poll may be minutes old. A version may have been destroyed since, and must then
        reach no service (I15). Or another secret of the same service may have been rotated together
        with it.

        ``read_paths`` has the paths that this cycle has already read again, and is extended. Such a
        path is skipped, unless an operator's new command concerns it.
        """
        due, world = cycle.plan_without_postponed_actions, cycle.world
        others = related_paths_to_read(
            due, Context(cycle.resolved.desired, world, memory, self._clock())
        )
        paths = (vault_paths_to_read_again(due, world) | others.paths) - read_paths
        # the reads above may have found a request
        paths |= self._observer.take_sources_with_new_commands(world.swarm)
        if not paths:
            return world
        read_paths |= paths
        return self._observer.read_again(world, paths, delay=others.delay)

    def next_memory(
        self, cycle: PlannedCycle, memory: Memory, outcomes: Iterable[Outcome]
    ) -> Memory:
        """Return the memory for the next cycle."""
        return self._planner.next_memory(
            cycle.resolved, memory, cycle.world, outcomes, self._clock()
        )

    def _ids_to_read_again(self, plan: Plan, read_ids: set[str] | None) -> set[str] | None:
        """Return the ids of the services and Docker secrets to read again before a plan's writes.

        None means that no read is needed. An empty set means that only the state config and the
        nodes are read.

        Args:
            read_ids: The ids that this cycle has read for its writes; None if it made no such read.
        """
        chains = [chain for chain in plan.chains if needs_fresh_swarm_read(chain)]
        if not chains or self._observer.swarm.is_whole:
            return None
        ids = self._planner.object_ids_that_actions_depend_on(chains)
        if read_ids is None:
            return ids  # even without any, the state config is read
        return (ids - read_ids) or None

    def _decide_with_new_swarm_view(
        self, swarm: SwarmView, cycle: PlannedCycle, memory: Memory
    ) -> PlannedCycle:
        world = replace(cycle.world, swarm=swarm)
        return self.decide(resolve_trees_and_labels(self._configured, world), world, memory)
