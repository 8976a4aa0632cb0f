"""An adoption spares a forgotten service its restart, and undoes nobody's update."""

from dataclasses import replace

import pytest

from bridge.model.content.payload import Concealed
from bridge.model.reasons import Reason, State
from bridge.model.stored.requests import AdoptionMatch
from bridge.operate.requests import Operator
from bridge.report.next_step import next_step
from bridge.sources.kv.source import KvPath
from tests.model.harness.bench import Bench
from tests.support.fakes import POISON
from tests.support.fakes.store import secrets_of
from tests.unit.decide.aliases.stack import Stack

FILE = {"Name": "db", "UID": "0", "GID": "0", "Mode": 0o444}


class MovedIn(Stack):
    """``api`` has db_v4, whose value is in Vault. ``pay`` was left on db_v2 of four."""

    def __init__(self, *leftovers):
        Bench.__init__(self)
        template = Stack(hand_made=True).desired
        (secret,) = template.secrets
        self.aliases = secret.aliases
        self.desired = replace(template, secrets=(replace(secret, services=()),))
        self.write("p4")
        for name in leftovers:
            self.swarm.create_secret(name, Concealed(b"p0"), {})
        for number in (1, 2, 3, 4):
            self.tick()
            self.swarm.create_secret(f"db_v{number}", Concealed(f"p{number}".encode()), {})
            self.tick()
        self.swarm.deploy("api", 1, "rollback", secrets=self.naming("db_v4"))
        self.pay = self.swarm.deploy("pay", 1, "rollback", secrets=self.naming("db_v2"))
        for _ in range(70):
            self.tick()
        created = self.look_at_all().vault.result_for(KvPath("", "kv", "db")).versions[1].created
        adopted = [AdoptionMatch(self.id_of(f"db_v{number}")) for number in (1, 2, 3)]
        adopted += [AdoptionMatch(self.id_of(name), may_remove=True) for name in leftovers]
        adopted.append(AdoptionMatch(self.id_of("db_v4"), 1, created))
        Operator(self.swarm, self.desired, clock=self.clock).adopt({"db": adopted}, "")
        self.cycles_come_to_rest()
        assert self.values_of_pay() == {"p2"}

    def naming(self, name):
        return [{"File": dict(FILE), "SecretID": self.id_of(name), "SecretName": name}]

    def give_pay(self, name):
        secrets = self.naming(name)
        self.swarm.edit(
            self.pay, lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Secrets=secrets)
        )

    def values_of_pay(self):
        tasks = [task for task in self.swarm.live_tasks() if task["ServiceID"] == self.pay]
        return {self.swarm.value(r["SecretID"]) for task in tasks for r in secrets_of(task["Spec"])}

    @property
    def state_of_pay(self):
        (pay,) = (service for service in self.condition.services if service.name == "pay")
        return pay.state, pay.reason


@pytest.mark.parametrize("name", ["db", "db_v4"])
def test_a_deploy_of_the_current_value_stays_and_frees_the_former_one(name):
    swarm = MovedIn()
    swarm.give_pay(name)
    swarm.seconds_pass(30)
    assert swarm.values_of_pay() == {"p4"}
    assert not swarm.version("db_v2").unused  # its new task may yet crash

    swarm.seconds_pass(60)
    assert swarm.values_of_pay() == {"p4"}
    assert swarm.state_of_pay == (State.SYNCED, Reason.UP_TO_DATE)
    assert swarm.version("db_v2").unused


@pytest.mark.parametrize(("name", "value"), [("db_v1", "p1"), ("db_v3", "p3")])
def test_an_update_to_another_hand_made_secret_stays(name, value):
    swarm = MovedIn()
    swarm.give_pay(name)
    swarm.seconds_pass(90)
    assert swarm.values_of_pay() == {value}
    assert swarm.state_of_pay == (State.HELD, Reason.SET_ASIDE)
    assert f"pay still uses the hand-made {name}" in swarm.condition.message


@pytest.mark.parametrize("seconds", [20, 90])
def test_a_manual_rollback_of_that_deploy_stays(seconds):
    swarm = MovedIn()
    swarm.give_pay("db")
    swarm.seconds_pass(seconds)
    swarm.swarm.roll_back(swarm.pay)
    swarm.seconds_pass(90)
    assert swarm.values_of_pay() == {"p2"}
    assert swarm.state_of_pay == (State.HELD, Reason.SET_ASIDE)


def test_an_operators_rollback_moves_the_service_after_that_deploy():
    swarm = MovedIn()
    swarm.give_pay("db")
    swarm.seconds_pass(20)
    swarm.ask("rollback", "db_v2")
    swarm.seconds_pass(60)
    assert swarm.values_of_pay() == {"p2"}


def test_a_deploy_that_swarm_rolls_back_is_not_repeated():
    swarm = MovedIn()
    swarm.swarm.spoil(swarm.id_of("db"), POISON)
    swarm.give_pay("db")
    swarm.seconds_pass(90)
    assert swarm.values_of_pay() == {"p2"}


def test_a_wrong_value_soon_after_that_deploy_returns_to_the_deployed_one():
    swarm = MovedIn()
    swarm.give_pay("db")
    swarm.swarm.edit(swarm.pay, lambda spec: spec["UpdateConfig"].update(FailureAction="pause"))
    swarm.swarm.remove_service(swarm.look().service_by_name["api"].id)
    swarm.seconds_pass(15)
    swarm.rotate(POISON)
    assert swarm.condition.reason == Reason.ROLL_FAILED
    assert swarm.values_of_pay() == {"p4"}


def test_a_service_that_fails_on_its_hand_made_secret_is_not_called_normal():
    swarm = MovedIn()
    swarm.swarm.spoil(swarm.id_of("db_v2"), POISON)
    for task in swarm.swarm.live_tasks():
        if task["ServiceID"] == swarm.pay:
            swarm.swarm.kill(task["ID"])
    swarm.seconds_pass(60)
    assert swarm.state_of_pay == (State.DEGRADED, Reason.SERVICE_UNHEALTHY)
    assert "normal" not in swarm.condition.message
    assert "vault-bridge resume db" in next_step(swarm.condition)


def test_a_rollback_after_the_first_rotation_returns_to_the_current_value_of_the_move():
    swarm = MovedIn()
    swarm.rotate("p5")
    swarm.ask("rollback", None)
    swarm.seconds_pass(30)
    assert swarm.alias == "p4"
    assert "db_v4" in swarm.specs


def test_a_leftover_with_the_aliases_name_gets_the_current_value():
    assert MovedIn("db").alias == "p4"
