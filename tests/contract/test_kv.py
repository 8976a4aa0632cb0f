"""The bridge's assumptions about Vault's KV version 2."""

import pytest

from bridge.errors import VaultRefused
from bridge.model.reasons import Reason
from bridge.model.text.times import parse_nanoseconds
from tests.contract.sides import VaultSide


def _refusal(kv: VaultSide, version: int) -> str:
    with pytest.raises(VaultRefused) as refused:
        kv.read(version)
    return refused.value.reason


def test_unwritten_path_is_missing(kv: VaultSide) -> None:
    with pytest.raises(VaultRefused) as refused:
        kv.metadata()
    assert refused.value.reason == Reason.PATH_MISSING
    assert _refusal(kv, 1) == Reason.PATH_MISSING


def test_each_write_gets_the_next_version_number(kv: VaultSide) -> None:
    assert [kv.write("a"), kv.write("a"), kv.write("b")] == [1, 2, 3]
    metadata = kv.metadata()
    assert metadata["current_version"] == 3
    assert set(metadata["versions"]) == {"1", "2", "3"}


def test_metadata_has_creation_times_of_path_and_versions(kv: VaultSide) -> None:
    kv.write("a")
    kv.write("b")
    metadata = kv.metadata()
    one, two = metadata["versions"]["1"], metadata["versions"]["2"]
    assert parse_nanoseconds(metadata["created_time"]) <= parse_nanoseconds(one["created_time"])
    assert parse_nanoseconds(one["created_time"]) < parse_nanoseconds(two["created_time"])
    for version in (one, two):
        assert version["deletion_time"] == ""
        assert version["destroyed"] is False


def test_a_version_is_read_with_its_value_and_its_time(kv: VaultSide) -> None:
    kv.write("a")
    kv.write("b")
    for number, value in ((1, "a"), (2, "b")):
        read = kv.read(number)
        assert read["data"] == {"password": value}
        assert read["metadata"]["version"] == number
        assert (
            read["metadata"]["created_time"]
            == (kv.metadata()["versions"][str(number)]["created_time"])
        )


def test_deleted_version_has_a_deletion_time_and_stays_current(kv: VaultSide) -> None:
    kv.write("a")
    kv.write("b")
    kv.delete(2)
    metadata = kv.metadata()
    assert metadata["current_version"] == 2
    assert parse_nanoseconds(metadata["versions"]["2"]["deletion_time"])
    assert metadata["versions"]["2"]["destroyed"] is False
    assert metadata["versions"]["1"]["deletion_time"] == ""
    assert _refusal(kv, 2) == Reason.VERSION_DELETED
    assert kv.read(1)["data"] == {"password": "a"}


def test_undelete_restores_the_version(kv: VaultSide) -> None:
    kv.write("a")
    before = kv.metadata()["versions"]
    kv.delete(1)
    kv.undelete(1)
    assert kv.metadata()["versions"] == before
    assert kv.read(1)["data"] == {"password": "a"}


def test_destroyed_version_cannot_be_undeleted(kv: VaultSide) -> None:
    kv.write("a")
    kv.destroy(1)
    for _ in range(2):
        version = kv.metadata()["versions"]["1"]
        assert (version["destroyed"], version["deletion_time"]) == (True, "")
        assert _refusal(kv, 1) == Reason.VERSION_DELETED
        kv.undelete(1)


def test_a_version_that_was_deleted_can_still_be_destroyed(kv: VaultSide) -> None:
    kv.write("a")
    kv.delete(1)
    deleted = kv.metadata()["versions"]["1"]["deletion_time"]
    kv.destroy(1)
    version = kv.metadata()["versions"]["1"]
    assert (version["destroyed"], version["deletion_time"]) == (True, deleted)
    kv.undelete(1)
    assert kv.metadata()["versions"]["1"] == version


def test_deleting_a_destroyed_version_changes_nothing(kv: VaultSide) -> None:
    kv.write("a")
    kv.destroy(1)
    before = kv.metadata()["versions"]
    kv.delete(1)
    assert kv.metadata()["versions"] == before


def test_unwritten_version_is_missing_not_deleted(kv: VaultSide) -> None:
    kv.write("a")
    assert _refusal(kv, 2) == Reason.PATH_MISSING


def test_operations_on_unwritten_versions_change_nothing(kv: VaultSide) -> None:
    kv.write("a")
    before = kv.metadata()
    kv.delete(7)
    kv.undelete(7)
    kv.destroy(7)
    assert kv.metadata()["versions"] == before["versions"]


def test_numbering_continues_after_a_deletion(kv: VaultSide) -> None:
    kv.write("a")
    kv.delete(1)
    assert kv.write("b") == 2
    assert kv.metadata()["versions"]["1"]["deletion_time"]
    assert kv.read(2)["data"] == {"password": "b"}


def test_recreated_path_restarts_at_1_with_new_times(kv: VaultSide) -> None:
    """A version's number does not identify it (see ``Identity``)."""
    kv.write("a")
    kv.write("b")
    before = kv.metadata()
    kv.delete_metadata()
    with pytest.raises(VaultRefused) as refused:
        kv.metadata()
    assert refused.value.reason == Reason.PATH_MISSING
    assert kv.write("c") == 1
    after = kv.metadata()
    assert after["current_version"] == 1
    assert set(after["versions"]) == {"1"}
    assert parse_nanoseconds(after["created_time"]) > parse_nanoseconds(before["created_time"])
    assert after["versions"]["1"]["created_time"] != before["versions"]["1"]["created_time"]
    assert kv.read(1)["data"] == {"password": "c"}
    assert _refusal(kv, 2) == Reason.PATH_MISSING
