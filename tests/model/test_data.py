"""No update by the bridge, and no unchanged deploy after one, costs data or a majority."""

import random

import pytest

from bridge.model.reasons import State
from bridge.operate.refusal import RequestRefused
from bridge.operate.requests import Operator
from tests.model.harness.stateful import HARMLESS, MEMBERS, SERVICES, StatefulStack
from tests.support.commands import run_command
from tests.support.fakes import POISON

SEEDS = [*range(4), *(pytest.param(seed, marks=pytest.mark.acceptance) for seed in range(4, 40))]


def rotate(stack, password):
    stack.write(password)
    stack.seconds_pass(200, rest=8)


def end_with_cures(stack, password):
    for _ in range(3):
        stack.follow_cures()
        stack.seconds_pass(200, rest=8)
    assert not stack.services_without(password)
    assert {condition.state for condition in stack.plan.conditions} == {State.SYNCED}
    assert stack.deploy()
    stack.seconds_pass(20)


@pytest.mark.parametrize("by_alias", [True, False])
@pytest.mark.parametrize("name", SERVICES)
def test_a_service_is_rotated_or_held_with_its_cure(name, by_alias):
    stack = StatefulStack(name, by_alias=by_alias, takes=dict.fromkeys(MEMBERS, ()))
    rotate(stack, "p2")
    assert stack.deploy()
    stack.seconds_pass(20)
    assert stack.services_without("p2") == (set() if name in HARMLESS else {name})
    end_with_cures(stack, "p2")


def test_an_approval_for_one_service_leaves_no_data_of_another_behind():
    stack = StatefulStack("api", "store", takes=dict.fromkeys(MEMBERS, ()))
    stack.judge.tolerant.add("api")
    rotate(stack, "p2")
    approve = Operator(stack.swarm, stack.desired, clock=stack.clock).approve
    said = [approve(name, "") for name in ("user", "password")]
    stack.seconds_pass(30)
    assert stack.services_without("p2") == {"store"}
    assert "ends the hold of api," in said[0]
    assert "No approval restarts store" in said[0]
    with pytest.raises(RequestRefused, match="no approval restarts store"):
        approve("password", "")


def test_render_gives_no_service_half_of_a_write_that_is_held_for_another():
    takes = dict.fromkeys(MEMBERS, ()) | {"store": ("password",)}
    stack = StatefulStack("web", "store", by_alias=False, takes=takes)
    stack.write("p2")
    while stack.services_without("p2") != {"store"}:
        stack.seconds_pass(1)
    assert stack.deploy()
    stack.seconds_pass(90)
    assert not stack.deploy()  # the former user is retired by now, so no pair of names is right
    end_with_cures(stack, "p2")


@pytest.mark.parametrize("by_alias", [True, False])
def test_the_deploy_after_a_rotation_restarts_no_member(by_alias):
    stack = StatefulStack(by_alias=by_alias)
    stack.write("p2")
    assert stack.sync()
    assert stack.deploy()
    tasks = stack.judge.running()
    stack.seconds_pass(20)
    assert (stack.judge.running(), stack.services_without("p2")) == (tasks, set())


@pytest.mark.parametrize("by_alias", [True, False])
def test_no_deploy_takes_the_majority_while_another_service_is_held(by_alias):
    stack = StatefulStack("store", by_alias=by_alias)
    rotate(stack, "p2")
    stack.deploy()
    stack.seconds_pass(20)
    end_with_cures(stack, "p2")


@pytest.mark.parametrize("takes", [{}, {"m3": ()}])
def test_no_member_is_stopped_while_the_node_of_another_is_drained(takes):
    stack = StatefulStack(takes=takes)
    stack.drain(3)
    rotate(stack, "p2")
    assert {"m1", "m2"} <= stack.holds().keys()
    end_with_cures(stack, "p2")


def test_a_service_that_a_drain_kept_in_place_is_not_moved_by_the_next_deploy():
    stack = StatefulStack("store", takes=dict.fromkeys(MEMBERS, ()))
    (free,) = {"n4", "n5"} - {task["NodeID"] for task in stack.judge.running()}
    stack.swarm.drain(free)
    rotate(stack, "p2")
    stack.swarm.node_up(free)
    assert stack.deploy()
    stack.seconds_pass(20)
    assert not stack.services_without("p2")


def test_a_service_is_held_if_a_node_comes_back_before_its_return_to_the_alias():
    stack = StatefulStack("store", takes=dict.fromkeys(MEMBERS, ()))
    (free,) = {"n4", "n5"} - {task["NodeID"] for task in stack.judge.running()}
    stack.swarm.drain(free)
    stack.write("p2")
    while stack.services_without("p2"):
        stack.seconds_pass(1)
    stack.seconds_pass(2)
    stack.swarm.node_up(free)
    stack.seconds_pass(60, rest=8)
    assert not stack.deploy()
    assert stack.holds().keys() == {"store"}
    end_with_cures(stack, "p2")


def test_a_rollback_stops_no_member_while_the_node_of_another_is_drained():
    stack = StatefulStack(takes=dict.fromkeys(MEMBERS, ("password",)))
    rotate(stack, "p2")
    stack.drain(3)
    stack.seconds_pass(10)
    run_command(stack, "rollback password")
    stack.seconds_pass(60, rest=8)
    assert {"m1", "m2"} <= stack.holds().keys()
    stack.follow_cures()
    stack.seconds_pass(200, rest=8)
    assert not stack.services_without("p1")


@pytest.mark.parametrize("is_drained", [False, True])
def test_a_member_that_fails_on_a_version_is_rolled_back(is_drained):
    stack = StatefulStack(takes=dict.fromkeys(MEMBERS, ("password",)))
    stack.write(POISON)
    while not stack.services_without("p1"):
        stack.seconds_pass(1)
    if is_drained:
        stack.judge = None  # the drain itself takes the majority
        stack.swarm.drain(f"n{max(set(MEMBERS) - stack.services_without('p1'))[1]}")
    stack.seconds_pass(200, rest=8)
    assert not stack.services_without("p1")


def test_an_approval_lasts_until_the_members_are_back_on_the_alias():
    stack = StatefulStack()
    stack.judge.tolerant.update(MEMBERS)
    for service_id in stack.ids.values():
        stack.swarm.edit(service_id, lambda spec: spec["UpdateConfig"].update(Order="start-first"))
    rotate(stack, "p2")
    assert stack.holds().keys() == set(MEMBERS)
    for name in ("user", "password"):
        run_command(stack, f"approve {name}")
    stack.cycles_come_to_rest()
    assert {condition.state for condition in stack.plan.conditions} == {State.SYNCED}
    assert not stack.look().approvals


@pytest.mark.parametrize("seed", SEEDS)
def test_any_order_of_writes_approvals_drains_and_deploys(seed):
    draw = random.Random(seed)
    stack = StatefulStack(*draw.sample(sorted(SERVICES), 2), by_alias=bool(seed % 2))
    stack.judge.tolerant |= {"api", "/mnt/nfs/uploads"}  # as the operator says by `approve`
    steps = [
        lambda: stack.write(f"p{draw.random()}"),
        lambda: stack.write(f"p{draw.random()}"),
        lambda: stack.write(POISON),
        lambda: [run_command(stack, f"approve {name}") for name in ("user", "password")],
        lambda: stack.drain(draw.choice([1, 2, 3])),
        lambda: [stack.swarm.node_up(f"n{number}") for number in (1, 2, 3)],
        stack.deploy,
        stack.deploy,
        stack.restart,
    ]
    for _ in range(10):
        draw.choice(steps)()
        stack.seconds_pass(draw.choice([1, 4, 9, 30]))
    for number in (1, 2, 3):
        stack.swarm.node_up(f"n{number}")
    rotate(stack, "last")
    end_with_cures(stack, "last")
