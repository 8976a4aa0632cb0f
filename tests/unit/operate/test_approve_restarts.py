"""`approve` for a database's own password, with whole cycles on servers in memory."""

from dataclasses import replace

import pytest

from bridge.model.reasons import Reason
from bridge.operate.refusal import RequestRefused
from bridge.operate.requests import Operator
from tests.support.fakes.store import secrets_of
from tests.unit.decide.aliases.stack import NAMES, Stack
from tests.unit.decide.inputs.fields_shop import Shop

DATABASE = NAMES[0]


class StackWithDatabase(Stack):
    def __init__(self, **rollout):
        super().__init__(**rollout)

        def change(spec):
            container = spec["TaskTemplate"]["ContainerSpec"]
            container |= {"Image": "postgres", "Env": ["POSTGRES_PASSWORD_FILE=/run/secrets/db"]}

        self.swarm.edit(self.ids[DATABASE], change)
        self.seconds_pass(60)

    def value_of(self, name):
        (reference,) = secrets_of(self.swarm.service(self.ids[name])["Spec"]["TaskTemplate"])
        return self.swarm.value(reference["SecretID"])

    def approve(self, name="db", **options):
        said = Operator(self.swarm, self.desired, clock=self.clock).approve(name, "", **options)
        self.seconds_pass(60)
        return said


def test_an_approval_is_for_one_version():
    stack = StackWithDatabase()
    with pytest.raises(RequestRefused):
        stack.approve()
    stack.rotate("p2")
    assert (stack.value_of(DATABASE), stack.alias) == ("p1", "p1")
    assert stack.condition.reason == Reason.RESTART_UNSAFE

    assert DATABASE in stack.approve()
    assert (stack.value_of(DATABASE), stack.alias) == ("p2", "p2")
    assert not stack.look().approvals

    stack.rotate("p3")
    assert stack.value_of(DATABASE) == "p2"


def test_an_approval_that_may_mean_something_else_restarts_no_database():
    stack = StackWithDatabase()
    stack.desired = replace(stack.desired, max_services=1)
    stack.rotate("p2")
    assert "a further" in stack.approve()
    assert [stack.value_of(name) for name in NAMES] == ["p1", "p2", "p2"]
    stack.approve(all_waves=True)
    with pytest.raises(RequestRefused):
        stack.approve("")
    assert stack.value_of(DATABASE) == "p1"

    stack.approve()
    assert stack.value_of(DATABASE) == "p2"


def test_the_others_do_not_wait_on_the_alias_after_a_deploy():
    stack = StackWithDatabase()
    stack.rotate("p2")
    stack.deploy()
    stack.seconds_pass(120)
    assert [stack.value_of(name) for name in NAMES] == ["p1", "p2", "p2"]


@pytest.mark.parametrize("is_deleted", [False, True])
def test_a_rollback_needs_an_approval_of_its_own(is_deleted):
    stack = StackWithDatabase()
    stack.rotate("p2")
    stack.approve()
    operator = Operator(stack.swarm, stack.desired, clock=stack.clock)
    assert "RestartUnsafe" in operator.rollback("db", 1, "")
    stack.seconds_pass(60)
    assert [stack.value_of(name) for name in NAMES] == ["p2", "p1", "p1"]
    if is_deleted:
        stack.vault.delete("db", 2)
    stack.seconds_pass(30)

    assert "Version 1" in stack.approve()
    assert stack.value_of(DATABASE) == "p1"


@pytest.mark.parametrize("rotated", ["DB", "KEY"])
@pytest.mark.parametrize("password", ["DB", "KEY"])
def test_of_several_files_only_a_change_of_the_password_holds_the_database(password, rotated):
    shop = Shop()
    (key,) = secrets_of(shop.swarm.service(shop.services["pay"])["Spec"]["TaskTemplate"])

    def change(spec):
        container = spec["TaskTemplate"]["ContainerSpec"]
        variable = f"POSTGRES_PASSWORD_FILE=/run/secrets/{password}"
        container |= {"Image": "postgres", "Env": [variable]}
        container["Secrets"].append(key)

    shop.swarm.edit(shop.services["db"], change)
    shop.cycles_come_to_rest()
    before = shop.mounted("db")
    shop.patch(**{rotated: "new"})
    is_held = rotated == password
    assert shop.mounted("db") == (before if is_held else before | {rotated: "new"})
    assert (Reason.RESTART_UNSAFE in shop.holds) == is_held
