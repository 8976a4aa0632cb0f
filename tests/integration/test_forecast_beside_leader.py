"""A command that cannot ask the leader does not take its own empty memory for the leader's."""

from bridge.model.cycle.actions import MintGeneration
from tests.support.builders import actions_of


def test_only_without_a_leader_does_an_alias_need_a_new_credential(lab, leased_database):
    leased = leased_database(services=(), default_ttl="10m")
    lab.sync()
    lab.change("db", alias=True)
    with lab.loop() as command:
        assert actions_of(command.plan()[1], MintGeneration)
    with lab.loop() as leader, lab.loop() as command:
        assert leader.try_to_lead()
        assert not actions_of(command.plan()[1], MintGeneration)
    assert len(leased.users()) == 1
