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
from bridge.model.versions.labels import PRECHECKED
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


def test_a_leaked_key_is_reported_after_later_rotations_until_it_is_revoked(lab, api):
    lab.settings(retain={"versions": 2, "min_age": "0s"})
    lab.secret("key", {"api": {}}, precheck={"url": f"{api.url}/me", "headers": HEADERS})
    lab.service("api", replicas=1)
    leaked = None
    for _ in range(4):
        api.keys.add(latest := lab.rotate("key"))
        leaked = leaked or latest
        lab.sync()
    assert f"The value of {lab.name('key_v1')}" in lab.cli("status")
    assert lab.versions("key") == {1, 2, 3, 4}

    api.keys.intersection_update({leaked, latest})
    lab.cli("retry", lab.name("key"))
    lab.sync()
    assert f"The value of {lab.name('key_v1')} still works" in " ".join(lab.cli("status").split())
    assert lab.versions("key") == {1, 3, 4}

    api.keys.remove(leaked)
    lab.cli("retry", lab.name("key"))
    lab.sync()
    assert "still works" not in lab.cli("status")
    assert lab.versions("key") == {3, 4}


def test_check_refuses_a_precheck_that_tests_nothing_and_follows_no_redirect(lab, api):
    lab.rotate("key")
    prechecks = [{"url": api.url + path, "headers": HEADERS} for path in ("/open", "/moved")]
    lab.secret("key", {}, precheck=prechecks)
    said = " ".join(lab.cli("check", code=3).split())
    assert "/open accepts a wrong password too" in said
    assert "status 302" in said
    assert sorted(api.paths) == ["/moved", "/open", "/open"]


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


@pytest.fixture
def role(lab, postgres):
    """Return the name of a role whose password is in the path `key`."""
    name, password = lab.name("shop"), lab.rotate("key")
    create = SQL("create role {} login password {}")
    postgres.execute(create.format(Identifier(name), Literal(password)))
    yield name
    postgres.execute(SQL("drop role {}").format(Identifier(name)))


def _check(lab, code=None):
    return " ".join(lab.cli("check", code=code).split())


def _refused_logins(postgres, user):
    return (postgres.folder / "log").read_text().count(f'authentication failed for user "{user}"')


def test_check_refuses_a_postgresql_that_asks_for_no_password(lab, postgres, role):
    lab.secret("key", {}, precheck=f"postgresql://{role}@{postgres.host}:{postgres.port}/postgres")
    ((path,),) = postgres.rows("show hba_file")
    rules = Path(path).read_text()
    try:
        Path(path).write_text(f"host postgres all {postgres.host}/32 trust\n{rules}")
        postgres.execute("select pg_reload_conf()")
        eventually(lambda: "accepts a wrong password too" in _check(lab))
    finally:
        Path(path).write_text(rules)
        postgres.execute("select pg_reload_conf()")
    eventually(lambda: "refuses a wrong value" in _check(lab))


def test_check_finds_a_misspelt_user_or_database(lab, postgres, role):
    server = f"{postgres.host}:{postgres.port}"
    urls = [f"postgresql://shpo@{server}/postgres", f"postgresql://{role}@{server}/shpo"]
    lab.secret("key", {}, precheck=urls)
    said = _check(lab, code=3)
    assert 'authentication failed for user "shpo"' in said
    assert 'database "shpo" does not exist' in said


def test_check_tries_the_value_in_use_and_adds_no_second_refusal(lab, postgres, role):
    url = f"postgresql://{role}@{postgres.host}:{postgres.port}"
    lab.secret("key", {}, precheck=[f"{url}/postgres", f"{url}/template1"])
    lab.sync()
    lab.rotate("key")
    assert "accepts version 1" in _check(lab, code=0)

    postgres.execute(SQL("alter role {} password 'other'").format(Identifier(role)))
    before = _refused_logins(postgres, role)
    assert "does not pass" in _check(lab)
    assert _refused_logins(postgres, role) == before + 1

    lab.cli("sync", code=3)
    before = _refused_logins(postgres, role)
    assert "could lock the account" in _check(lab)
    assert _refused_logins(postgres, role) == before


def test_check_reports_the_bridges_own_refusal_without_a_login(lab, postgres, role):
    postgres.execute(SQL("alter role {} password 'other'").format(Identifier(role)))
    lab.secret("key", {}, precheck=f"postgresql://{role}@{postgres.host}:{postgres.port}/postgres")
    lab.cli("sync", code=None)
    assert "the bridge's own try" in _check(lab, code=3)
    assert _refused_logins(postgres, role) == 1


def test_check_tries_one_path_of_a_tree(lab, api):
    api.keys.update(lab.rotate(f"keys/{name}") for name in ("a", "b"))
    precheck = {"url": f"{api.url}/me", "headers": HEADERS}
    tree = {"kv": {"mount": lab.mount, "prefix": "keys"}, "name": lab.name("{path}")}
    lab.settings(trees=[{**tree, "field": "password", "mirror": "always", "precheck": precheck}])
    lab.sync()
    api.paths.clear()
    assert "refuses a wrong value" in _check(lab, code=0)
    assert api.paths == ["/me", "/me"]


def test_a_field_with_a_whole_url_is_tried_as_its_login(lab, postgres, role):
    server = f"{postgres.host}:{postgres.port}/postgres"

    def write(password, host="db"):
        lab.vault.write(lab.mount, "url", password=f"postgresql://{role}:{password}@{host}/shop")

    def accept(password):
        postgres.execute(
            SQL("alter role {} password {}").format(Identifier(role), Literal(password))
        )

    def tested(number):
        return lab.swarm.secret(lab.name(f"url_v{number}"))["Spec"]["Labels"].get(PRECHECKED)

    accept("first")
    write("first")
    lab.secret("url", {"api": {}}, precheck=f"postgresql://{server}")
    lab.service("api", replicas=1)
    lab.sync()
    write("typo")
    assert "refuses it" in " ".join(lab.cli("sync", code=3).split())
    accept("sec/ond")
    write("sec%2Fond")
    lab.sync()
    write("sec%2Fond", host="bd")
    lab.sync()
    assert (tested(3), tested(4)) == ('["password"]', None)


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
