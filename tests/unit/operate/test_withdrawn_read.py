"""A command that gives up removes its question, and the leader's late answer leaves no label."""

import pytest

from bridge.model.stored.vault_reads import READ, VaultRead
from bridge.operate.fresh_read import answer_requests_to_read_vault
from bridge.servers.label_writes import write_state_config_labels
from tests.support.quick_service import QuickService


@pytest.mark.parametrize("is_withdrawn", [False, True])
def test_the_leader_answers_only_a_read_that_is_still_wanted(is_withdrawn):
    scene = QuickService()
    question = VaultRead(secrets=("db",), at=scene.clock.text)
    write_state_config_labels(scene.swarm, "default", {f"{READ}1": question.write()}, {})
    world = scene.look_at_all()

    def slow_read(path):
        if is_withdrawn:
            write_state_config_labels(scene.swarm, "default", {}, {f"{READ}1": None})
        return world.vault.result_for(path)

    answer_requests_to_read_vault(scene.swarm, scene.desired, world, slow_read, scene.clock)
    answered = [read.answer is not None for read in scene.look().reads.values()]
    assert answered == ([] if is_withdrawn else [True])
