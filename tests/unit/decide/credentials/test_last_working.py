"""The last credential that worked stays valid until a successor is confirmed (I4)."""

import pytest

from bridge.decide.commands.pending_work import pending_revocations
from bridge.model.reasons import Reason
from bridge.operate.requests import Operator
from tests.model.models.leased_model import at_rest


def of_unknown_kind(kind):
    model = at_rest(["pause", "pause"], kind=kind)
    model.configure_rollout(guesses_workers=False)
    model.swarm.workers["a"] = 8
    model.seconds_pass(30)
    return model


def at_zero(kind):
    model = at_rest(["pause", "pause"], kind=kind)
    for service in model.look().services:
        model.swarm.edit(service.id, lambda spec: spec["Mode"]["Replicated"].update(Replicas=0))
    model.seconds_pass(10)
    return model


def rotate(model, *, at_once=False):
    operator = Operator(model.swarm, model.desired, clock=model.clock)
    operator.rotate("db", "", at_once=at_once, first=False)
    model.seconds_pass(45)


def valid(model):
    versions = model.look().versions_of("default", "db")
    return [version.identity.version for version in versions if model.is_valid(version)]


@pytest.mark.parametrize("scene", [of_unknown_kind, at_zero])
def test_rotations_go_on_and_only_now_ends_the_last_working_lease(scene):
    model = scene("dynamic")
    for number in (2, 3):
        rotate(model)
        assert valid(model) == [number, 1]
        swarm = model.look()
        assert pending_revocations(swarm.versions_of("default", "db"), swarm) is None
    rotate(model, at_once=True)
    assert valid(model) == [4]


@pytest.mark.parametrize("scene", [of_unknown_kind, at_zero])
def test_a_static_pair_does_not_rotate_the_last_working_role(scene):
    model = scene("static")
    rotate(model)
    rotate(model)
    assert valid(model) == [2, 1]
    (hold,) = (hold for hold in model.plan.holds if hold.reason == Reason.RETIRING)
    assert hold.steps[-1].action.words[1:] == ("rotate", "db", "--now")
    rotate(model, at_once=True)
    assert valid(model) == [3]


def test_a_confirmation_ends_the_former_lease():
    model = at_zero("dynamic")
    rotate(model)
    for service in model.look().services:
        model.swarm.edit(service.id, lambda spec: spec["Mode"]["Replicated"].update(Replicas=1))
    model.seconds_pass(30)
    assert valid(model) == [2]
