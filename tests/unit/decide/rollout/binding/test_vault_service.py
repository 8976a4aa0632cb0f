"""A failed rollout that has sealed Vault is not repeated without an operator."""

from dataclasses import replace

import pytest

from bridge.check.vault_service import check_for_rotations_that_restart_vault
from bridge.decide.versions.command_messages import retry_moves_a_service
from bridge.guard import shown
from bridge.model.cycle.actions import Annotate, RemoveSecret, RollService
from bridge.model.reasons import Reason
from bridge.model.stored.marks import (
    BlockedRollout,
    Quarantine,
    QuarantineCause,
    RollRecord,
    quarantine_label_name,
)
from bridge.model.stored.requests import OperatorRequest, RequestCommand
from bridge.model.swarm.vault_server import seems_a_vault_server
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import BLOCKED, GOOD, OPERATOR_REQUEST, ROLL, SEALED
from tests.support.builders import (
    NOW,
    actions_of,
    desired_of,
    document,
    generation_secret,
    leased,
    leased_world,
    plan_of,
    reference,
    secret_of,
    service_of,
    wanted,
    world_of,
)

AWAY = Unreadable(Reason.VAULT_UNREACHABLE, "Vault is sealed")
SEAL = {f"{SEALED}id-vault": timestamp(NOW - 900)}
FIRST = secret_of(1, labels={GOOD: timestamp(NOW - 9000)})
RECORD = RollRecord(before=(reference("db_v1").recorded(),), index=9, at=timestamp(NOW - 5))
OPEN = {f"{ROLL}id-vault": RECORD.write()}
BLOCK = BlockedRollout(reason=Reason.CANNOT_START, why="w", at=timestamp(NOW - 900), back=True)


def failure(by=QuarantineCause.FAILURE, ago=900):
    return {quarantine_label_name("id-vault"): Quarantine(by, timestamp(NOW - ago), "w").write()}


def world(labels, newest=3, *, on="db_v1", seems_vault=True, answer=None):
    """Return a world whose second version has the labels."""
    secrets = [FIRST, secret_of(2, labels=labels), *map(secret_of, range(3, newest + 1))]
    service = service_of("vault", on, seems_vault=seems_vault)
    return world_of(answer or document(newest), secrets, [service])


def rolled(world, desired=None):
    updates = actions_of(plan_of(desired or desired_of("vault"), world), RollService)
    return [(update.service_id, swap.to_name) for update in updates for swap in update.swaps]


@pytest.mark.parametrize(
    ("labels", "changes", "is_noted"),
    [
        (OPEN, {"on": "db_v2"}, True),
        (failure(ago=5), {}, True),
        (failure(ago=900), {}, False),
        (failure(ago=5) | SEAL, {}, False),
        (failure(ago=5), {"seems_vault": False}, False),
        (failure(ago=5), {"answer": None}, False),
        ({}, {}, False),
    ],
)
def test_only_an_outage_around_the_rollout_is_noted(labels, changes, is_noted):
    plan = plan_of(desired_of("vault"), world(labels, 2, **{"answer": AWAY} | changes))
    assert any(SEAL.keys() & note.put for note in actions_of(plan, Annotate)) == is_noted


@pytest.mark.parametrize(
    ("mark", "newest"),
    [
        (failure(), 3),
        (failure(QuarantineCause.SUSPECT), 2),
        ({f"{BLOCKED}id-vault": BLOCK.write()}, 2),
    ],
)
def test_each_kind_of_try_waits_only_after_a_failure_with_a_seal(mark, newest):
    assert rolled(world(mark, newest))
    assert rolled(world(SEAL, newest))  # as after `retry`
    held = world(mark | SEAL, newest)
    assert not rolled(held)
    assert any(hold.reason == Reason.ROLL_FAILED for hold in plan_of(desired_of(), held).holds)
    assert retry_moves_a_service(held.swarm.versions_of("default", "db"), held.swarm)


@pytest.mark.parametrize("newest", [2, 3])
def test_the_rollback_does_not_wait(newest):
    assert rolled(world(OPEN | failure() | SEAL, newest, on="db_v2")) == [("id-vault", "db_v1")]


def test_the_hold_ends_once_the_service_has_a_later_version():
    assert rolled(world(failure() | SEAL, 4, on="db_v3"))


@pytest.mark.parametrize(("ago", "passes"), [(5, True), (1000, False)])
def test_only_a_rotate_after_the_failure_passes(ago, passes):
    request = OperatorRequest(do=RequestCommand.ROTATE, at=timestamp(NOW - ago))
    swarm = world(failure() | SEAL, 2).swarm
    secrets = [*swarm.secrets, secret_of(3, labels={OPERATOR_REQUEST: request.write()})]
    assert bool(rolled(world_of(document(3), secrets, swarm.services))) == passes


def test_its_other_secrets_wait_and_other_services_do_not():
    secrets = [*world(failure() | SEAL).swarm.secrets, *(secret_of(n, name="key") for n in (1, 3))]
    services = service_of("vault", "db_v1", "key_v1", seems_vault=True), service_of("web", "db_v1")
    desired = desired_of(secrets=[wanted("db", "vault", "web"), wanted("key", "vault")])
    desired = replace(desired, rollout=replace(desired.rollout, max_in_flight=2))
    assert rolled(world_of(document(3), secrets, services), desired) == [("id-web", "db_v3")]


@pytest.mark.parametrize("has_successor", [False, True])
def test_the_status_of_a_credential_says_that_it_waits(has_successor):
    secrets = [generation_secret(1), generation_secret(2, good=False, labels=failure(ago=5) | SEAL)]
    secrets += [generation_secret(3, good=False)] * has_successor
    held = leased_world(secrets, [service_of("vault", "db_v1", seems_vault=True)])
    plan = plan_of(desired_of(secrets=[leased("vault")]), held)
    assert not actions_of(plan, RollService)
    assert "waits for an operator" in plan.conditions[0].message


def test_pruning_keeps_the_version_that_holds_the_service():
    removals = actions_of(plan_of(desired_of("vault"), world(failure() | SEAL, 6)), RemoveSecret)
    assert {removal.docker_name for removal in removals} == {"db_v3", "db_v4"}


@pytest.mark.parametrize("seems_vault", [True, False])
def test_check_warns(seems_vault):
    swarm = world({}, seems_vault=seems_vault).swarm
    assert any(check_for_rotations_that_restart_vault(desired_of("vault"), swarm)) == seems_vault


@pytest.mark.parametrize(
    ("name", "container", "expected"),
    [
        ("a", {"Image": "example.net:5000/hashicorp/vault:1.19@sha256:00"}, True),
        ("a", {"Image": "openbao/openbao-ubi", "Args": ["server"]}, True),
        ("a", {"Command": ["sh", "-c", "/bin/bao server & bao operator init"]}, True),
        ("a", {"Env": ["VAULT_LOCAL_CONFIG={}"]}, True),
        ("infra_vault-2", {}, True),
        ("shop_vault", {"Image": "hashicorp/vault", "Args": ["agent"]}, False),
        ("vault_web", {"Image": "vaultwarden/server", "Env": ["VAULT_ADDR=a"]}, False),
        ("vault-bridge", {"Image": "vault-swarm-bridge:1"}, False),
    ],
)
def test_a_server_is_recognised_also_behind_the_guard(name, container, expected):
    spec = {"Name": name, "TaskTemplate": {"ContainerSpec": container}}
    assert seems_a_vault_server(spec) == expected
    assert seems_a_vault_server(shown.visible_service({"Spec": spec})["Spec"]) == expected
