"""One try of a value gives what the server's own client would give, and names its cause."""

import shutil
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import psycopg
import pytest
from psycopg.sql import SQL, Literal

from bridge.model.configuration.probe import Engine, Precheck, Tls
from bridge.servers.prechecks import try_value
from tests.support.backends import HOST, MariaDb, Redis
from tests.support.certificates import Authority
from tests.support.postgres import Postgres
from tests.support.prechecks import set_user

pytestmark = pytest.mark.backends

RIGHT = {"password": "c4n4ry"}


def _precheck(engine, port):
    return Precheck(engine=engine, host=HOST, port=port, user="shop", user_field="")


def _kind(failure):
    if failure is None:
        return "pass"
    return "refusal" if failure.is_refusal else "answer" if failure.is_answer else "none"


@pytest.fixture(scope="module")
def authority(tmp_path_factory):
    """A CA of a plain `openssl req -x509`, which Python's default context refuses."""
    return Authority(tmp_path_factory.mktemp("tls") / "ca")


@pytest.fixture
def postgresql(authority, run_directory):
    folder = run_directory / "logins"
    with closing(Postgres(folder)) as server:
        data = folder / "data"
        for file, name in zip(authority.issue("db"), ("server.crt", "server.key"), strict=True):
            copy = Path(shutil.copy(file, data / name))
            shutil.chown(copy, data.owner())
        with (data / "postgresql.conf").open("a") as settings:
            settings.write("ssl = on\n")
        server.start()
        server.execute("create role shop login password 'c4n4ry'")
        yield server, replace(_precheck(Engine.POSTGRESQL, server.port), database="postgres")
    shutil.rmtree(folder)


@pytest.fixture
def mariadb(require, authority, tmp_path_factory):
    require(MariaDb.program)

    class WithTls(MariaDb):
        def _prepare(self):
            certificate, key = authority.issue("db")
            return [*super()._prepare(), f"--ssl-cert={certificate}", f"--ssl-key={key}"]

    with closing(WithTls(tmp_path_factory.mktemp("db") / "data")) as server:
        server.execute("CREATE USER shop IDENTIFIED BY 'c4n4ry'")
        yield server, _precheck(Engine.MYSQL, server.port)


@pytest.fixture
def cache(require, tmp_path):
    require(Redis.program)
    with closing(Redis(tmp_path / "redis")) as server:
        set_user(server, "shop", "on", ">c4n4ry")
        yield server, _precheck(Engine.REDIS, server.port)


@pytest.mark.parametrize("database", ["postgresql", "mariadb"])
def test_each_sslmode_verifies_what_it_does_in_libpq(database, authority, request, tmp_path):
    _, precheck = request.getfixturevalue(database)
    own, other = str(authority.file), str(Authority(tmp_path / "other").file)
    for tls, host, ca_file, cause in (
        (Tls.REQUIRE, "localhost", "", None),
        (Tls.REQUIRE, "localhost", own, None),
        (Tls.REQUIRE, HOST, other, "local issuer"),
        (Tls.VERIFY_CA, "localhost", own, None),
        (Tls.VERIFY_CA, HOST, other, "local issuer"),
        (Tls.VERIFY_FULL, HOST, own, None),
        (Tls.VERIFY_FULL, "localhost", own, "mismatch"),
        (Tls.VERIFY_FULL, HOST, "/not/mounted.pem", "/not/mounted.pem"),
    ):
        failure = try_value(replace(precheck, tls=tls, host=host, ca_file=ca_file), RIGHT)
        assert _kind(failure) == ("none" if cause else "pass"), (tls, host, ca_file)
        assert not cause or (cause in failure.message and "reached" not in failure.message)


def test_redis_trusts_the_given_ca_and_only_that(require, authority, tmp_path, monkeypatch):
    require(Redis.program)
    certificate, key = authority.issue("cache")

    class WithTls(Redis):
        def _prepare(self):
            files = ["--tls-cert-file", str(certificate), "--tls-key-file", str(key)]
            ports = ["--port", "0", "--tls-port", str(self.port), "--tls-auth-clients", "no"]
            return [*super()._prepare(), *files, *ports]

    with closing(WithTls(tmp_path / "redis")) as server:
        precheck = replace(_precheck(Engine.REDIS, server.port), user="vault", tls=Tls.VERIFY_FULL)
        login = {"password": server.password}
        assert try_value(replace(precheck, ca_file=str(authority.file)), login) is None
        monkeypatch.setenv("SSL_CERT_FILE", str(authority.file))
        other = replace(precheck, ca_file=str(Authority(tmp_path / "other").file))
        assert "local issuer" in try_value(other, login).message


def test_scram_takes_the_passwords_that_libpq_takes(postgresql):
    server, precheck = postgresql
    passwords = ["ab", "ab\n", "a\tb", "a₹", "a b", "a\u200bb", "a\xadb", "e\u0301😀", "é😀"]
    alter = SQL("set password_encryption = 'scram-sha-256'; alter role shop password {}")
    for right in ("ab", "ab\n", "a₹", "a\u200bb", "e\u0301😀"):
        server.execute(alter.format(Literal(right)))
        for tried in passwords:
            try:
                login = {"user": "shop", "password": tried, "dbname": "postgres"}
                psycopg.connect(host=HOST, port=server.port, **login).close()
                expected = "pass"
            except psycopg.OperationalError:
                expected = "refusal"
            assert _kind(try_value(precheck, {"password": tried})) == expected, (right, tried)


@pytest.mark.parametrize("database", ["postgresql", "mariadb", "cache"])
def test_a_url_is_a_login_and_a_refusal_names_the_line_break(database, request):
    _, precheck = request.getfixturevalue(database)
    in_url = {"password": "scheme://shop:c4n%34ry@elsewhere/0"}
    assert try_value(replace(precheck, user="", user_field="username"), in_url) is None
    failure = try_value(precheck, {"password": "c4n4ry\n"})
    assert (failure.is_refusal, failure.is_unsent) == (True, False)
    assert "line break" in failure.message
    assert "c4n4ry" not in failure.message


def test_postgresql_is_busy_at_a_limit_and_answers_a_wrong_database(postgresql):
    server, precheck = postgresql
    assert _kind(try_value(replace(precheck, database="shpo"), RIGHT)) == "answer"
    server.execute("alter role shop connection limit 0")
    assert _kind(try_value(precheck, RIGHT)) == "none"


def test_mariadb_is_busy_at_a_limit_and_refuses_an_expired_password(mariadb):
    server, precheck = mariadb
    server.execute("ALTER USER shop PASSWORD EXPIRE")
    assert _kind(try_value(precheck, RIGHT)) == "refusal"
    server.execute("ALTER USER shop WITH MAX_USER_CONNECTIONS -1")
    assert _kind(try_value(precheck, RIGHT)) == "none"


def test_mariadb_gets_no_password_in_clear_text_unasked(require, tmp_path_factory):
    require(MariaDb.program)
    with closing(MariaDb(tmp_path_factory.mktemp("db") / "data")) as server:
        server.execute("INSTALL SONAME 'auth_pam_v1'", "CREATE USER shop IDENTIFIED VIA pam")
        failure = try_value(_precheck(Engine.MYSQL, server.port), RIGHT)
    assert (_kind(failure), "in clear text" in failure.message) == ("none", True)


def test_redis_answers_a_wrong_database_and_names_its_default_user(cache):
    _, precheck = cache
    assert _kind(try_value(replace(precheck, database="99"), RIGHT)) == "answer"
    failure = try_value(replace(precheck, user=""), {"username": "shop", **RIGHT})
    assert "`user_field: username`" in failure.message
