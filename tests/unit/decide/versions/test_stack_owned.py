"""A Docker secret that a stack made from a `file:` leaves that stack when the bridge owns it."""

import pytest

from bridge.model.cycle.actions import Annotate
from bridge.model.reasons import Reason
from bridge.model.swarm.service import STACK_LABEL
from bridge.model.versions.labels import INSTANCE
from bridge.report.next_step import next_step
from bridge.servers.label_writes import write_labels
from tests.support.builders import actions_of
from tests.unit.decide.aliases.stack import Stack


def _in_stacks(stack):
    return {secret.name for secret in stack.look().secrets if STACK_LABEL in secret.labels}


def _from_file(*files):
    stack = Stack(*files, hand_made=True)
    for _, name in stack.aliases:
        write_labels(stack.swarm, stack.id_of(name), {STACK_LABEL: "shop"})
    return stack


@pytest.mark.parametrize("files", [(), ("user", "password")])
def test_the_write_that_adopts_takes_it_out_of_the_stack(files):
    stack, notes = _from_file(*files), []
    judge = stack.a_plan_is_made

    def keep_notes(world, plan):
        notes.extend(actions_of(plan, Annotate))
        judge(world, plan)

    stack.a_plan_is_made = keep_notes
    stack.adopt(version=0 if files else 1)
    assert not _in_stacks(stack)
    assert {INSTANCE in note.put for note in notes if STACK_LABEL in note.drop} == {True}


def test_what_an_earlier_release_adopted_leaves_its_stack_and_nothing_else_does():
    stack = Stack("user", "password")
    for secret in stack.look().secrets:
        write_labels(stack.swarm, secret.id, {STACK_LABEL: "shop"})
    write_labels(stack.swarm, stack.id_of("db_user"), {INSTANCE: "another"})
    tasks = stack.task_ids
    stack.cycles_come_to_rest()
    assert (_in_stacks(stack), stack.task_ids) == ({"db_user"}, tasks)


def test_a_deploy_that_undoes_the_adoption_is_named_with_the_edit():
    stack = _from_file()
    stack.adopt(version=1)
    alias = stack.look().secret_by_lower_name["db"]
    write_labels(stack.swarm, alias.id, {STACK_LABEL: "shop"}, alias.labels)
    stack.cycles_come_to_rest()
    assert stack.condition.reason == Reason.ALIAS_UNMANAGED
    cause, _, _ = next_step(stack.condition).partition("vault-bridge adopt")
    assert all(text in cause for text in ("stack shop", "`file:`", "`external: true`", "name: db"))
    assert _in_stacks(stack) == {"db"}
