"""Makes a cycle's plan by deciding only what has changed, and reusing cached results for the rest.

Say that `api` uses `db` and `tls`, and `web` uses `key`. After a write to `db`, the *group* of
`db`, `api` and `tls` is decided again: all that is linked to the change by use. The search stops at
a secret that is synced and idle, which is then *shared* with services outside the group.

The plan equals the plan that ``decide`` would make for the whole world, with two differences. Its
holds and notices may be in another order. And versions are mirrored last, which ``apply`` does
anyway. The package's docstring lists what counts as a change.
"""

import heapq
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import filterfalse
from math import inf

from bridge.decide.context import Context
from bridge.decide.cycle import PlanWithSteps, decide_with_steps
from bridge.decide.decision import actions_in
from bridge.decide.inputs.resolve import ResolvedConfiguration
from bridge.decide.next_cycle.remember import next_memory
from bridge.decide.reuse.inputs import keys_of_changed_inputs, must_decide_all_secrets
from bridge.decide.reuse.results import (
    SecretResult,
    ServiceDeadlines,
    depends_on_whole_swarm,
    extend_result_to_all_services,
    results_by_secret,
    service_deadlines,
    service_rollouts,
)
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.cycle.actions import Chain, RollService, WakeUpdater, affected_names
from bridge.model.cycle.conditions import Condition, Hold
from bridge.model.cycle.memory import Memory, Outcome
from bridge.model.cycle.plan import Plan, only_mirrors_kv_versions
from bridge.model.cycle.rollout import RolloutStatus
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from bridge.model.swarm.links import Key, LinkedObjects, LinkIndex, secret_key, service_key

_SAMPLE_FACTOR = 3
"""If half of a group's secrets are missing in Vault, a sample this many times as large is added.

If half of all secrets are missing, Vault seems restored or empty, and nothing is revoked. A small
group would reach that share by chance."""

_QueuePosition = tuple[tuple[int, ...], float, str]
"""A waiting service's rank, its position in the configuration, and its name."""


class IncrementalPlanner:
    """Makes each cycle's plan and memory by deciding only the secrets that a change can affect.

    It caches the results for all other secrets between cycles. It does no I/O, and losing the cache
    only costs time.

    Attributes:
        decided_count: How many secrets were decided afresh for the latest plan, rather than taken
            from the cache.
    """

    def __init__(self) -> None:
        self.decided_count = 0
        self._links = LinkIndex()
        self._inputs: Context | None = None  # those of the cached results; None without any
        self._is_reusable = False
        self._plan = Plan(chains=(), holds=(), conditions=())
        self._results: dict[str, SecretResult] = {}
        self._service_deadlines: dict[str, ServiceDeadlines] = {}
        self._rollouts: dict[str, RolloutStatus] = {}
        self._queue: dict[str, _QueuePosition] = {}
        self._positions: dict[str, int] = {}  # of each service in the configuration
        self._keys_to_decide_again: set[Key] = set()
        # What the latest plan has decided afresh, for `next_memory`; None stands for everything.
        self._keys_to_remember: set[Key] | None = None

    @property
    def queued_service_count(self) -> int:
        """The number of services whose update waits only for the updates of other services."""
        return len(self._queue)

    def clear_cache(self) -> None:
        """Make the next call of ``decide`` decide all secrets, without cached results."""
        self._inputs = None

    def decide(
        self,
        resolved: ResolvedConfiguration,
        world: World,
        memory: Memory,
        now: float,
        *,
        postpones: bool = False,
    ) -> Plan:
        """Return the plan of a cycle, reusing cached results for the secrets that have not changed.

        Args:
            postpones: Whether the caller will leave non-urgent writes, such as removals, to a later
                cycle. If so, those writes are copied from the cache instead of being decided again.
        """
        inputs = Context(resolved.desired, world, memory, now, resolved.holds)
        before, self._inputs = self._inputs, None  # after an error, nothing is reused
        # Update the index of which services use which secrets. It returns the keys that changed.
        keys = self._links.index_configuration(inputs.desired.secrets)
        if keys:
            listed = (m.service for secret in inputs.desired.secrets for m in secret.services)
            self._positions = {name: index for index, name in enumerate(dict.fromkeys(listed))}
            keys.update(map(service_key, self._queue))  # the order of the queue may have changed
        keys = keys | self._links.index_swarm(inputs.swarm)
        if before is None or must_decide_all_secrets(before, inputs):
            self._decide_all_secrets(resolved, inputs)
        else:
            keys.update(
                keys_of_changed_inputs(before, inputs),
                self._keys_due_for_new_decision(before, inputs, postpones),
            )
            self._decide_group_and_update_cache(keys, resolved, inputs)
        if self._is_reusable:
            self._inputs = inputs
        return self._plan

    def next_memory(
        self,
        resolved: ResolvedConfiguration,
        memory: Memory,
        world: World,
        outcomes: Iterable[Outcome],
        now: float,
    ) -> Memory:
        """Return the memory for the next cycle, recomputed only for the groups that were decided.

        The caller passes the same inputs as to the latest call of ``decide``.
        """
        keys, self._keys_to_remember = self._keys_to_remember, set()
        if keys is None:
            return next_memory(resolved, memory, world, outcomes, now)
        outcomes = tuple(outcomes)
        if not (keys or outcomes):
            return memory
        group = self._group_of(keys)
        part, part_world = _inputs_of_group(resolved, world, group)
        return _merge_group_into_memory(
            next_memory(part, memory, part_world, outcomes, now), memory, group
        )

    def object_ids_that_actions_depend_on(self, chains: Iterable[Chain]) -> set[str]:
        """Return the ids of the services and Docker secrets on which these actions depend."""
        keys: list[Key] = []
        for chain in chains:
            for action in chain:
                keys += map(secret_key, affected_names(action)[0])
            keys += _ids_of_services_to_update([chain])
        return self._group_of(keys).ids

    # --- what to decide ---------------------------------------------------------------------------

    def _keys_due_for_new_decision(
        self, before: Context, inputs: Context, postpones: bool
    ) -> Iterator[Key]:
        """Yield the id or name of each secret or service that must be decided even if unchanged.

        For example, their cached result has expired, or they have a backoff or a pending request.
        """
        swarm, now = inputs.swarm, inputs.now
        yield from self._keys_to_decide_again
        for name, result in self._results.items():
            if result.valid_until <= now or (result.postponed and not postpones):
                yield secret_key(name)
        for name, times in self._service_deadlines.items():
            if times.valid_until <= now:
                yield service_key(name)
        yield from map(secret_key, (*swarm.operator_requests, *swarm.fields, *swarm.refusals))
        yield from (secret_key(hold.secret) for hold in inputs.unmet)
        for backoff in inputs.memory.backoffs.values():
            yield from map(secret_key, backoff.secrets)
            yield service_key(backoff.service)
        if swarm is not before.swarm and swarm.service_names != before.swarm.service_names:
            # The hold of a missing service suggests the most similar name.
            missing = (h for h in self._plan.holds if h.reason == Reason.SERVICE_MISSING)
            yield from (secret_key(hold.secret) for hold in missing)

    def _group_of(self, keys: Iterable[Key]) -> LinkedObjects:
        return self._links.group_of(keys, self._is_secret_synced_and_idle)

    def _is_secret_synced_and_idle(self, secret: str) -> bool:
        return secret in self._results and self._results[secret].is_synced_and_idle

    def _with_running_service_per_shared_secret(
        self, group: LinkedObjects, inputs: Context
    ) -> LinkedObjects:
        """Return the group, plus a running service of each shared secret if one of its own is down.

        A shared secret is decided with only the services in the group. If none of those has a
        running task, the result would differ from the cached one, and all would have to be decided.
        """
        own = group.services
        existing = filter(None, map(inputs.swarm.service_by_name.get, own))
        if not group.shared or all(inputs.health_of(each).running for each in existing):
            return group
        running = set()
        for secret in group.shared_secrets:
            condition = self._results[secret].condition
            for service in condition.services if condition else ():
                running_tasks, _desired = service.tasks or (0, 0)
                if running_tasks and service.name not in own:
                    running.add(service.name)
                    break
        return group | self._group_of(map(service_key, running)) if running else group

    def _with_next_queued_services(self, group: LinkedObjects, inputs: Context) -> LinkedObjects:
        """Return the group, plus the first services in the queue for ``max_in_flight``.

        ``max_in_flight + 1`` services are added. At least one of them must go on waiting, and so
        must all services behind it in the queue. Those therefore need no new decision.
        """
        included = set(group.services)
        queue = [position for name, position in self._queue.items() if name not in included]
        heapq.heapify(queue)
        first: list[Key] = []
        while queue and len(first) <= inputs.rollout.max_in_flight:
            *_, name = heapq.heappop(queue)
            if name in included:
                continue
            first.append(service_key(name))
            # The rest of its group may wait for it, and leave their places to later services.
            included.update(self._group_of([service_key(name)]).services)
        return group | self._group_of(first) if first else group

    # --- deciding ---------------------------------------------------------------------------------

    def _decide_all_secrets(self, resolved: ResolvedConfiguration, inputs: Context) -> None:
        self._results.clear()
        self._service_deadlines.clear()
        self._rollouts.clear()
        self._queue.clear()
        self._keys_to_remember = None
        decided = decide_with_steps(resolved, inputs.world, inputs.memory, inputs.now)
        self._plan, self.decided_count = decided.plan, len(resolved.desired.secrets)
        self._is_reusable = not depends_on_whole_swarm(decided)
        if self._is_reusable:
            self._cache_results(decided, results_by_secret(decided))

    def _decide_group_and_update_cache(
        self, keys: set[Key], resolved: ResolvedConfiguration, inputs: Context
    ) -> None:
        if not keys:
            self.decided_count = 0
            return
        group = self._with_running_service_per_shared_secret(
            self._with_next_queued_services(self._group_of(keys), inputs), inputs
        )
        decided = _decide_group_in_isolation(resolved, inputs, group)
        if decided.credentials.frozen:
            # Half of these secrets are missing in Vault. If fewer than half of a larger group are,
            # that is true of all secrets too.
            sample = resolved.desired.secrets[: _SAMPLE_FACTOR * len(decided.versions.targets)]
            group = self._group_of((*group.keys, *(secret_key(s.name) for s in sample)))
            decided = _decide_group_in_isolation(resolved, inputs, group)
        if depends_on_whole_swarm(decided):
            self._decide_all_secrets(resolved, inputs)
            return

        results = results_by_secret(decided)
        if disturbed := self._extend_results_to_all_services(results, group):
            self._decide_group_and_update_cache(
                keys.union(map(secret_key, disturbed)), resolved, inputs
            )
            return

        for name in group.secrets:
            self._results.pop(name, None)
        for name in group.services:
            self._service_deadlines.pop(name, None)
            self._rollouts.pop(name, None)
            self._queue.pop(name, None)
        reused = list(self._results.values())
        self._cache_results(decided, results)
        if self._keys_to_remember is not None:
            self._keys_to_remember |= group.keys
        self.decided_count = len(decided.versions.targets)
        self._plan = self._merge_with_cached_results(decided.plan, reused, inputs)

    def _extend_results_to_all_services(
        self, results: dict[str, SecretResult], group: LinkedObjects
    ) -> list[str]:
        """Complete ``results`` for the group's secrets that services outside the group use too.

        Such a secret was decided with only the group's services. If its new result agrees with the
        cached one, the conditions of the services outside the group are taken from the cache.

        Returns:
            The names of the secrets whose results disagree. The caller must decide them again,
            with all their services.
        """
        disturbed = []
        for name in group.shared_secrets:
            if result := extend_result_to_all_services(
                results[name], self._results[name], group.services
            ):
                results[name] = result
            else:
                disturbed.append(name)
        return disturbed

    def _cache_results(self, decided: PlanWithSteps, results: dict[str, SecretResult]) -> None:
        self._results.update(results)
        self._service_deadlines.update(service_deadlines(decided))
        self._rollouts.update(decided.plan.rollouts)
        for rollout in service_rollouts(decided):
            if rollout.queue_position is not None:
                name = rollout.service.name
                self._queue[name] = (rollout.queue_position, self._positions.get(name, inf), name)
        # An update that names no secret must be decided again, too.
        self._keys_to_decide_again = set(_ids_of_services_to_update(decided.plan.chains))

    def _merge_with_cached_results(
        self, plan: Plan, reused: Sequence[SecretResult], inputs: Context
    ) -> Plan:
        """Return the plan of a group, completed with the cached results of all other secrets."""
        # Each reused result adds its postponed actions, and says when it next needs a cycle.
        chains = list(filterfalse(only_mirrors_kv_versions, plan.chains))
        moving = plan.moving
        wake_at = min([plan.wake_at or inf, *(t.wake_at for t in self._service_deadlines.values())])
        for result in reused:
            chains += result.postponed
            moving = moving or result.is_rolling
            wake_at = min(wake_at, result.wake_at)

        # All secrets report, and mirror their new versions, in the order of the configuration.
        results = dict(self._results)
        configured = [results.pop(secret.name) for secret in inputs.desired.secrets]
        holds: list[Hold] = []
        notices: list[Hold] = []
        conditions: list[Condition] = []
        for result in (*configured, *results.values()):
            chains += result.creations
            holds += result.holds
            notices += result.notices
            if result.condition:
                conditions.append(result.condition)
        return replace(
            plan,
            chains=tuple(chains),
            holds=tuple(holds),
            conditions=tuple(conditions),
            notices=tuple(notices),
            rollouts=dict(self._rollouts),
            wake_at=None if wake_at == inf else wake_at,
            rolling=plan.rolling or moving,
            moving=moving,
        )


def _decide_group_in_isolation(
    resolved: ResolvedConfiguration, inputs: Context, group: LinkedObjects
) -> PlanWithSteps:
    part, world = _inputs_of_group(resolved, inputs.world, group)
    return decide_with_steps(part, world, inputs.memory, inputs.now)


def _inputs_of_group(
    resolved: ResolvedConfiguration, world: World, group: LinkedObjects
) -> tuple[ResolvedConfiguration, World]:
    names = group.secrets
    secrets = [secret for secret in resolved.desired.secrets if secret.name in names]
    if shared := group.shared_secrets:
        services = group.services
        secrets = [
            _secret_limited_to_services(s, services) if s.name in shared else s for s in secrets
        ]
    part = replace(resolved, desired=replace(resolved.desired, secrets=tuple(secrets)))
    return part, replace(world, swarm=group.view_of(world.swarm))


def _secret_limited_to_services(secret: DesiredSecret, services: Collection[str]) -> DesiredSecret:
    """Return a copy of the secret that lists only the services named in ``services``."""
    return replace(secret, services=tuple([m for m in secret.services if m.service in services]))


def _ids_of_services_to_update(chains: Iterable[Chain]) -> Iterator[str]:
    return (a.service_id for a in actions_in(chains) if isinstance(a, RollService | WakeUpdater))


def _merge_group_into_memory(part: Memory, before: Memory, group: LinkedObjects) -> Memory:
    """Return the whole memory after a cycle that has decided only one group.

    The entries for the group's secrets and services come from ``part``, and all others from
    ``before``, the previous cycle's memory.
    """
    ids = group.ids

    def pairs_of_group[K](keys: Iterable[tuple[str, K]]) -> list[tuple[str, K]]:
        return [key for key in keys if key[0] in ids]

    return replace(
        part,
        first_observed=_with_entries_replaced(
            before.first_observed, group.secrets, part.first_observed
        ),
        watches=_with_entries_replaced(before.watches, ids, part.watches),
        lives=_with_entries_replaced(before.lives, ids, part.lives),
        dates=_with_entries_replaced(before.dates, pairs_of_group(before.dates), part.dates),
        met=_with_entries_replaced(before.met, pairs_of_group(before.met), part.met),
        trials=_with_entries_replaced(before.trials, pairs_of_group(before.trials), part.trials),
        start_delays=_with_entries_replaced(
            before.start_delays, pairs_of_group(before.start_delays), part.start_delays
        ),
    )


def _with_entries_replaced[K, V](
    entries: Mapping[K, V], former: Iterable[K], part: Mapping[K, V]
) -> dict[K, V]:
    """Return a copy of ``entries`` without the keys in ``former``, plus the entries of ``part``."""
    result = dict(entries)
    for key in former:
        if key not in part:
            result.pop(key, None)
    result.update(part)
    return result
