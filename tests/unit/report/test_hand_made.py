"""A service that keeps a hand-made Docker secret may have the former value, in every output."""

from __future__ import annotations

from dataclasses import replace

from bridge.model.configuration.desired import FileFields, Mapping
from bridge.model.content.payload import Concealed
from bridge.report.hand_made import unrotated_lines
from bridge.report.status.one_secret import standing
from bridge.report.vault_status.projection import project
from tests.unit.decide.aliases.stack import Stack


def deploy_by_hand(stack, *services, name="db_v7"):
    stack.swarm.create_secret(name, Concealed(b"p1"), {})
    reference = stack.references()[0] | {"SecretID": stack.id_of(name), "SecretName": name}
    ids = [stack.swarm.deploy(service, 1, "rollback", secrets=[reference]) for service in services]
    stack.cycles_come_to_rest()
    return ids


def former(stack):
    return project(stack.desired, stack.former, stack.plan).documents["secrets/db"].former


def test_no_value_is_unused_until_the_hand_made_secret_is():
    stack = Stack()
    (pay,) = deploy_by_hand(stack, "pay")
    stack.rotate("p2")
    assert (former(stack), stack.condition.unused) == ("in use", ())
    assert not stack.version("db_v1").unused  # the label sets off the notification

    stack.swarm.edit(pay, lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Secrets=[]))
    stack.seconds_pass(10)
    assert (former(stack), stack.condition.unused) == ("unused", (1,))


def test_an_earlier_mark_does_not_count_beside_a_hand_made_secret():
    stack = Stack()
    stack.rotate("p2")
    assert stack.condition.unused == (1,)
    deploy_by_hand(stack, "pay")
    assert (former(stack), stack.condition.unused) == ("in use", ())
    assert standing(stack.version("db_v1")) != "unused"

    # This decision sees only one of the secret's services.
    stack.swarm.edit(stack.ids["a"], lambda spec: spec.update(Labels={"team": "shop"}))
    stack.seconds_pass(3)
    assert stack.condition.unused == ()


def test_no_other_secret_of_the_path_declares_the_value_unused():
    stack = Stack()
    (db,) = stack.desired.secrets
    user = replace(
        db,
        name="user",
        content=replace(db.content, field="user"),
        services=(Mapping("a", (FileFields(target="user"),)),),
        aliases=(),
    )
    stack.desired = replace(stack.desired, secrets=(db, user))
    (pay,) = deploy_by_hand(stack, "pay")
    stack.rotate("p2", "u2")
    assert stack.version("user_v2").good
    assert [condition.unused for condition in stack.plan.conditions] == [(), ()]
    assert not stack.version("user_v1").unused

    stack.swarm.edit(pay, lambda spec: spec["TaskTemplate"]["ContainerSpec"].update(Secrets=[]))
    stack.seconds_pass(10)
    assert [condition.unused for condition in stack.plan.conditions] == [(1,), (1,)]


def test_a_hand_made_secret_of_another_name_delays_nothing():
    stack = Stack()
    deploy_by_hand(stack, "pay", name="dbx_v7")
    stack.rotate("p2")
    assert stack.condition.unused == (1,)
    assert list(unrotated_lines(stack.desired.secrets, stack.look())) == []


def test_status_names_the_services_that_keep_a_hand_made_secret():
    stack = Stack()
    deploy_by_hand(stack, "pay", "mail")
    (line,) = unrotated_lines(stack.desired.secrets, stack.look())
    assert "(and 1 more): it has the hand-made db_v7" in line
    assert "vault-bridge adopt db" in line
