"""Versions go by their Docker names, and `wait` names exactly the values that a rotation frees."""

from dataclasses import replace

import pytest

from bridge.cli.wait.follow import closing_lines, result_as_json
from bridge.model.configuration.desired import Retain
from bridge.model.content.payload import Concealed
from bridge.model.stored.replaced import (
    ReplacedVersion,
    read_replaced_versions,
    write_replaced_versions,
)
from bridge.model.stored.requests import AdoptionMatch
from bridge.model.versions.labels import REPLACES, SAME_BYTES
from bridge.model.versions.version_name import display_name_of_version
from bridge.operate.requests import Operator
from bridge.report.vault_status.verdict import WaitGoal, WaitResult, WaitVerdict
from tests.support.builders import PATH, document, secret_of, service_of, world_of
from tests.support.status_documents import build_status_documents
from tests.unit.decide.aliases.stack import Stack
from tests.unit.evidence.audit_scenes import page_at, record
from tests.unit.report.wait_scenes import BAKED, RETIRED, status_of, verdict_of

FIRST = "the former db (version 1 in Vault)"
FORGOTTEN = "the hand-made db_v7"


@pytest.mark.parametrize(
    ("number", "docker_name", "traits", "text"),
    [
        (7, "db_v7", {}, "v7"),
        (7, "db_crt_v7", {"has_files": True}, "v7"),
        (1, "db_v3", {}, "db_v3 (version 1 in Vault)"),
        (1, "db_old_v1", {}, "db_old_v1 (version 1 in Vault)"),
        (0, "db_v0", {}, "db_v0"),
        (2, "db_v2_k3qz", {}, "db_v2_k3qz (version 2 in Vault)"),
        (2, "db_v2_k3qz", {"is_generation": True}, "db_v2_k3qz (version 2)"),
    ],
)
def test_only_a_plain_name_is_shortened_to_its_number(number, docker_name, traits, text):
    assert str(display_name_of_version("db", number, docker_name, **traits)) == text


@pytest.mark.parametrize("label", ["{", "7", "[7]", '[["id"]]', '[["id", "db", "x"]]'])
def test_a_damaged_label_names_nothing(label):
    assert read_replaced_versions(label) == ()


def moved_in(*, has_alias=True, **forgotten):
    """Adopt ``db`` as version 1, and for each service a hand-made secret with this value."""
    stack = Stack(hand_made=True)
    stack.desired = replace(stack.desired, retain=Retain(1, 0.0))
    if not has_alias:
        secret = replace(stack.desired.secrets[0], aliases=())
        stack.desired = replace(stack.desired, secrets=(secret,))
    created = (
        stack.look_at_all().vault.result_for(stack.desired.secrets[0].source).versions[1].created
    )
    adopted = [AdoptionMatch(stack.id_of("db"), 1, created)]
    for number, (service, value) in enumerate(forgotten.items(), 7):
        name = f"db_v{number}"
        stack.swarm.create_secret(name, Concealed(value.encode()), {})
        reference = stack.references()[0] | {"SecretID": stack.id_of(name), "SecretName": name}
        stack.swarm.deploy(service, 1, "rollback", secrets=[reference])
        adopted.append(AdoptionMatch(stack.id_of(name)))
    Operator(stack.swarm, stack.desired, clock=stack.clock).adopt({"db": adopted}, "")
    stack.cycles_come_to_rest()
    return stack


def freed_in(status):
    return [value for outcome in status.outcomes for value in outcome.freed]


def freed(stack):
    status = build_status_documents(stack.desired, stack.former, stack.plan).documents["secrets/db"]
    return [value.name for value in freed_in(status)]


def test_each_rotation_names_its_own_values_although_their_secrets_are_gone():
    stack = moved_in(pay="old")
    assert freed(stack) == []
    stack.rotate("p2")
    assert freed(stack) == [FIRST, FORGOTTEN]
    stack.rotate("p2", user="another field")
    assert freed(stack) == [FIRST, FORGOTTEN]
    stack.rotate("p3")
    assert freed(stack) == ["v3"]


def test_a_version_that_is_overtaken_before_it_has_worked_is_not_named():
    """It may hold the new password beside a wrong host."""
    stack = moved_in(pay="old")
    stack.write("p2")
    for _ in range(60):
        stack.seconds_pass(1)
        assert freed(stack) == []
        if "db_v2" in stack.specs:
            break
    stack.rotate("p3")
    assert freed(stack) == [FIRST, FORGOTTEN]


@pytest.mark.parametrize("is_patched", [False, True])
def test_the_first_rotation_names_a_value_that_was_left_since_the_adoption(is_patched):
    stack = moved_in(pay="old")
    stack.ask("resume")
    stack.cycles_come_to_rest()
    assert "db_v7" not in stack.specs
    if is_patched:
        stack.rotate("p1", user="another field")
    stack.rotate("p2")
    assert freed(stack)[-2:] == [FIRST, FORGOTTEN]
    stack.rotate("p3")
    assert FORGOTTEN not in freed(stack)


def test_no_hand_made_copy_of_the_new_value_is_named():
    stack = moved_in(has_alias=False, pay="kept", mail="kept")
    stack.rotate("kept")
    assert freed(stack) == ["db (version 1 in Vault)"]
    assert [name.short for name in stack.condition.unused_names] == ["db"]
    assert not stack.condition.unused_fields


def rotated(*former, labels=None):
    secrets = [*former, secret_of(3, labels=BAKED | (labels or {}))]
    return status_of(world_of(document(3), secrets, [service_of("api", "db_v3")]))


def last_line(status):
    verdicts = {("x", "db"): verdict_of(status, status.seen, status.seen)}
    return next(closing_lines(WaitGoal(str(PATH), status.seen, status.seen, True), verdicts))


ADOPTED = secret_of(1, docker_name="db_v8", labels=RETIRED)


def test_a_rotation_of_an_earlier_release_names_what_became_unused_together():
    status = rotated(ADOPTED, secret_of(0, docker_name="db_v7", labels=RETIRED))
    assert f"of version 1 (was db_v8 in Docker) and {FORGOTTEN}." in last_line(status)


def test_a_number_that_vault_has_reused_is_not_offered():
    (value,) = freed_in(rotated(secret_of(2, labels=RETIRED, born="2026-01-01T00:00:00Z")))
    assert (value.docker_secret, value.version) == ("db_v2", None)
    assert "version 2" not in value.name


def test_a_recorded_version_with_the_value_in_use_is_not_named():
    recorded = write_replaced_versions(
        [ReplacedVersion("id-db_v2", "db_v2", 2), ReplacedVersion(ADOPTED.id, "db_v8", 1)]
    )
    labels = {REPLACES: recorded, SAME_BYTES: ADOPTED.id}
    status = rotated(ADOPTED, secret_of(2, labels=RETIRED), labels=labels)
    assert [value.name for value in freed_in(status)] == ["v2"]


def test_nothing_is_freed_while_another_swarm_is_behind():
    status = rotated(ADOPTED)
    verdicts = {("x", "db"): verdict_of(status, status.seen, status.seen)}
    goal = WaitGoal(str(PATH), status.seen, status.seen, True)
    assert result_as_json(goal, verdicts)["freed"]
    behind = {("y", "db"): WaitVerdict(WaitResult.ROLLING, "")}
    assert result_as_json(goal, verdicts | behind)["freed"] == []


def test_the_audit_report_names_the_adopted_version_that_a_service_is_back_on():
    records = [
        record("adopted", 1, 0, docker_secret="db_v3"),
        record("mirrored", 2, 10, docker_secret="db_v2_k3qz"),
        record("rolling", 2, 10, service="api", former=1, docker_secret="db_v2_k3qz"),
        record("set_aside", 2, 11, service="api", message="exit 3"),
        record("converged", 1, 12, service="api", docker_secret="db_v3"),
    ]
    page = page_at(records, 20)
    assert "| `db@2-aaaa` as db_v2_k3qz |" in page
    assert "back on db_v3 (version 1 in Vault) since" in page
    assert "in use is db_v3 (version 1 in Vault)" in page
