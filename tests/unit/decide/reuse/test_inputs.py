"""No field of a decision's inputs can change unnoticed."""

from dataclasses import fields, replace

import pytest

from bridge.decide.context import Context
from bridge.decide.reuse.inputs import keys_of_changed_inputs, must_decide_all_secrets
from bridge.model.configuration.desired import Desired
from bridge.model.cycle.memory import Memory
from bridge.model.swarm.links import secret_key
from bridge.model.swarm.view import SwarmView
from tests.support.builders import NOW, desired_of, world_of

BEFORE = Context(desired_of(secrets=[]), world_of({}, [], [], []), Memory(), NOW)
BY_SECRET = (
    "verdicts",
    "operator_requests",
    "pauses",
    "resumed",
    "approvals",
    "refusals",
    "fields",
)
BY_ID = ("standing_in", "standing_in_files", "needed_files", "unclear")
NOT_COMPARED = ("secrets", "services", "tasks", "as_of", "vault_requests", "reads", "copies")


def changed(name, value):
    swarm = replace(BEFORE.swarm, **{name: value})
    return replace(BEFORE, world=replace(BEFORE.world, swarm=swarm))


@pytest.mark.parametrize("name", BY_SECRET)
def test_an_entry_of_the_state_config_concerns_its_secret(name):
    after = changed(name, {"db": object()})
    assert not must_decide_all_secrets(BEFORE, after)
    assert list(keys_of_changed_inputs(BEFORE, after)) == [secret_key("db")]


@pytest.mark.parametrize("name", BY_ID)
def test_an_id_concerns_its_object(name):
    after = changed(name, frozenset({"id"}))
    assert not must_decide_all_secrets(BEFORE, after)
    assert list(keys_of_changed_inputs(BEFORE, after)) == ["id"]


def test_any_other_field_of_the_swarm_concerns_all_secrets():
    for name in {field.name for field in fields(SwarmView)} - {*BY_SECRET, *BY_ID, "audit"}:
        concerns_all = name not in NOT_COMPARED
        assert must_decide_all_secrets(BEFORE, changed(name, object())) == concerns_all, name


def test_any_setting_concerns_all_secrets():
    for field in fields(Desired):
        after = replace(BEFORE, desired=replace(BEFORE.desired, **{field.name: object()}))
        assert must_decide_all_secrets(BEFORE, after) == (field.name != "secrets"), field.name
