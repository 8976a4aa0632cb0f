"""`adopt`, `forget` and `status` say what happens to services and to Docker secrets."""

import shlex
from dataclasses import replace

import pytest

from bridge.model.configuration.desired import FileFields, Mapping
from bridge.model.content.payload import Concealed
from bridge.model.reasons import Reason
from bridge.model.stored.requests import AdoptionMatch
from bridge.operate.adopt import forecast_adoption
from bridge.operate.requests import NoSuchSecret, Operator
from tests.unit.decide.aliases.stack import Stack


def operator_of(stack):
    return Operator(stack.swarm, stack.desired, clock=stack.clock)


def forecast_of(stack):
    world = stack.look_at_all()
    created = world.vault.result_for(stack.desired.secrets[0].source).versions[1].created
    found = {"db": [AdoptionMatch(stack.id_of("db"), 1, created)]}
    requests = operator_of(stack).adoption_requests(found, "")
    return forecast_adoption(stack.desired, world, requests, stack.clock())


@pytest.mark.parametrize(("replicas", "restarts"), [(0, ()), (1, ("new",))])
def test_adopt_names_a_listed_service_that_only_gains_the_file(replicas, restarts):
    stack = Stack(hand_made=True)
    assert forecast_of(stack).restarts == ()

    stack.swarm.deploy("new", replicas, "rollback", secrets=[])
    (db,) = stack.desired.secrets
    db = replace(db, services=(*db.services, Mapping("new", (FileFields(),))))
    stack.desired = replace(stack.desired, secrets=(db,))
    forecast = forecast_of(stack)
    assert (forecast.restarts, forecast.holds) == (restarts, ())


def test_adopt_warns_of_restarts_that_a_hold_puts_off():
    stack = Stack(hand_made=True)
    (db,) = stack.desired.secrets
    unwritten = replace(db, name="key", source=replace(db.source, path="key"), aliases=())
    stack.desired = replace(stack.desired, secrets=(db, unwritten))
    forecast = forecast_of(stack)
    assert (forecast.restarts, forecast.holds) == ((), (Reason.PATH_MISSING,))


def remove_entry_and_services(stack):
    stack.desired = replace(stack.desired, secrets=())
    for service_id in stack.ids.values():
        stack.swarm.remove_service(service_id)
    stack.seconds_pass(10)


def test_forget_names_all_that_stays():
    stack = Stack()
    old = stack.swarm.create_secret("db_v7", Concealed(b"p0"), {})
    operator_of(stack).adopt({"db": [AdoptionMatch(old)]}, "")
    stack.cycles_come_to_rest()
    remove_entry_and_services(stack)

    quoted = operator_of(stack).forget("db", "").split("`")
    stack.seconds_pass(10)
    named = [shlex.split(text)[3:] for text in quoted if text.startswith("docker secret rm")]
    assert named == [["db_v7"], ["db"]]
    for (name,) in named:
        stack.swarm.remove_secret(stack.id_of(name))
    stack.seconds_pass(10)
    assert not stack.swarm.secrets()


def test_forget_refuses_only_a_name_that_seems_mistyped():
    stack = Stack()
    remove_entry_and_services(stack)
    with pytest.raises(NoSuchSecret) as error:
        operator_of(stack).forget("db_v1", "")
    assert error.value.hint == "did you mean db?"
    reply = operator_of(stack).forget("mail", "")
    assert "nothing to forget. It still has versions of db." in reply
    assert not stack.look().operator_requests


def test_status_does_not_offer_a_version_that_worked_nowhere():
    """Version 2 may have the password of version 3, with a typo in another field."""
    stack = Stack()
    stack.swarm.rejected.add("typo")
    stack.write("typo")
    stack.seconds_pass(60)
    stack.rotate("p3")
    assert stack.version("db_v2").unused
    assert stack.condition.unused == (1,)
