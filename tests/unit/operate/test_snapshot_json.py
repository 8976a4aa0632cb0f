"""A local command reads back the Vault snapshot that a running bridge writes."""

import json
from dataclasses import asdict
from math import inf

import pytest

from bridge.model.cycle.memory import Backoff, Memory
from bridge.model.cycle.snapshot import Snapshot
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
from bridge.operate.snapshot_json import read_snapshot, write_snapshot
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
    next_read=30.0,
    generations={
        "one": GenerationView(19.0, LIFE, Gone()),
        "two": GenerationView(18.0, Unknown(Reason.FOREIGN_LEASE, "theirs", True), LIFE),
    },
    query_times=dict.fromkeys(PATHS, 15.0) | {next(iter(PATHS)): 12.0},
)


def _sent(view: VaultView, memory: Memory = Memory()) -> Snapshot:
    return read_snapshot(json.loads(json.dumps(write_snapshot(view, memory))))


def test_view_and_memory_survive_a_json_round_trip() -> None:
    memory = Memory(
        vanished={"one": 3.0},
        backoffs={"key": Backoff(tries=2, until=inf, message="no", secrets=("db",))},
        values=frozenset(("db_v1",)),
        lives={"two": LIFE},
    )
    restored = _sent(VIEW, memory)
    assert restored == Snapshot(VIEW, memory=memory)
    assert restored.oldest == 12.0


def test_paths_without_a_query_time_are_as_old_as_the_view() -> None:
    restored = _sent(VaultView(as_of=20.0, paths=PATHS))
    assert {restored.view.queried_at(source) for source in PATHS} == {20.0}
    assert restored.oldest == 20.0


def test_writers_and_annotations_are_not_sent() -> None:
    version = KvVersion("2026-11-25T00:00:01Z", created_by=(("actor", "a-writer"),))
    document = KvDocument("2026-11-25T00:00:00Z", 1, {1: version}, (("key", "a-note"),))
    view = VaultView(as_of=20.0, paths={KvPath("", "kv", "db"): document})
    text = json.dumps(write_snapshot(view, Memory()))
    assert (version.created in text, "a-writer" in text, "a-note" in text) == (True, False, False)


@pytest.mark.parametrize("found", [asdict(LIFE), {"nothing": 1}, {}, []])
def test_invalid_document_is_refused(found: object) -> None:
    raw = write_snapshot(VIEW, Memory())
    raw["view"]["paths"] = dict.fromkeys(raw["view"]["paths"], found)
    with pytest.raises(ValueError, match="paths"):
        read_snapshot(raw)
