"""Holds each result that the bridge reuses against the one that it would compute from scratch."""

from collections import Counter
from collections.abc import Callable, Iterable
from dataclasses import fields, replace
from typing import Any

from bridge.decide.cycle import decide
from bridge.decide.inputs.resolve import ResolvedConfiguration
from bridge.decide.next_cycle.cadence import MAX_FULL_DECISION_INTERVAL
from bridge.decide.next_cycle.remember import next_memory
from bridge.decide.reuse.inputs import keys_of_changed_inputs, must_decide_all_secrets
from bridge.decide.reuse.planner import IncrementalPlanner
from bridge.decide.reuse.results import SecretResult
from bridge.decide.services.progress import candidate_version_ids
from bridge.model.configuration.desired import Rollout
from bridge.model.cycle.memory import Memory, Outcome
from bridge.model.cycle.plan import Plan, only_mirrors_kv_versions, without_postponable_actions
from bridge.model.cycle.world import World
from bridge.model.swarm.by_version import with_version_ids
from bridge.model.swarm.links import LinkedObjects
from bridge.model.swarm.service_kinds import with_service_kinds
from bridge.model.swarm.view import SwarmView, group_by_key
from bridge.observe.swarm.cache import FULL_READ_INTERVAL, ViewWithVersionsAndKinds

Fail = Callable[[Exception], None]

REUSED: Counter[str] = Counter()
"""How many plans had the results of ``all``, ``some`` or ``none`` of their secrets reused, and how
many decisions about some services of a secret were kept (``shared``) or not (``disturbed``)."""


class CheckedPlanner(IncrementalPlanner):
    """A planner that reports each plan and memory which differs from the full one."""

    def __init__(self, fail: Fail) -> None:
        super().__init__()
        self._fail = fail
        self._took_a_shortcut = self._left_services_out = False

    def decide(
        self,
        resolved: ResolvedConfiguration,
        world: World,
        memory: Memory,
        now: float,
        *,
        postpones: bool = False,
    ) -> Plan:
        self._left_services_out = False
        plan = super().decide(resolved, world, memory, now, postpones=postpones)
        is_part = self.decided_count < len(resolved.desired.secrets) or self._left_services_out
        self._took_a_shortcut = is_part
        REUSED["none" if not is_part else "some" if self.decided_count else "all"] += 1
        if is_part:
            self._compare_plans(plan, decide(resolved, world, memory, now), world, postpones)
        return plan

    def next_memory(
        self,
        resolved: ResolvedConfiguration,
        memory: Memory,
        world: World,
        outcomes: Iterable[Outcome],
        now: float,
    ) -> Memory:
        outcomes = tuple(outcomes)
        result = super().next_memory(resolved, memory, world, outcomes, now)
        if self._took_a_shortcut:
            full = next_memory(resolved, memory, world, outcomes, now)
            ours, theirs = (_comparable_memory(m, world, now) for m in (result, full))
            _compare("memory", ours, theirs, self._fail)
        if self.decided_count and not self._plan.chains:
            self._holds_until_its_deadline(resolved, world, result, now)
        return result

    def _extend_results_to_all_services(
        self, results: dict[str, SecretResult], group: LinkedObjects
    ) -> list[str]:
        disturbed = super()._extend_results_to_all_services(results, group)
        if group.shared_secrets:
            REUSED["disturbed" if disturbed else "shared"] += 1
            self._left_services_out = True
        return disturbed

    def _holds_until_its_deadline(
        self, resolved: ResolvedConfiguration, world: World, memory: Memory, now: float
    ) -> None:
        """Check the plan that would be reused at the last moment, if nothing changed until then."""
        results = (*self._results.values(), *self._service_deadlines.values())
        deadline = min((result.valid_until for result in results), default=now)
        later = min(deadline - 0.001, now + MAX_FULL_DECISION_INTERVAL + FULL_READ_INTERVAL)
        if self._inputs is None or later <= now:
            return
        inputs = replace(self._inputs, memory=memory, now=later)
        if must_decide_all_secrets(self._inputs, inputs) or any(
            keys_of_changed_inputs(self._inputs, inputs)
        ):
            return
        if not any(self._keys_due_for_new_decision(self._inputs, inputs, postpones=False)):
            REUSED["later"] += 1
            self._compare_plans(self._plan, decide(resolved, world, memory, later), world, False)

    def _compare_plans(self, plan: Plan, full: Plan, world: World, postpones: bool) -> None:
        ours, theirs = (_comparable_plan(p, world, postpones=postpones) for p in (plan, full))
        _compare("plan", ours, theirs, self._fail)


class CheckedView(ViewWithVersionsAndKinds):
    """Reports each view which differs from the one that is derived from the whole read."""

    def __init__(self, fail: Fail) -> None:
        super().__init__()
        self._fail = fail

    def update(self, read: SwarmView, rollout: Rollout) -> tuple[set[str], SwarmView]:
        is_new = read is not self._read
        result = super().update(read, rollout)
        if is_new:
            full = with_service_kinds(with_version_ids(read), rollout)
            _compare("view", _comparable_view(self.view), _comparable_view(full), self._fail)
        return result


def _compare(what: str, ours: dict[str, Any], theirs: dict[str, Any], fail: Fail) -> None:
    for name, value in ours.items():
        if value != theirs[name]:
            message = f"the shortened {what} has other {name}:\n{value}\ninstead of\n{theirs[name]}"
            fail(AssertionError(message))


def _fields_of(value: Any) -> dict[str, Any]:
    return {field.name: getattr(value, field.name) for field in fields(value)}


def _comparable_plan(plan: Plan, world: World, *, postpones: bool) -> dict[str, Any]:
    """Return a plan's fields. The order of reports is free between secrets, that of chains not."""
    values = _fields_of(without_postponable_actions(plan) if postpones else plan)
    # as they are carried out
    values["chains"] = sorted(values["chains"], key=only_mirrors_kv_versions)
    values["finished"] = plan.finished
    values["conditions"] = group_by_key(
        (condition.name, condition) for condition in plan.conditions
    )
    values["holds"] = group_by_key((hold.secret, hold) for hold in plan.holds)
    values["notices"] = group_by_key((notice.secret, notice) for notice in plan.notices)
    # Without a version on trial nothing bakes, and the time is counted anew in each cycle.
    values["rollouts"] = {
        name: status
        if candidate_version_ids(world.swarm.service_by_name[name], world.swarm, "default")
        else replace(status, baked_at=status.baked_at is not None)
        for name, status in plan.rollouts.items()
    }
    return values


def _comparable_memory(memory: Memory, world: World, now: float) -> dict[str, Any]:
    """Return a memory's fields, without the time of the latest look where no task can run."""
    at_rest = {service.id for service in world.swarm.services if not service.desired_tasks}
    running = {(s.id, i) for s in world.swarm.services if s.desired_tasks for i in s.secret_ids}
    values = _fields_of(memory)
    del values["values"]  # the loop fills them in
    values["watches"] = {
        service_id: replace(watch, read_at=now, idle=0.0) if service_id in at_rest else watch
        for service_id, watch in memory.watches.items()
    }
    values["trials"] = {
        key: trial if key in running else replace(trial, read_at=now)
        for key, trial in memory.trials.items()
    }
    return values


def _comparable_view(view: SwarmView) -> dict[str, Any]:
    """Return a view's fields. ``needed_files`` matters only for versions with several files."""
    values = _fields_of(view)
    values["versions"] = view.versions
    files = {file.id for v in view.versions if v.file for file in v.files.values()}
    values["needed_files"] = view.needed_files & files.union(
        stray.id for stray in view.files_without_a_version
    )
    return values
