"""A rollout and the check for stale deploys go by the same hand-made names as `adopt`."""

from dataclasses import replace

import pytest

from bridge.model.content.payload import Concealed
from tests.unit.decide.aliases.stack import Stack


def stack_with_hand_made(name):
    """Return a stack whose configuration also has the pattern `legacy-*` and an entry `db_v9`."""
    stack = Stack()
    (db,) = stack.desired.secrets
    other = replace(db, name="db_v9", source=replace(db.source, path="x"), services=(), aliases=())
    stack.desired = replace(stack.desired, secrets=(replace(db, adopt_names=("legacy-*",)), other))
    stack.swarm.create_secret(name, Concealed(b"p0"), {})
    stack.rotate("p2")
    stack.seconds_pass(5)
    return stack


def deploy_with(stack, name):
    (reference,) = stack.references()
    reference["File"]["Name"] = "old"
    reference |= {"SecretID": stack.id_of(name), "SecretName": name}

    def change(spec):
        spec["Labels"] = {"com.docker.stack.namespace": "shop"}
        spec["TaskTemplate"]["ContainerSpec"]["Secrets"] = [reference]

    stack.swarm.edit(stack.ids["a"], change)
    stack.seconds_pass(20)


@pytest.mark.parametrize(
    ("name", "named", "is_replaced"),
    [("db_v7", "db_v7", True), ("legacy-7", "legacy-7", False), ("db_v9", "", False)],
)
def test_a_deploy_with_a_hand_made_secret(name, named, is_replaced):
    stack = stack_with_hand_made(name)
    deploy_with(stack, name)
    assert stack.version("db_v2").deploys[stack.ids["a"]].named == named
    assert (name not in stack.specs) == is_replaced
