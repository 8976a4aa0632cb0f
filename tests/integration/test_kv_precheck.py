"""A mistyped KV value costs no task: its server must accept it first."""

import ssl
import threading
from dataclasses import replace
from http.server import ThreadingHTTPServer
from pathlib import Path

import pytest
from psycopg.sql import SQL, Identifier, Literal

from bridge.decide.versions.controls import try_with_controls
from bridge.model.configuration.probe import Engine, Precheck
from bridge.servers.prechecks import try_value
from tests.support.certificates import Authority
from tests.support.prechecks import HEADERS, Api, rotate_past_a_typo, serving_api
from tests.support.processes import eventually


@pytest.fixture
def api():
    with serving_api() as server:
        yield server


def test_a_mistyped_password_of_postgresql_starts_no_task(lab, postgres):
    user = Identifier(lab.name("shop"))
    postgres.execute(SQL("create role {} login").format(user))
    url = f"postgresql://{lab.name('shop')}@{postgres.host}:{postgres.port}/postgres"
    alter = SQL("alter role {} password {}")
    try:
        rotate_past_a_typo(lab, url, lambda new: postgres.execute(alter.format(user, Literal(new))))
    finally:
        postgres.execute(SQL("drop role {}").format(user))


def test_a_mistyped_key_of_an_api_starts_no_task(lab, api):
    rotate_past_a_typo(lab, {"url": f"{api.url}/me", "headers": HEADERS}, api.keys.add)


def test_check_refuses_a_precheck_that_tests_nothing_and_follows_no_redirect(lab, api):
    lab.rotate("key")
    prechecks = [{"url": api.url + path, "headers": HEADERS} for path in ("/open", "/moved")]
    lab.secret("key", {}, precheck=prechecks)
    said = " ".join(lab.cli("check", code=3).split())
    assert "/open accepts a wrong value" in said
    assert "status 302" in said
    assert sorted(api.paths) == ["/moved", "/open"]


def test_no_value_goes_to_a_server_whose_certificate_is_not_trusted(tmp_path):
    authority, context = Authority(tmp_path / "ca"), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(*authority.issue("api"))
    with ThreadingHTTPServer(("127.0.0.1", 0), Api) as server:
        server.keys, server.paths = {"k"}, []
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        precheck = Precheck(
            engine=Engine.HTTP,
            host="127.0.0.1",
            port=server.server_port,
            user_field="",
            url=f"https://127.0.0.1:{server.server_port}/me",
            headers=tuple(HEADERS.items()),
        )
        failure = try_value(precheck, {"password": "k"})
        requested = list(server.paths)
        trusted = try_value(replace(precheck, ca_file=str(authority.file)), {"password": "k"})
        server.shutdown()
    assert (failure.is_refusal, requested, trusted) == (False, [], None)
    assert "certificate" in failure.message


def test_check_refuses_a_postgresql_that_asks_for_no_password(lab, postgres):
    lab.rotate("key")
    lab.secret("key", {}, precheck=f"postgresql://{postgres.host}:{postgres.port}/postgres")
    ((path,),) = postgres.rows("show hba_file")
    rules = Path(path).read_text()
    try:
        Path(path).write_text(f"host postgres all {postgres.host}/32 trust\n{rules}")
        postgres.execute("select pg_reload_conf()")
        eventually(lambda: "accepts a wrong value" in " ".join(lab.cli("check", code=None).split()))
    finally:
        Path(path).write_text(rules)
        postgres.execute("select pg_reload_conf()")
    eventually(lambda: "refuses a wrong value" in lab.cli("check", code=None))


def test_a_server_that_hangs_holds_only_its_write_until_that_is_approved(lab, api):
    lab.behind_guard()
    lab.rotate("db", user="u1")
    lab.rotate("other")
    lab.secret("db", {"api": {}}, precheck={"url": f"{api.url}/hangs", "headers": HEADERS})
    lab.secret("user", {"api": {}}, kv={"path": "db", "field": "user"})
    lab.secret("other", {})
    lab.service("api", replicas=1)
    lab.sync()
    before = lab.swarm.references(lab.name("api"))
    lab.rotate("db", user="u2")
    lab.rotate("other")
    with lab.loop() as loop:
        loop.step(vault=True)
    assert (2 in lab.versions("db"), 2 in lab.versions("other")) == (False, True)

    assert "did not answer" in lab.cli("sync", code=3)
    assert lab.swarm.references(lab.name("api")) == before
    assert "untested" in lab.cli("approve", lab.name("db"))
    lab.start()
    eventually(lambda: 2 in lab.versions("db"))


@pytest.mark.parametrize(
    ("path", "key", "verdict"),
    [
        ("/me", "the-second-key", None),
        ("/picky", "the-second-key", None),
        ("/picky", "a-typo", "is_refusal"),
        ("/open", "a-typo", "is_blind"),
        ("/moved", "the-second-key", "is_answer"),
    ],
)
def test_an_api_is_judged_beside_its_controls(api, path, key, verdict):
    api.keys.update(("the-first-key", "the-second-key"))
    precheck = Precheck(
        engine=Engine.HTTP,
        host="127.0.0.1",
        port=api.server_port,
        user_field="",
        url=api.url + path,
        headers=tuple(HEADERS.items()),
    )
    new, in_use = {"password": key}, {"password": "the-first-key"}
    failure = try_with_controls(precheck, new, in_use, try_value)
    found = [name for name in ("is_refusal", "is_blind", "is_answer") if getattr(failure, name, 0)]
    assert (found, failure is None) == ([verdict] if verdict else [], verdict is None)
