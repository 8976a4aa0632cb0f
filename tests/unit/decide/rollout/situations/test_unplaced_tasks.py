"""A task that Swarm does not place says nothing about a value, and an old error nothing at all."""

from dataclasses import replace

import pytest

from bridge.guard import shown
from bridge.model.cycle.actions import RollService
from bridge.model.reasons import Reason, State
from bridge.model.stored.marks import BlockedRollout, quarantine_label_name
from bridge.model.swarm.placement import Node
from bridge.model.swarm.service import ServiceMode, UpdateState
from bridge.model.versions import labels
from tests.support.builders import (
    NOW,
    actions_of,
    after,
    desired_of,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    service_of,
    task_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.check.nodes import node
from tests.unit.decide.rollout.placement_scenes import (
    ACTIVE,
    BAKED,
    NODES,
    PAUSED,
    THEN,
    TOO_LARGE,
    UNSATISFIED,
    marks,
    pending,
    record,
    rolled,
    world_with,
)
from tests.unit.decide.rollout.unplaced_scenes import EXPIRING

QUICK = desired_of("api", rollout=serial_rollout(bake=2.0, timeout=5.0))
GLOBAL = service_of("api", "db_v2", kind=ServiceMode.GLOBAL, desired_tasks=2)
LEFT_BEHIND = task_of(GLOBAL, "db_v1", number=9, node=PAUSED.id, on_paused_node=True)
REPLACED = task_of(GLOBAL, "db_v2", node=ACTIVE.id)
CLOSED, SET_ASIDE, BLOCKED = (
    labels.ROLL + GLOBAL.id,
    quarantine_label_name(GLOBAL.id),
    labels.BLOCKED + GLOBAL.id,
)


@pytest.mark.parametrize(
    ("other_task", "mark"),
    [
        (REPLACED, CLOSED),
        (replace(REPLACED, state="starting"), SET_ASIDE),
        (replace(REPLACED, state="failed", desired_state="shutdown", error="exit (3)"), SET_ASIDE),
        (replace(REPLACED, state="pending", error="insufficient resources on 1 node"), BLOCKED),
        (replace(LEFT_BEHIND, id="other", node="paused too"), BLOCKED),
    ],
)
def test_the_nodes_that_are_not_paused_give_the_verdict(other_task, mark):
    world = world_with(record("api", "db_v1"), [GLOBAL], [LEFT_BEHIND, other_task])
    plan, _ = after(QUICK, world, 1, 10, 20)
    assert marks(plan) == {mark}


@pytest.mark.parametrize(
    ("kind", "on_paused_node"),
    [
        (ServiceMode.REPLICATED, [LEFT_BEHIND]),
        (ServiceMode.GLOBAL, [replace(LEFT_BEHIND, desired_state="shutdown")]),
        (
            ServiceMode.GLOBAL,
            [LEFT_BEHIND, replace(LEFT_BEHIND, id="new", secret_ids=GLOBAL.secret_ids)],
        ),
    ],
)
def test_a_rollout_waits_for_a_task_that_swarm_does_replace(kind, on_paused_node):
    api = replace(GLOBAL, kind=kind)
    world = world_with(record("api", "db_v1"), [api], [REPLACED, *on_paused_node])
    assert not marks(after(QUICK, world, 1, 4)[0])


def test_the_task_on_the_paused_node_holds_the_secret_and_keeps_its_value():
    plan = plan_of(QUICK, world_with(BAKED, [GLOBAL], [LEFT_BEHIND, REPLACED]))
    assert marks(plan) == {labels.GOOD}
    (condition,) = plan.conditions
    assert (condition.state, condition.reason) == (State.HELD, Reason.CANNOT_BE_SCHEDULED)


def test_a_paused_node_whose_task_is_up_to_date_holds_nothing():
    tasks = [replace(LEFT_BEHIND, secret_ids=GLOBAL.secret_ids), REPLACED]
    assert not plan_of(QUICK, world_with(BAKED, [GLOBAL], tasks)).holds


def new_names(world):
    plan = plan_of(desired_of(secrets=[leased("api")]), world)
    return [swap.to_name for roll in actions_of(plan, RollService) for swap in roll.swaps]


@pytest.mark.parametrize(("views", "names"), [({}, []), ({"db_v2": EXPIRING}, ["db_v3"])])
def test_only_an_expiring_credential_is_replaced_beside_a_paused_node(views, names):
    secrets = [generation_secret(2), generation_secret(3, good=False)]
    tasks = [replace(LEFT_BEHIND, secret_ids=GLOBAL.secret_ids), REPLACED]
    assert new_names(leased_world(secrets, [GLOBAL], views, tasks=tasks, all_nodes=NODES)) == names


@pytest.mark.parametrize(
    ("runs_on", "expiring", "names"),
    [
        ("db_v2", [], ["db_v1"]),
        ("db_v1", ["db_v1"], ["db_v1"]),
        ("db_v2", ["db_v1"], []),
        ("db_v2", ["db_v1", "db_v2"], ["db_v3"]),
    ],
)
def test_a_block_leaves_no_placed_task_with_an_expiring_credential(runs_on, expiring, names):
    api = service_of("api", "db_v2", desired_tasks=2, update=UpdateState.UPDATING)
    block = BlockedRollout(
        reason=Reason.CANNOT_BE_SCHEDULED,
        why=TOO_LARGE,
        at=THEN,
        tries=1,
        fingerprint="",
        is_rollback=True,
    )
    blocked = record("api", "db_v1") | {BLOCKED: block.write()}
    secrets = [
        generation_secret(1),
        generation_secret(2, good=False, labels=blocked),
        generation_secret(3, good=False),
    ]
    tasks = [task_of(api, runs_on), pending(api, "db_v2", TOO_LARGE)]
    views = dict.fromkeys(expiring, EXPIRING)
    assert new_names(leased_world(secrets, [api], views, tasks=tasks, all_nodes=NODES)) == names


@pytest.mark.parametrize(
    ("constraints", "is_held"),
    [
        (("node.hostname==host1",), False),
        (("node.ip==192.0.2.1",), True),
        (("node.hostname==host1", "node.future==1"), True),
        (("node.cpus>1",), True),
    ],
)
def test_swarms_error_is_overruled_only_if_each_constraint_was_evaluated(constraints, is_held):
    api = service_of("api", "db_v1", constraints=constraints)
    nodes = [Node.read(shown.filter_fields(node(1), shown.NODE))]
    world = world_with({}, [api], [pending(api, "db_v1", UNSATISFIED)], nodes)
    assert rolled(plan_of(QUICK, world)) == ([] if is_held else ["api"])


@pytest.mark.parametrize(
    ("written", "update_started", "created", "task_node", "is_held"),
    [
        (NOW - 9, 0.0, [NOW - 8], "", True),
        (NOW - 7, 0.0, [NOW - 8], "", False),  # deployed again, unchanged
        (NOW - 7, 0.0, [NOW - 8, NOW - 6], "", True),  # scaled up, and refused again
        (NOW - 7, NOW - 9, [NOW - 8], "", True),  # only the state of its update has changed
        (NOW - 7, NOW - 7, [NOW - 8], "", False),
        (NOW - 7, 0.0, [NOW - 8], ACTIVE.id, True),
    ],
)
def test_an_error_holds_only_while_swarm_tries_the_task(
    written, update_started, created, task_node, is_held
):
    api = service_of("api", "db_v1", written=written, update_started=update_started)
    waiting = pending(api, "db_v1", TOO_LARGE)
    tasks = [replace(waiting, id=str(at), created=at, node=task_node) for at in created]
    assert rolled(plan_of(QUICK, world_with({}, [api], tasks))) == ([] if is_held else ["api"])
