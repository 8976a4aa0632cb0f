"""The first switch of an adopted alias, whose removal leaves no version with its value."""

import pytest

from bridge.report.next_step import next_step
from bridge.report.vault_status.verdict import WaitGoal
from tests.model.harness.status import Status
from tests.unit.decide.aliases.stack import Stack


def _scale_up(stack):
    stack.swarm.edit(stack.ids["a"], lambda spec: spec["Mode"]["Replicated"].update(Replicas=12))
    stack.seconds_pass(3)


def _with_slow_updates():
    """Return an adopted stack whose services take longer to update than deploys leave them."""
    stack = Stack(hand_made=True, bake=5.0)
    stack.adopt(version=1)
    _scale_up(stack)
    return stack


def _may_revoke(stack):
    status = Status(stack.desired, stack.former, stack.plan)
    (document,) = (each for name, each in status.documents.items() if name.endswith("/db"))
    return status.is_done(WaitGoal("kv/db", document.seen, document.seen, until_unused=True))


def _adopted_tasks(stack, secret_id):
    return [t for t in stack.look().tasks if t.unfinished and secret_id in t.secret_ids]


def _deploy_until_switched(stack):
    adopted = stack.id_of("db")
    stack.write("p2", "u2")
    for second in range(1, 200):
        stack.seconds_pass(1)
        if stack.alias == "p2":
            break
        if second % 10 == 0:
            stack.deploy()
    return adopted


def test_the_switch_does_not_wait_for_its_tasks_but_unused_does():
    stack = _with_slow_updates()
    adopted = _deploy_until_switched(stack)
    assert stack.alias == "p2"
    assert _adopted_tasks(stack, adopted)
    while _adopted_tasks(stack, adopted):
        assert not _may_revoke(stack)
        assert not any(version.unused for version in stack.look().versions)
        stack.seconds_pass(1)
    stack.cycles_come_to_rest()
    assert _may_revoke(stack)


def test_its_value_stays_in_use_on_a_node_that_goes_down_after_the_switch():
    stack = _with_slow_updates()
    adopted = _deploy_until_switched(stack)
    node = next(task.node for task in _adopted_tasks(stack, adopted) if task.node != "n1")
    stack.swarm.node_down(node)
    stack.cycles_come_to_rest()
    assert not _may_revoke(stack)
    stack.swarm.node_up(node)
    stack.cycles_come_to_rest()
    assert _may_revoke(stack)


def test_a_copy_of_its_value_is_not_unused_while_a_task_has_the_adopted_secret():
    stack = Stack(hand_made=True, bake=5.0)
    stack.cycles_come_to_rest()  # mirrors the same value as db_v1
    stack.adopt(version=0)
    _scale_up(stack)
    adopted = _deploy_until_switched(stack)
    assert stack.alias == "p2"
    while _adopted_tasks(stack, adopted):
        assert not stack.version("db_v1").unused
        stack.seconds_pass(1)
    stack.cycles_come_to_rest()
    assert stack.version("db_v1").unused


@pytest.mark.parametrize("files", [(), ("user", "password")])
def test_a_hand_made_value_that_vault_lacks_stays_until_an_operator_removes_it(files):
    stack = Stack(*files, hand_made=True)
    by_hand = [stack.id_of(name) for _, name in stack.aliases]
    stack.adopt(version=0, may_remove=False)
    stack.rotate("p2")
    assert [stack.id_of(name) for _, name in stack.aliases] == by_hand
    assert "docker secret rm" in next_step(stack.condition)

    for secret_id in by_hand:
        stack.swarm.remove_secret(secret_id)
    stack.cycles_come_to_rest()
    assert stack.alias.endswith("p2")
