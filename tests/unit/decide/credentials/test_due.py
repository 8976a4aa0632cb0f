"""The conditions that delay the next generation of a credential."""

from dataclasses import replace

from bridge.model.cycle.actions import MintGeneration
from bridge.model.cycle.plan import Plan
from bridge.model.reasons import Reason, State
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from tests.support.builders import (
    PATH_CREATED,
    actions_of,
    desired_of,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    service_of,
    task_of,
)

API = service_of("api", "db_v2")


def _plan_with_former_in_use(*, lost: bool, asked: bool = True) -> Plan:
    """Return the plan where a task still has the former generation."""
    tasks = [
        task_of(API, "db_v2"),
        task_of(API, "db_v1", number=2, node="n", desired_state="shutdown", lost=lost),
    ]
    world = leased_world([generation_secret(1), generation_secret(2)], [API], tasks=tasks)
    requests = (
        {"db": OperatorRequest(do=RequestCommand.ROTATE, at=PATH_CREATED, to=2)} if asked else {}
    )
    world = replace(world, swarm=replace(world.swarm, operator_requests=requests))
    return plan_of(desired_of(secrets=[leased("api")]), world)


def test_task_on_a_down_node_delays_no_rotation() -> None:
    """The node may be down for a long time, and a leaked credential must be replaced."""
    (issue,) = actions_of(_plan_with_former_in_use(lost=True), MintGeneration)
    assert issue.reason == Reason.ROTATION_ASKED


def test_third_generation_is_held_and_names_the_user_of_the_first() -> None:
    held = _plan_with_former_in_use(lost=False)
    assert not actions_of(held, MintGeneration)
    (hold,) = held.holds
    assert (hold.reason, hold.waits) == (Reason.RETIRING, True)
    assert "the revocation of db_v1 (it is used by unfinished tasks of api)" in hold.message
    assert held.conditions[0].state == State.ROLLING
    assert not _plan_with_former_in_use(lost=False, asked=False).holds
