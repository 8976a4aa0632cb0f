"""Each kind of change, crossed with each way to have no node."""

from dataclasses import replace

import pytest

from bridge.decide.rollout.binding.damage import SpecDamage
from bridge.decide.rollout.reporting.findings import findings_of
from bridge.decide.rollout.situations.placement import (
    hold_if_no_node_takes_task,
    is_untried_for_lack_of_node,
)
from bridge.model.reasons import Reason, State
from bridge.model.swarm.placement import (
    Unschedulable,
    paused_nodes_skipped_by_update,
    why_unschedulable,
)
from bridge.model.swarm.service import ServiceMode
from tests.support.builders import NOW, desired_of, secret_of, service_of, task_of, wanted
from tests.unit.decide.rollout.damage_scenes import BLOCKED, WEB, rollout_in
from tests.unit.decide.rollout.placement_scenes import (
    ACTIVE,
    BAKED,
    GOOD,
    NODES,
    ON_PAUSED,
    PAUSED,
    THEN,
    TOO_LARGE,
    pending,
    record,
    world_with,
)

API = service_of("api", "db_v1")
RUNNING = task_of(API, "db_v1", node=PAUSED.id)
WAITING = pending(API, "db_v1", TOO_LARGE)
CRASHED = replace(RUNNING, state="failed", desired_state="shutdown", error="exit (3)", state_at=NOW)
SITUATIONS = {
    "has a task to lose": (replace(API, constraints=ON_PAUSED), RUNNING),
    "has no task": (API, WAITING),
    "is global": (replace(API, kind=ServiceMode.GLOBAL), RUNNING),
}
DEAD = frozenset({"id-db_v1"})


@pytest.mark.parametrize(
    ("change", "ended", "newest", "goes_ahead"),
    [
        ({}, (), GOOD, []),
        ({}, DEAD, GOOD, ["is global"]),
        ({"rollback_reason": "it failed"}, (), GOOD, ["has no task", "is global"]),
        ({"damage": SpecDamage.RETIRED_VERSION}, (), GOOD, ["has no task", "is global"]),
        ({"damage": SpecDamage.RETIRED_VERSION}, DEAD, GOOD, ["is global"]),
        ({"damage": SpecDamage.REMOVED_SECRET}, DEAD, GOOD, ["has no task", "is global"]),
        ({"on_alias": True}, (), {}, []),
        ({"on_alias": True}, (), GOOD, ["has no task"]),
        ({"on_alias": True}, (), record("web", done=THEN), ["has no task"]),
    ],
)
def test_a_change_goes_ahead_only_where_it_helps(change, ended, newest, goes_ahead):
    for situation, (service, task) in SITUATIONS.items():
        rollout = rollout_in(world_with(newest, [service, WEB], [task]))
        binding = rollout.bindings["db"]
        binding = replace(
            binding, target=replace(binding.target, retired_ids=frozenset(ended)), **change
        )
        assert (hold_if_no_node_takes_task(rollout, binding) is None) == (
            situation in goes_ahead
        ), situation


@pytest.mark.parametrize(
    ("newest", "state", "is_excused"),
    [
        ({}, "pending", True),
        ({}, "starting", False),
        (BAKED, "pending", False),
        (record("api", "db_v1"), "pending", False),
        (record("api", "db_v1") | BLOCKED, "pending", True),
    ],
)
def test_a_version_waits_for_a_service_that_may_still_give_a_verdict(newest, state, is_excused):
    api = service_of("api", "db_v2", constraints=ON_PAUSED)
    rollout = rollout_in(world_with(newest, [api], [task_of(api, "db_v2", state=state)]))
    assert is_untried_for_lack_of_node(rollout, rollout.bindings["db"].current) == is_excused


@pytest.mark.parametrize(
    ("fields", "newest", "tasks", "is_reported"),
    [
        ({}, GOOD, [WAITING], True),
        ({}, GOOD, [WAITING, CRASHED, CRASHED], False),
        ({}, record("api", "db_v1"), [WAITING], False),
        ({"kind": ServiceMode.JOB}, GOOD, [WAITING], False),
        ({"desired_tasks": 2}, GOOD, [WAITING, RUNNING], False),
        ({}, GOOD, [replace(RUNNING, lost=True)], False),
    ],
)
def test_nodes_are_blamed_only_for_a_server_without_any_task(fields, newest, tasks, is_reported):
    api = service_of("api", "db_v2", constraints=ON_PAUSED, **fields)
    tasks = [replace(task, secret_ids=api.secret_ids) for task in tasks]
    findings = findings_of(rollout_in(world_with(newest, [api], tasks)), "db")
    reported = {(finding.state, finding.reason) for finding in findings}
    assert ((State.DEGRADED, Reason.CANNOT_BE_SCHEDULED) in reported) == is_reported


def test_a_task_that_waits_during_a_rollout_degrades_no_other_secret():
    api = service_of("api", "db_v2", "key_v1")
    waiting = replace(WAITING, secret_ids=api.secret_ids)
    key = secret_of(1, name="key", labels=GOOD)
    world = world_with(record("api", "db_v1"), [api], [waiting], more=[key])
    desired = desired_of(secrets=[wanted("db", "api"), wanted("key", "api")])
    findings = findings_of(rollout_in(world, desired), "key")
    assert State.DEGRADED not in {finding.state for finding in findings}


FULL = Unschedulable(why=TOO_LARGE, unplaced=True)


@pytest.mark.parametrize(
    ("fields", "tasks", "no_node"),
    [
        ({}, [WAITING], FULL),
        ({}, [WAITING, CRASHED, replace(RUNNING, lost=True)], FULL),
        ({"kind": ServiceMode.JOB}, [WAITING], FULL),
        ({}, [WAITING, RUNNING], None),
        ({"is_inconsistent": True}, [WAITING], None),
        ({}, [pending(API, "db_v0", TOO_LARGE)], None),
        (
            {},
            [pending(API, "db_v1", "no suitable node (1 node not available for new tasks)")],
            None,
        ),
        ({"kind": ServiceMode.JOB, "constraints": ON_PAUSED}, [CRASHED], None),
        ({"kind": ServiceMode.GLOBAL}, [replace(RUNNING, node=ACTIVE.id)], None),
        ({"kind": ServiceMode.GLOBAL}, [replace(RUNNING, desired_state="shutdown")], None),
    ],
)
def test_only_the_present_tasks_show_that_there_is_no_node(fields, tasks, no_node):
    assert why_unschedulable(replace(API, **fields), tasks, NODES) == no_node


@pytest.mark.parametrize(
    ("kind", "fields", "is_skipped"),
    [
        (ServiceMode.GLOBAL, {"on_paused_node": True}, True),
        (ServiceMode.GLOBAL, {}, False),
        (ServiceMode.GLOBAL, {"on_paused_node": True, "state": "failed"}, False),
        (ServiceMode.REPLICATED, {"on_paused_node": True}, False),
    ],
)
def test_swarm_skips_only_a_global_services_paused_nodes(kind, fields, is_skipped):
    tasks = [replace(RUNNING, **fields)]
    skipped = paused_nodes_skipped_by_update(
        replace(API, kind=kind), tasks, frozenset({"id-db_v2"})
    )
    assert skipped == ({PAUSED.id} if is_skipped else set())


def test_a_global_service_gets_its_first_version():
    rollout = rollout_in(world_with(GOOD, [service_of("api", kind=ServiceMode.GLOBAL)]))
    assert (len(rollout.ready), rollout.holds) == (1, ())


def test_a_server_needs_a_node_even_before_it_has_a_task():
    assert why_unschedulable(API, [], [PAUSED]).unplaced


def test_the_cause_names_only_nodes_that_fit_and_only_a_few():
    nodes = [replace(ACTIVE, unavailable="drained"), *[PAUSED] * 7]
    why = why_unschedulable(replace(API, constraints=ON_PAUSED), [], nodes).why
    assert (why.count(ACTIVE.name), why.count(PAUSED.name), "2 more" in why) == (0, 5, True)
