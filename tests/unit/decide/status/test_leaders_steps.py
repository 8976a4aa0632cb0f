"""A command that does not query Vault gives the leader's steps for the leader's hold."""

import json
from dataclasses import replace

import pytest

from bridge.decide.cycle import decide
from bridge.decide.inputs.inferred import infer_vault_view
from bridge.decide.status.advice import advice_steps_for
from bridge.decide.versions import choose
from bridge.model.advice.step import Shell, Step
from bridge.model.advice.stored import read_steps, write_steps
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.cycle.conditions import Hold
from bridge.model.cycle.leadership import read_vault_errors, write_vault_errors
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.world import World
from bridge.model.reasons import Reason
from tests.support.builders import NOW, desired_of, document, world_of


@pytest.mark.parametrize("own", [(), (Step("look", Shell(("docker", "info")), when="in doubt"),)])
@pytest.mark.parametrize("reason", USUAL_STEPS)
def test_the_steps_of_each_reason_are_the_same(monkeypatch, reason, own):
    desired, world = desired_of(), world_of(document(1))
    hold = Hold(secret="db", reason=reason, message="held", steps=own)
    find = choose.find_target
    with monkeypatch.context() as patch:
        patch.setattr(choose, "find_target", lambda *a: replace(find(*a), create=None, hold=hold))
        leaders = decide(desired, world, Memory(), NOW)

    vault = infer_vault_view(
        desired, world.swarm, NOW, read_vault_errors(write_vault_errors(leaders.vault_errors))
    )
    commands = decide(desired, World(vault, world.swarm), Memory(), NOW)

    assert advice_steps_for(commands.conditions[0]) == advice_steps_for(leaders.conditions[0])


def test_every_kind_of_step_survives_the_label():
    for steps in USUAL_STEPS.values():
        assert read_steps(json.loads(json.dumps(write_steps(steps)))) == steps


@pytest.mark.parametrize("steps", [3, [], [{"db": 3}], [{"db": [{"text": "", "later": 1}]}]])
def test_unreadable_steps_do_not_hide_the_hold(steps):
    seen = read_vault_errors(json.dumps({"db": ["NotOwned", "taken", False, 1], "/steps": steps}))
    assert [(error.reason, error.steps) for error in seen.values()] == [(Reason.NOT_OWNED, ())]
