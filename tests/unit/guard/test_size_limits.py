"""Each limit of the guard has room for the largest value that a bridge writes on 100 nodes."""

import base64
import json
from dataclasses import replace

import pytest

from bridge.config.secrets import MAX_FILES
from bridge.decide.status.refusals import MAX_PUBLISHED_ERRORS, MAX_PUBLISHED_TEXT_LENGTH
from bridge.guard.rules import GuardRules
from bridge.guard.server import MAX_BODY
from bridge.model.content import payload
from bridge.model.cycle.actions import WakeUpdater
from bridge.model.cycle.leadership import write_vault_errors
from bridge.model.reasons import Reason
from bridge.model.stored import state_size
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.marks import RollRecord
from bridge.model.stored.refusals import RefusedWrite
from bridge.model.stored.requests import Pause
from bridge.model.versions.documents import Unreadable
from bridge.model.versions.labels import identity_labels
from bridge.model.versions.names import MAX_NAME, candidate_docker_names
from tests.support.builders import (
    actions_of,
    after,
    desired_of,
    document,
    identity,
    reference,
    world_of,
)
from tests.unit.decide.services.hung_scenes import API, AWAITED, HUNG, SECRETS

NODES = 100
ENGINE_WRITE = 1536 * 1024
"""Bytes of the largest object that Swarm stores."""


def size(labels: dict[str, str]) -> int:
    return sum(len(f"{key}{value}".encode()) for key, value in labels.items())


def filled(prefix: str, value: str, room: int) -> dict[str, str]:
    count = room // size({f"{prefix}00000": value})
    return {f"{prefix}{number:05}": value for number in range(count)}


def test_label_that_wakes_an_update_which_hangs_on_all_other_nodes() -> None:
    lost = [replace(AWAITED, id=f"t{n}", node=f"{n:025}") for n in range(NODES - 1)]
    desired = desired_of("api")
    plan, _ = after(desired, world_of(document(2), SECRETS, [API], [*HUNG, *lost]), *range(1, 8))
    (wake,) = actions_of(plan, WakeUpdater)
    assert all(task.node in wake.token for task in lost)
    service = {"ID": "id-api", "Spec": {"Name": "api"}}
    GuardRules(desired, 1000).check_service_update(service, [], wake.token, {})


def full_state() -> dict[str, object]:
    """Return a state config of the characters that grow most when a body is escaped."""
    refusal = RefusedWrite(Reason.SWARM_REFUSED, "ä" * 2000, "").write()
    pause = Pause("", '"' * state_size.MAX_REASON_LENGTH).write()
    labels = filled("vault-bridge.trouble.", refusal, state_size.MAX_BYTES_FOR_REFUSALS)
    labels |= filled("vault-bridge.pause.", pause, state_size.MAX_BYTES - size(labels))
    return {"Labels": labels}


def full_heartbeat() -> dict[str, object]:
    error = Unreadable(Reason.PATH_MISSING, "🔑" * MAX_PUBLISHED_TEXT_LENGTH)
    seen = write_vault_errors(
        {
            "🔑" * MAX_PUBLISHED_TEXT_LENGTH + str(number): error
            for number in range(MAX_PUBLISHED_ERRORS)
        }
    )
    return {"Labels": {"vault-bridge.seen": seen}}


def largest_secret() -> dict[str, object]:
    data = base64.b64encode(bytes(payload.MAX_BYTES)).decode()
    return {"Data": data, "Labels": identity_labels("default", "db", identity(1))}


def version_full_of_records() -> dict[str, object]:
    before = (reference("db_v1").write(),) * MAX_FILES
    record = RollRecord(before=before, index=1, at="").write()
    return {"Labels": filled("vault-bridge.roll.", record, ENGINE_WRITE)}


@pytest.mark.parametrize(
    "body", [full_state, full_heartbeat, largest_secret, version_full_of_records]
)
def test_largest_bodies(body) -> None:
    assert 500_000 < len(json.dumps(body())) <= MAX_BODY


@pytest.mark.parametrize("version", [1, 99_999, 9_999_999])
@pytest.mark.parametrize("remade", [0, 3])
def test_every_name_of_a_version_of_the_longest_secret(version: int, remade: int) -> None:
    name, desired = "n" * MAX_NAME, desired_of()
    rules = GuardRules(replace(desired, secrets=(replace(desired.secrets[0], name=name),)), 1000)
    docker_names = candidate_docker_names(name, identity(version), remade)
    assert docker_names
    for docker_name in docker_names:
        labels = identity_labels(desired.instance, name, identity(version))
        rules.check_secret_creation(DockerSecret("", docker_name, 0, labels), ())
