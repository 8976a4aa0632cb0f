"""``approve --outside-windows`` lets one version pass closed windows, and no other."""

from dataclasses import replace

import pytest

from bridge.decide.versions.approvals import (
    approval_of_waiting_version,
    merge_with_earlier_approval,
)
from bridge.model.configuration.window import Window
from bridge.model.cycle.actions import MintGeneration, NoteState, RollService
from bridge.model.reasons import Reason
from bridge.model.stored.requests import (
    APPROVED,
    NEXT_GENERATION,
    Approval,
    OperatorRequest,
    RequestCommand,
)
from bridge.model.text.times import timestamp
from bridge.operate.refusal import RequestRefused
from bridge.operate.requests import Operator
from tests.support.builders import (
    NOW,
    actions_of,
    created,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    secret_of,
    service_of,
    world_of,
)
from tests.support.rollout_rules import serial_rollout
from tests.unit.decide.aliases.stack import Stack

CLOSED = (Window.read("Mon 00:00-00:01", "UTC"),)
TERMS = Approval(version=0, created="", at="t", outside_windows=True)
ROTATE = {"db": OperatorRequest(do=RequestCommand.ROTATE, at="t", to=1)}


@pytest.fixture
def stack():
    stack = Stack()
    stack.desired = replace(stack.desired, rollout=replace(stack.desired.rollout, windows=CLOSED))
    stack.write("p2")
    stack.seconds_pass(5)
    assert {hold.reason for hold in stack.plan.holds} == {Reason.WINDOW_CLOSED}
    return stack


def approve(stack, name="db", **flags):
    return Operator(stack.swarm, stack.desired, clock=stack.clock).approve(name, "", **flags)


def test_the_version_reaches_services_and_alias_and_the_next_one_waits(stack):
    approve(stack, outside_windows=True)
    stack.seconds_pass(60, rest=4)
    assert (stack.specs, stack.alias, stack.look().approvals) == ({"db_v2"}, "p2", {})
    stack.write("p3")
    stack.seconds_pass(10)
    assert (stack.specs, stack.alias) == ({"db_v2"}, "p2")


def test_another_approval_passes_no_window_and_takes_none_back(stack):
    approve(stack, all_waves=True)
    stack.seconds_pass(5)
    assert "db_v2" not in stack.specs
    approve(stack, outside_windows=True)
    approve(stack, all_waves=True)
    approval = stack.look().approvals["db"]
    assert (approval.all_waves, approval.outside_windows) == (True, True)


def test_it_needs_a_name_and_windows(stack):
    with pytest.raises(RequestRefused, match="one secret"):
        approve(stack, "", outside_windows=True)
    with pytest.raises(RequestRefused, match="--outside-windows"):
        approve(stack)
    with pytest.raises(RequestRefused, match=r"rollout\.windows"):
        approve(Stack(), outside_windows=True)


def test_an_approval_of_another_version_passes_nothing_on():
    plain = Approval(version=2, created=created(2), at="t")
    for earlier in (replace(TERMS, version=1), replace(TERMS, version=2, created=created(1))):
        assert merge_with_earlier_approval(plain, earlier) == plain


def test_an_approval_stays_until_its_version_is_mirrored():
    approvals = {"db": replace(TERMS, version=3, created=created(3))}
    secrets = [secret_of(1, labels={"vault-bridge.good": "t"}), secret_of(2)]
    world = world_of(document(2), secrets, [service_of("a", "db_v1")], approvals=approvals)
    plan = plan_of(desired_of("a", rollout=serial_rollout(windows=CLOSED)), world)
    assert not actions_of(plan, NoteState) + actions_of(plan, RollService)


def test_a_requested_generation_is_issued_and_rolled_outside_windows():
    desired = desired_of(secrets=[leased("api")], rollout=serial_rollout(windows=CLOSED))
    api, first = [service_of("api", "db_v1")], generation_secret(1)
    held = leased_world([first], api, operator_requests=ROTATE)
    assert not actions_of(plan_of(desired, held), MintGeneration)

    approval = approval_of_waiting_version(TERMS, held.swarm.versions, held.swarm)
    assert (approval.version, approval.created) == (2, NEXT_GENERATION)
    approvals = {"db": Approval.read(approval.write())}
    plan = plan_of(
        desired, leased_world([first], api, operator_requests=ROTATE, approvals=approvals)
    )
    assert actions_of(plan, MintGeneration)
    assert not actions_of(plan, NoteState)

    both = [first, generation_secret(2, good=False, age=5)]
    assert actions_of(plan_of(desired, leased_world(both, api, approvals=approvals)), RollService)


@pytest.mark.parametrize(("rolled_back_at", "is_dropped"), [(NOW - 9, False), (NOW - 1, True)])
def test_a_later_rollback_ends_the_approval_of_the_next_generation(rolled_back_at, is_dropped):
    """It cancels `rotate`, so the next generation may be a scheduled one, weeks later."""
    desired = desired_of(secrets=[leased("api")], rollout=serial_rollout(windows=CLOSED))
    approval = replace(TERMS, version=3, created=NEXT_GENERATION, at=timestamp(NOW - 5))
    world = leased_world(
        [generation_secret(1), generation_secret(2)],
        [service_of("api", "db_v2")],
        operator_requests={
            "db": OperatorRequest(do=RequestCommand.ROLLBACK, at=timestamp(rolled_back_at), to=1)
        },
        approvals={"db": approval},
    )
    notes = actions_of(plan_of(desired, world), NoteState)
    assert any(f"{APPROVED}db" in note.drop for note in notes) == is_dropped


def test_no_generation_is_approved_that_nobody_has_requested():
    swarm = leased_world([generation_secret(1)], [service_of("api", "db_v1")]).swarm
    assert approval_of_waiting_version(TERMS, swarm.versions, swarm) is None


def test_no_version_is_approved_during_a_rollback():
    rollback = {"db": OperatorRequest(do=RequestCommand.ROLLBACK, at="t", to=1)}
    swarm = world_of(document(2), [secret_of(1), secret_of(2)], operator_requests=rollback).swarm
    assert approval_of_waiting_version(TERMS, swarm.versions_of("default", "db"), swarm) is None


def test_a_rollout_that_has_begun_needs_an_approval_only_for_windows_or_waves():
    begun = secret_of(2, labels={"vault-bridge.roll.id-a": '{"at": "t", "done": "t"}'})
    swarm = world_of(document(2), [begun], [service_of("a", "db_v2")]).swarm
    assert approval_of_waiting_version(TERMS, swarm.versions, swarm).version == 2
    assert (
        approval_of_waiting_version(replace(TERMS, outside_windows=False), swarm.versions, swarm)
        is None
    )
