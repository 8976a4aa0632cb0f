"""Behind the guard and under continuous requests, a typo starts no task and fails no request."""

import json
import ssl
import threading
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from functools import partial
from http.client import HTTPConnection, HTTPSConnection
from http.server import ThreadingHTTPServer
from typing import Any

import pytest
from psycopg.sql import SQL, Identifier, Literal

from tests.integration.vault_status import enable, wait
from tests.support.backends import HOST, MariaDb, Redis
from tests.support.certificates import Authority
from tests.support.clients import accepts
from tests.support.holders import Holders, Load
from tests.support.prechecks import HEADERS, Api, set_user

pytestmark = [pytest.mark.acceptance, pytest.mark.backends]


@dataclass(kw_only=True)
class Server:
    """A precheck's settings, and two calls that take a user and a password."""

    precheck: Any
    add_user: Callable[[str, str], object]
    serves: Callable[[str, str], bool]


@pytest.fixture
def at_postgresql(postgres):
    users = []

    def add_user(user, password):
        create = SQL("create role {} login password {}")
        postgres.execute(create.format(Identifier(user), Literal(password)))
        users.append(user)

    yield Server(
        precheck=f"postgresql://{postgres.host}:{postgres.port}/postgres",
        add_user=add_user,
        serves=lambda user, password: not postgres.login_error(user, password),
    )
    for user in users:
        postgres.execute(SQL("drop role {}").format(Identifier(user)))


@pytest.fixture
def at_mariadb(require, tmp_path_factory):
    require(MariaDb.program)
    with closing(MariaDb(tmp_path_factory.mktemp("db") / "data")) as server:
        yield Server(
            precheck=f"mysql://{HOST}:{server.port}/shop",
            add_user=lambda user, password: server.execute(
                f"GRANT SELECT ON shop.* TO '{user}' IDENTIFIED BY '{password}'"
            ),
            serves=partial(accepts, server.connect),
        )


@pytest.fixture
def at_redis(require, tmp_path):
    require(Redis.program)
    with closing(Redis(tmp_path / "redis")) as server:
        yield Server(
            precheck={"url": f"redis://{HOST}:{server.port}", "user_field": "username"},
            add_user=lambda user, password: set_user(
                server, user, "on", f">{password}", "+set", "~shop:*"
            ),
            serves=partial(accepts, server.connect),
        )


def _api(authority):
    with ThreadingHTTPServer((HOST, 0), Api) as server:
        server.keys, server.paths = set(), []
        precheck = {"url": f"http://{HOST}:{server.server_port}/me", "headers": HEADERS}
        connect = partial(HTTPConnection, HOST, server.server_port)
        if authority:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(*authority.issue("api"))
            server.socket = context.wrap_socket(server.socket, server_side=True)
            url = f"https://{HOST}:{server.server_port}/me"
            precheck |= {"url": url, "ca_file": str(authority.file)}
            client = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            client.load_verify_locations(authority.file)
            connect = partial(HTTPSConnection, HOST, server.server_port, context=client)

        def serves(_user, key):
            with closing(connect()) as connection:
                connection.request("GET", "/me", headers={"Authorization": f"Bearer {key}"})
                with connection.getresponse() as response:
                    return response.status == 200

        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield Server(precheck=precheck, add_user=lambda _, key: server.keys.add(key), serves=serves)
        server.shutdown()


@pytest.fixture
def at_http():
    yield from _api(None)


@pytest.fixture
def at_https(tmp_path):
    yield from _api(Authority(tmp_path / "ca"))


@pytest.mark.parametrize("kind", ["postgresql", "mariadb", "redis", "http", "https"])
def test_a_typo_fails_no_request_and_its_correction_goes_through(lab, request, kind):
    server = request.getfixturevalue(f"at_{kind}")
    # An API knows no user, so a new name would be a field that nothing has tested.
    users = ("shop", "shop") if kind.startswith("http") else (lab.name("a"), lab.name("b"))
    first, second = ({"username": user, "password": lab.canary()} for user in users)
    for login in (first, second):
        server.add_user(*login.values())
    lab.behind_guard()
    lab.vault.write(lab.mount, "key", **first)
    holders = Holders(lab, 2)
    mounts = {"api": [{"file": name, "target": name} for name in first]}
    lab.secret("key", mounts, files={n: {"field": n} for n in first}, precheck=server.precheck)
    enable(lab, lab.mount)
    lab.start()
    wait(lab, "--instance", lab.name("bridge"))

    def all_task_ids():
        filters = json.dumps({"service": [holders.name]})
        return {task["ID"] for task in lab.swarm.call("GET", "/tasks", filters=filters)}

    load = Load(holders, lambda t: server.serves(t.files["username"], t.files["password"]), 0.1)
    try:
        load.wait_for(first)
        before = all_task_ids()
        lab.vault.write(lab.mount, "key", **second | {"password": second["password"][:-1]})
        assert "refuses it" in wait(lab, "--until", "unused", code=3)
        load.wait_for(first, len(load.accepted) + 10)
        assert all_task_ids() <= before
        assert all(name.endswith("_v1") for name in lab.swarm.secret_names(lab.name("key")))

        lab.vault.write(lab.mount, "key", **second)
        assert "of version 1 may be revoked" in wait(lab, "--until", "unused")
        load.wait_for(second, 10)
    finally:
        load.stop()
    assert (holders.held(), load.failures) == (second, [])
    print(f"{len(load.accepted)} requests, and none failed")
