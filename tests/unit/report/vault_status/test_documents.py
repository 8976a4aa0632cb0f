"""A status document is read from JSON only if each field has its declared type."""

import json
from dataclasses import asdict

import pytest

from bridge.model.versions.outcome import FieldChanges, FreedValue, VersionOutcome
from bridge.report.vault_status.documents import Index, parse_status_document

OUTCOME = VersionOutcome(
    path="secret/db",
    version=2,
    created="2026-01-01T00:00:00Z",
    state="done",
    fields=FieldChanges(replaced=("password",)),
    freed=(FreedValue("v1", "db_v1", None),),
)
STORED = json.loads(json.dumps(asdict(OUTCOME)))


def test_a_document_is_read_as_it_was_written_and_a_later_releases_key_is_ignored():
    assert parse_status_document(VersionOutcome, STORED | {"later": [1]}) == OUTCOME


@pytest.mark.parametrize(
    "wrong",
    [
        {"version": "2"},
        {"version": True},
        {"version": None},
        {"state": "finished"},
        {"state": ["done"]},
        {"fields": {"replaced": "password"}},
        {"fields": []},
        {"freed": [{"name": "v1"}]},
    ],
    ids=str,
)
def test_a_field_of_another_type_makes_the_document_unreadable(wrong):
    assert parse_status_document(VersionOutcome, STORED | wrong) is None


@pytest.mark.parametrize("paths", [[], {"secret/db": "db"}, {"secret/db": [1]}], ids=str)
def test_a_mapping_is_checked_to_its_leaves(paths):
    assert parse_status_document(Index, {"paths": paths, "trees": [], "unresolved": {}}) is None
