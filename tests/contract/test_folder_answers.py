"""The meaning of answers to a folder listing, including some that need a stub server."""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any
from urllib.parse import parse_qs, urlsplit

import pytest

from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import VaultSettings
from bridge.model.reasons import Reason
from bridge.model.vault.folder import ReadUnit, UnbatchedReason
from bridge.model.versions.documents import KvDocument, Unreadable
from bridge.observe.vault.read import read_unit
from bridge.servers.vault import Vault
from bridge.sources.kv.source import KvPath
from bridge.sources.units import group_into_read_units
from tests.support.answers import Reply, Request, ScriptedServer, answers

NAMES = ("a", "b", "c", "d")
LIST = "/v1/secret/detailed-metadata/shop/"
TIME = "2026-11-01T00:00:00Z"
RAW = {
    "created_time": TIME,
    "current_version": 1,
    "versions": {"1": {"created_time": TIME, "deletion_time": "", "destroyed": False}},
}
LISTED: dict[str, Any] = {"keys": list(NAMES), "key_info": dict.fromkeys(NAMES, RAW)}

Replies = Callable[[Request], Reply]


@pytest.fixture
def server() -> Iterator[ScriptedServer]:
    with answers() as stub:
        yield stub


@pytest.fixture
def vault(server: ScriptedServer, tmp_path: Path) -> Iterator[Vault]:
    (tmp_path / "token").write_text("hvs.x")
    auth = TokenFile(str(tmp_path / "token"))
    client = Vault(VaultSettings(address=server.address, auth=auth, max_rps=1e6))
    yield client
    client.close()


def unit() -> ReadUnit:
    (folder_unit,) = group_into_read_units(KvPath("", "secret", f"shop/{name}") for name in NAMES)
    return folder_unit


def replies(listed: Reply | Replies, alone: Reply | None = None) -> Replies:
    """Answer listings with ``listed``, and other requests with ``alone`` or a document."""

    def reply(request: Request) -> Reply:
        if LIST in request.path:
            return listed if isinstance(listed, Reply) else listed(request)
        return alone or Reply(200, {"data": RAW | {"ttl": 0}})

    return reply


_VAULTS_OWN = {
    "request_id": "x",
    "data": None,
    "warnings": ["Invalid path for a versioned K/V secrets engine. See the API docs"],
}

APART: list[tuple[str, Reply, UnbatchedReason]] = [
    ("hashicorp", Reply(404, _VAULTS_OWN), UnbatchedReason.NOT_OFFERED),
    ("hashicorp-1.13", Reply(404, {"data": None, "errors": None}), UnbatchedReason.NOT_OFFERED),
    ("405", Reply(405, {"errors": ["unsupported operation"]}), UnbatchedReason.NOT_OFFERED),
    ("400", Reply(400, {"errors": ["unsupported path"]}), UnbatchedReason.NOT_OFFERED),
    ("403", Reply(403, {"errors": ["permission denied"]}), UnbatchedReason.NOT_GRANTED),
    ("404-nothing", Reply(404, {"errors": []}), UnbatchedReason.COSTLIER),
    ("404-mount", Reply(404, {"errors": ["no handler for route"]}), UnbatchedReason.NO_ANSWER),
    ("404-proxy", Reply(404, b"<html>not found</html>"), UnbatchedReason.NO_ANSWER),
    ("502-proxy", Reply(502, b"<html>too long</html>"), UnbatchedReason.NO_ANSWER),
    ("429-list", Reply(429, {"errors": ["quota"]}), UnbatchedReason.NO_ANSWER),
    ("200-html", Reply(200, b"<html>sign in</html>"), UnbatchedReason.NO_ANSWER),
    ("200-cut", Reply(200, b'{"data": {"keys": ["a"', length=4000), UnbatchedReason.NO_ANSWER),
    ("200-no-data", Reply(200, {"data": None}), UnbatchedReason.NO_ANSWER),
    ("200-names-only", Reply(200, {"data": {"keys": ["a", "b"]}}), UnbatchedReason.NO_ANSWER),
    ("200-empty", Reply(200, {"data": {"keys": [], "key_info": {}}}), UnbatchedReason.COSTLIER),
    ("200-list", Reply(200, []), UnbatchedReason.NO_ANSWER),
    (
        "200-odd-names",
        Reply(200, {"data": {"keys": [1], "key_info": {}}}),
        UnbatchedReason.NO_ANSWER,
    ),
    (
        "200-odd-info",
        Reply(200, {"data": {"keys": ["a"], "key_info": 5}}),
        UnbatchedReason.NO_ANSWER,
    ),
]


@pytest.mark.parametrize(("reply", "why"), [row[1:] for row in APART], ids=[r[0] for r in APART])
def test_unlistable_folder_falls_back_to_single_reads(
    server: ScriptedServer, vault: Vault, reply: Reply, why: UnbatchedReason
) -> None:
    """Nothing is concluded about any path, and each can still be read individually."""
    server.reply = replies(reply)
    folder_unit = unit()
    assert read_unit(vault, folder_unit, with_retries=False) == why
    assert not folder_unit.pages
    for source in folder_unit:
        assert isinstance(read_unit(vault, ReadUnit((source,)), with_retries=False), dict)


def test_vault_outage_makes_the_whole_unit_unreadable(server: ScriptedServer, vault: Vault) -> None:
    """At most one path is read in addition."""
    away = Reply(503, {"errors": ["Vault is sealed"]}, {"Retry-After": "7"})
    server.reply = replies(away, away)
    documents = read_unit(vault, unit(), with_retries=False)
    assert isinstance(documents, dict)
    assert len(documents) == len(NAMES)
    for document in documents.values():
        assert isinstance(document, Unreadable)
        assert (document.reason, document.everywhere) == (Reason.VAULT_UNREACHABLE, True)
    assert len(server.requests_to("/secret/")) <= 2


def test_dead_token_makes_the_whole_unit_refused(server: ScriptedServer, vault: Vault) -> None:
    denied = Reply(403, {"errors": ["permission denied"]})
    server.reply = replies(denied, denied)
    documents = read_unit(vault, unit(), with_retries=False)
    assert isinstance(documents, dict)
    reasons = {
        document.reason for document in documents.values() if isinstance(document, Unreadable)
    }
    assert reasons == {Reason.LOGIN_REFUSED}


JUNK: tuple[Any, ...] = (
    None,
    5,
    "x",
    [],
    {},
    RAW | {"created_time": "today"},
    RAW | {"versions": {"x": RAW}},
)


@pytest.mark.parametrize("junk", JUNK)
def test_malformed_document_is_read_individually(
    server: ScriptedServer, vault: Vault, junk: Any
) -> None:
    """I8: the others are unaffected, and the single read gives that path's result."""
    info = LISTED["key_info"] | {"b": junk}
    for alone, expected in ((None, KvDocument), (Reply(200, {"data": {"x": 1}}), Unreadable)):
        server.reply = replies(Reply(200, {"data": LISTED | {"key_info": info}}), alone)
        folder_unit = unit()
        for _ in range(2):
            server.requests.clear()
            documents = read_unit(vault, folder_unit, with_retries=False)
            assert isinstance(documents, dict)
            kinds = {source.vault_path: type(document) for source, document in documents.items()}
            others = dict.fromkeys(("shop/a", "shop/c", "shop/d"), KvDocument)
            assert kinds == others | {"shop/b": expected}
            assert [r.path for r in server.requests_to("/metadata/")] == [
                "/v1/secret/metadata/shop/b"
            ]


def test_server_that_ignores_paging_is_queried_once(
    server: ScriptedServer, vault: Vault, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The server ignores `limit` and `after`, and always lists everything."""
    for page in (2, 3, 4, 500):
        monkeypatch.setattr("bridge.servers.vault.kv.PAGE_SIZE", page)
        server.requests.clear()
        server.reply = replies(Reply(200, {"data": LISTED}))
        documents = read_unit(vault, unit(), with_retries=False)
        assert isinstance(documents, dict)
        assert len(documents) == len(NAMES)
        assert len(server.requests_to(LIST)) == 1


def test_listing_that_never_advances_is_abandoned(
    server: ScriptedServer, vault: Vault, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("bridge.servers.vault.kv.PAGE_SIZE", 2)
    first = {"keys": ["a", "b"], "key_info": {"a": RAW, "b": RAW}}
    server.reply = replies(Reply(200, {"data": first}))
    assert read_unit(vault, unit(), with_retries=False) == UnbatchedReason.COSTLIER
    assert len(server.requests_to(LIST)) == 2


def test_request_id_does_not_count_as_a_change(server: ScriptedServer, vault: Vault) -> None:
    ids = iter("123456")

    def listed(_request: Request) -> Reply:
        return Reply(200, {"request_id": next(ids), "data": LISTED})

    server.reply = replies(listed)
    folder_unit = unit()
    read_unit(vault, folder_unit, with_retries=False)
    (before,) = folder_unit.pages.values()
    read_unit(vault, folder_unit, with_retries=False)
    (same,) = folder_unit.pages.values()
    assert same is before
    changed = LISTED | {"key_info": LISTED["key_info"] | {"d": RAW | {"current_version": 2}}}
    server.reply = replies(Reply(200, {"request_id": "7", "data": changed}))
    documents = read_unit(vault, folder_unit, with_retries=False)
    assert isinstance(documents, dict)
    assert [document.current for document in documents.values()] == [1, 1, 1, 2]


def test_listing_starts_just_before_the_first_name(server: ScriptedServer, vault: Vault) -> None:
    server.reply = replies(Reply(200, {"data": LISTED}))
    read_unit(vault, unit(), with_retries=False)
    (request,) = server.requests_to(LIST)
    query = parse_qs(urlsplit(request.path).query)
    assert query["list"] == ["true"]
    assert "Z" < query["after"][0] < "a"
