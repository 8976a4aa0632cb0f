"""Behind the guard and under continuous requests: a typo, its correction, and two revocations."""

import json
import ssl
import threading
import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from functools import cache, partial
from http.client import HTTPConnection, HTTPSConnection
from http.server import ThreadingHTTPServer
from itertools import cycle
from typing import Any

import pymysql
import pytest
from psycopg.sql import SQL, Identifier, Literal

from tests.integration.vault_status import wait
from tests.integration.vault_team import Team
from tests.support.backends import HOST, MariaDb, Redis
from tests.support.certificates import Authority
from tests.support.clients import accepts
from tests.support.holders import Holders, Load
from tests.support.inbox import WebInbox
from tests.support.lab import ROOT
from tests.support.prechecks import HEADERS, Api, set_user
from tests.support.processes import eventually

pytestmark = [pytest.mark.acceptance, pytest.mark.backends]


@dataclass(kw_only=True)
class Server:
    """A precheck's settings, and its server.

    Attributes:
        accept: Makes a list of logins the only valid ones, and leaves the count of failures alone.
        users: Those that take turns.
    """

    precheck: Any
    accept: Callable[[list[dict[str, str]]], object]
    serves: Callable[[str, str], bool]
    users: tuple[str, ...] = ("shop",)


@pytest.fixture
def at_postgresql(lab, postgres):
    users = lab.name("a"), lab.name("b")
    for user in users:
        postgres.execute(SQL("create role {} login").format(Identifier(user)))

    def accept(logins):
        passwords = {login["username"]: login["password"] for login in logins}
        for user in users:
            alter = SQL("alter role {} password {}")
            postgres.execute(alter.format(Identifier(user), Literal(passwords.get(user, "none"))))

    yield Server(
        precheck=f"postgresql://{postgres.host}:{postgres.port}/postgres",
        accept=accept,
        serves=lambda user, password: not postgres.login_error(user, password),
        users=users,
    )
    for user in users:
        postgres.execute(SQL("drop role {}").format(Identifier(user)))


def _pool(server):
    """Return a client that logs in once for each password, so that it resets no count."""

    @cache
    def connection(user, password):
        return pymysql.connect(host=HOST, port=server.port, user=user, password=password)

    def serves(user, password):
        try:
            return bool(connection(user, password).cursor().execute("SELECT 1"))
        except pymysql.OperationalError:
            return False

    return serves


@pytest.fixture
def at_mariadb(require, tmp_path_factory):
    require(MariaDb.program)
    with closing(MariaDb(tmp_path_factory.mktemp("db") / "data")) as server:
        server.execute("CREATE USER shop", "SET GLOBAL max_password_errors = 2")

        def accept(logins):
            each = (f"mysql_native_password USING PASSWORD('{n['password']}')" for n in logins)
            server.execute(f"ALTER USER shop IDENTIFIED VIA {' OR '.join(each)}")

        yield Server(precheck=f"mysql://{HOST}:{server.port}", accept=accept, serves=_pool(server))


class MySql(MariaDb):
    program = f"{ROOT}/build/mysql/bin/mysqld"

    def _prepare(self):
        self.socket = self.folder / "socket"
        common = ["--no-defaults", f"--datadir={self.folder}/data", "--user=root"]
        self._run(self.program, *common, "--initialize-insecure")
        listen = [f"--bind-address={HOST}", f"--port={self.port}", f"--socket={self.socket}"]
        return [self.program, *common, *listen, "--skip-name-resolve", "--mysqlx=off"]

    def _serves(self):
        return self.socket.exists() and super(MariaDb, self)._serves()


@pytest.fixture
def at_mysql(require, tmp_path_factory):
    require(MySql.program)
    with closing(MySql(tmp_path_factory.mktemp("db") / "data")) as server:
        server.execute("CREATE USER shop FAILED_LOGIN_ATTEMPTS 2 PASSWORD_LOCK_TIME 1")

        def accept(logins):
            *others, last = (login["password"] for login in logins)
            retain = "RETAIN CURRENT PASSWORD" if others else ""
            server.execute(f"ALTER USER shop IDENTIFIED BY '{last}' {retain}")
            if not others:
                server.execute("ALTER USER shop DISCARD OLD PASSWORD")

        yield Server(precheck=f"mysql://{HOST}:{server.port}", accept=accept, serves=_pool(server))


@pytest.fixture
def at_redis(require, tmp_path):
    require(Redis.program)
    with closing(Redis(tmp_path / "redis")) as server:

        def accept(logins):
            passwords = (f">{login['password']}" for login in logins)
            set_user(server, "shop", "on", "resetpass", *passwords, "+set", "~shop:*")

        yield Server(
            precheck={"url": f"redis://{HOST}:{server.port}", "user_field": "username"},
            accept=accept,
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

        def accept(logins):
            server.keys = {login["password"] for login in logins}

        def serves(_user, key):
            with closing(connect()) as connection:
                connection.request("GET", "/me", headers={"Authorization": f"Bearer {key}"})
                with connection.getresponse() as response:
                    return response.status == 200

        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield Server(precheck=precheck, accept=accept, serves=serves)
        server.shutdown()


@pytest.fixture
def at_http():
    yield from _api(None)


@pytest.fixture
def at_https(tmp_path):
    yield from _api(Authority(tmp_path / "ca"))


@pytest.fixture
def inbox():
    with closing(WebInbox()) as inbox:
        yield inbox


class Shop:
    """Two tasks, and a bridge that tries the value in use every two seconds."""

    def __init__(self, lab, server, inbox):
        self.lab, self.server, self.inbox = lab, server, inbox
        self._users = cycle(server.users)
        self.login = self._new_login()
        server.accept([self.login])
        lab.behind_guard()
        lab.vault.write(lab.mount, "key", **self.login)
        self.holders = Holders(lab, 2)
        precheck = (
            server.precheck if isinstance(server.precheck, dict) else {"url": server.precheck}
        )
        lab.secret(
            "key",
            {"api": [{"file": name, "target": name} for name in self.login]},
            files={name: {"field": name} for name in self.login},
            precheck=precheck | {"every": "2s"},
        )
        lab.notify(f"json://{inbox.address}/hook", events=["lease_danger"])
        lab.settings(audit={"file": str(lab.folder / "audit.jsonl")})
        self.team = Team(lab)
        lab.settings(poll={"interval": "1s"})
        self.bridge = lab.start()
        wait(lab, "--instance", lab.name("bridge"))

    def _new_login(self):
        return {"username": next(self._users), "password": self.lab.canary()}

    def task_ids(self):
        filters = json.dumps({"service": [self.holders.name]})
        return {task["ID"] for task in self.lab.swarm.call("GET", "/tasks", filters=filters)}

    def restart(self):
        self.bridge.stop()
        self.bridge = self.lab.start()

    def newest_version(self):
        return max(self.lab.status(code=None)["key"]["versions"])

    def former_works(self, version):
        former = self.lab.status(code=None)["key"]["former"]
        return {n["works"] for n in former if (n["version"], n["field"]) == (version, "password")}

    def rotate_past_a_typo(self, load):
        lab, new, before = self.lab, self._new_login(), self.task_ids()
        former = self.newest_version()
        self.server.accept([self.login, new])
        lab.vault.write(lab.mount, "key", **new | {"password": new["password"][:-1]})
        assert "refuses it" in wait(lab, "--until", "unused", code=3)
        load.wait_for(self.login, load.accepted.count(self.login) + 10)
        assert (self.task_ids() <= before, self.newest_version()) == (True, former)

        lab.vault.write(lab.mount, "key", **new)
        assert f"of version {former} may be revoked" in wait(lab, "--until", "unused")
        load.wait_for(new, 10)
        self.login = new
        eventually(lambda: self.former_works(former) == {True})
        assert "still works" in lab.cli("status")
        eventually(lambda: "still works" in self.team.list(code=0))

        self.server.accept([new])
        self.team.follow("command=retry")
        eventually(lambda: self.former_works(former) == {False})
        eventually(lambda: "still works" not in self.team.list(code=0))
        assert f"@{former}-" in lab.cli("evidence", "--report").partition("first seen refused")[2]

    def lose_the_value_in_use(self):
        lab, before, told = self.lab, self.task_ids(), len(self.inbox.got)
        self.server.accept([self.login | {"password": "another"}])
        eventually(lambda: lab.status(code=None)["key"]["reason"] == "CredentialEnded")
        eventually(lambda: "CredentialEnded" in json.dumps(self.inbox.got[told:]))
        wait(lab, code=3)
        self.restart()
        self.bridge.wait_for("held")
        lab.cli("check", code=None)
        time.sleep(5)  # for two further tries, if it made any
        assert lab.status(code=3)["key"]["state"] == "Degraded"
        assert self.task_ids() <= before

        # A locked account would refuse this too.
        self.server.accept([self.login])
        lab.cli("retry", lab.name("key"))
        eventually(lambda: lab.status(code=None)["key"]["reason"] == "UpToDate")


@pytest.mark.parametrize("kind", ["postgresql", "mysql", "mariadb", "redis", "http", "https"])
def test_no_request_fails_and_no_account_is_locked(lab, request, inbox, kind):
    shop = Shop(lab, request.getfixturevalue(f"at_{kind}"), inbox)
    for _ in range(2):  # the second time after a restart
        load = Load(
            shop.holders,
            lambda t: shop.server.serves(t.files["username"], t.files["password"]),
            0.1,
        )
        try:
            load.wait_for(shop.login)
            shop.rotate_past_a_typo(load)
        finally:
            load.stop()
        assert (shop.holders.held(), load.failures) == (shop.login, [])
        print(f"{len(load.accepted)} requests, and none failed")
        shop.lose_the_value_in_use()
