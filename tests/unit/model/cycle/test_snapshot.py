"""A local command reads back the Vault snapshot that a running bridge writes."""

import json

import pytest

from bridge.model.cycle.snapshot import Snapshot, read_vault_view, write_vault_view
from bridge.model.reasons import Reason
from bridge.model.stored.leased import GenerationView, Gone
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import (
    Document,
    KvDocument,
    KvVersion,
    Life,
    PathList,
    RoleDocument,
    StaticDocument,
    StaticRole,
    Unknown,
    Unreadable,
)
from bridge.model.versions.source import Source
from bridge.sources.database.source import DatabaseRole
from bridge.sources.kv.source import KvPath, KvPrefix
from bridge.sources.static.source import StaticRoles

PATHS: dict[Source, Document | Unreadable] = {
    KvPath("", "kv", 'odd "path"'): KvDocument(
        "2026-11-25T00:00:00Z",
        3,
        {3: KvVersion("2026-11-25T00:00:01Z"), 2: KvVersion("2026-11-24T00:00:00Z", 5.0, True)},
    ),
    KvPath("team", "kv", "gone"): Unreadable(Reason.PATH_MISSING, "nothing", retry_after=2.0),
    DatabaseRole("", "db", "app"): RoleDocument(60.0, 3600.0),
    KvPrefix("", "kv", "apps"): PathList(("a", "b/c"), ("b/d/",), 3),
    KvPrefix("", "kv", ""): PathList(()),
    StaticRoles("", "db", ("a", "b")): StaticDocument({"a": StaticRole("x", 9.0, user="u")}),
}
LIFE = Life(started=1.0, expires_at=2.0, granted=1.0, renewed=True, failed="no", foreign=True)
VIEW = VaultView(
    as_of=20.0,
    paths=PATHS,
    again=30.0,
    generations={
        "one": GenerationView(19.0, LIFE, Gone()),
        "two": GenerationView(18.0, Unknown(Reason.FOREIGN_LEASE, "theirs", True), LIFE),
    },
    query_times=dict.fromkeys(PATHS, 15.0) | {next(iter(PATHS)): 12.0},
)


def test_view_survives_a_json_round_trip() -> None:
    restored = read_vault_view(json.loads(json.dumps(write_vault_view(VIEW))))
    assert restored == VIEW
    assert Snapshot(restored).oldest == 12.0


def test_paths_without_a_query_time_are_as_old_as_the_view() -> None:
    view = VaultView(as_of=20.0, paths=PATHS)
    restored = read_vault_view(write_vault_view(view))
    assert {restored.queried_at(source) for source in PATHS} == {20.0}
    assert Snapshot(restored).oldest == 20.0


@pytest.mark.parametrize(
    "found", [["Life", 1, 2, 3, True, 0, 0, "", False], ["Nothing"], ["Gone"], []]
)
def test_invalid_document_is_refused(found: list[object]) -> None:
    raw = write_vault_view(VIEW)
    raw["paths"][0][1] = found
    with pytest.raises((KeyError, ValueError, TypeError)):
        read_vault_view(raw)
