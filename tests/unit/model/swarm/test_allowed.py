"""The references that a bridge may give a service."""

from dataclasses import replace

import pytest

from bridge.model.configuration.desired import FileFields
from bridge.model.stored.docker_secret import DockerSecret
from bridge.model.stored.marks import RollRecord
from bridge.model.swarm.allowed import AllowedReferenceChanges, forbidden_change
from bridge.model.swarm.service import Reference
from bridge.model.versions.labels import INSTANCE
from tests.support.builders import reference, secret_of, unmanaged_secret, wanted

V1, V2, OTHER = reference("db_v1"), reference("db_v2"), reference("other", "other")
BY_HAND, RENAMED = reference("db"), reference("old_v1")
SECRETS = (
    *(secret_of(1), secret_of(2), secret_of(1, name="old"), secret_of(2, name="old")),
    *(unmanaged_secret("db"), unmanaged_secret("other")),
    DockerSecret("id-db_v9", "db_v9", 0, {INSTANCE: "another"}),
)
UNMAPPED, MAPPED, AT_DB = (), (FileFields(),), (FileFields(target="db"),)


def is_allowed(before, after, files=UNMAPPED, records=()) -> bool:
    allowance = AllowedReferenceChanges(
        instance="default",
        secret=wanted("db"),
        files=files,
        present=before,
        records=records,
        docker_secrets={secret.id: secret for secret in SECRETS},
    )
    return forbidden_change(before, after, [allowance]) is None


def record(*before: Reference, done: str = "") -> RollRecord:
    return RollRecord(before=tuple(ref.recorded() for ref in before), index=1, at="", done=done)


def test_any_service_may_swap_versions_in_the_same_file() -> None:
    assert is_allowed([OTHER, V1], [OTHER, V2])
    for change in ({"file_name": "/bin/sh"}, {"uid": "7"}, {"gid": "7"}, {"mode": 0o755}):
        assert not is_allowed([V1], [replace(V2, **change)])
        assert not is_allowed([V1], [replace(V2, **change)], MAPPED)


def test_a_version_that_was_removed_may_be_replaced_in_any_service() -> None:
    assert is_allowed([reference("db_v7")], [V2])
    assert is_allowed([reference("db_v7_k3qz")], [V2])
    assert not is_allowed([reference("db_v7")], [])
    for name in ("db_v9", "other_v7", "db_admin_v7"):
        assert not is_allowed([reference(name)], [V2])


@pytest.mark.parametrize("name", ["other", "db", "db_v9", "old_v1", "unknown"])
def test_only_a_version_of_the_secret_may_take_its_place(name: str) -> None:
    assert not is_allowed([V1], [reference(name)], AT_DB)


def test_only_a_mapped_service_gets_a_file_and_only_with_configured_fields() -> None:
    assert not is_allowed([], [V1])
    assert is_allowed([], [V1], MAPPED)
    files = (FileFields(target="key", mode=0o400),)
    assert is_allowed([], [replace(V1, file_name="key", mode=0o400)], files)
    assert not is_allowed([], [replace(V1, file_name="key")], files)
    owned = replace(V1, uid="7")
    assert is_allowed([owned], [replace(owned, file_name="key", mode=0o400)], files)


def test_a_file_is_taken_only_from_a_mapped_service_or_in_a_rollout() -> None:
    assert is_allowed([V1], [], MAPPED)
    assert is_allowed([V1], [], records=[record()])
    assert not is_allowed([V1], [], records=[record(done="2026-11-01T00:00:00Z")])


def test_forerunners_are_replaced_only_in_mapped_services() -> None:
    assert is_allowed([BY_HAND], [V1], MAPPED)
    assert not is_allowed([BY_HAND], [V1])
    assert is_allowed([RENAMED], [V1], AT_DB)
    assert is_allowed([RENAMED], [V1], (FileFields(), FileFields(target="second")))
    assert not is_allowed([RENAMED], [V1], MAPPED)
    assert not is_allowed([reference("db_v9")], [V1], AT_DB)
    assert not is_allowed([reference("other")], [V1], AT_DB)


def test_a_recorded_baseline_is_restored_even_after_the_mapping_is_gone() -> None:
    former = replace(BY_HAND, file_name="former", uid="7")
    assert is_allowed([V1], [former], records=[record(former)])
    assert is_allowed([V2], [replace(V1, file_name="former", uid="7")], records=[record(former)])
    assert not is_allowed([V1], [BY_HAND], records=[record(former)])


def test_other_references_stay_and_keep_their_order() -> None:
    second = reference("other", "second")
    assert is_allowed([OTHER, V1, second], [V2, OTHER, second], MAPPED)
    for after in ([V2, second], [second, V2, OTHER], [OTHER, OTHER, V2, second]):
        assert not is_allowed([OTHER, V1, second], after, MAPPED)
