"""`precheck` at Redis and MariaDB."""

from contextlib import closing

import pytest

from bridge.decide.versions.controls import try_with_controls
from bridge.errors import VaultRefused
from bridge.model.configuration.probe import Engine, Precheck
from bridge.servers.database_login import log_in
from bridge.servers.prechecks import try_value
from tests.support.backends import HOST, MariaDb, Redis
from tests.support.prechecks import rotate_past_a_typo, set_user

pytestmark = pytest.mark.backends


@pytest.fixture
def cache(require, tmp_path):
    require(Redis.program)
    with closing(Redis(tmp_path / "redis")) as server:
        yield server


def test_a_mistyped_password_of_redis_starts_no_task(lab, cache):
    url = f"redis://{HOST}:{cache.port}"
    rotate_past_a_typo(lab, url, lambda new: set_user(cache, "default", "on", f">{new}"))


def test_a_mistyped_password_of_mariadb_starts_no_task(lab, require, tmp_path_factory):
    require(MariaDb.program)
    with closing(MariaDb(tmp_path_factory.mktemp("db") / "data")) as server:
        server.execute("CREATE USER shop", "GRANT SELECT ON shop.* TO shop")
        url = f"mysql://shop@{HOST}:{server.port}/shop"
        rotate_past_a_typo(
            lab, url, lambda new: server.execute(f"ALTER USER shop IDENTIFIED BY '{new}'")
        )


def test_redis_refuses_a_user_that_a_restart_has_dropped_and_nothing_else(cache):
    precheck = Precheck(engine=Engine.REDIS, host=HOST, port=cache.port)
    login = {"username": "v-shop", "password": "c4n4ry"}
    set_user(cache, "v-shop", "on", ">c4n4ry")
    assert log_in(precheck, login) == ""
    cache.close()
    with pytest.raises(VaultRefused, match=r"cannot be reached \(ConnectionRefusedError\)"):
        log_in(precheck, login)
    cache.start()
    assert log_in(precheck, login, worked_before=True).startswith("redis refuses it")


def test_typos_block_no_account_of_mariadb(require, tmp_path_factory):
    require(MariaDb.program)
    with closing(MariaDb(tmp_path_factory.mktemp("db") / "data")) as server:
        server.execute(
            "CREATE USER shop IDENTIFIED BY 'the-password'", "SET GLOBAL max_password_errors = 2"
        )
        precheck = Precheck(
            engine=Engine.MYSQL, host=HOST, port=server.port, user="shop", user_field=""
        )
        in_use = {"password": "the-password"}
        for _ in range(4):
            failure = try_with_controls(precheck, {"password": "a-typo"}, in_use, try_value)
            assert (failure.is_refusal, failure.may_lock) == (True, False)
            assert try_with_controls(precheck, in_use, None, try_value) is None


def test_check_locks_no_account_of_mariadb(lab, require, tmp_path_factory):
    require(MariaDb.program)
    with closing(MariaDb(tmp_path_factory.mktemp("db") / "data")) as server:
        server.execute(
            "CREATE USER shop IDENTIFIED BY 'other'", "SET GLOBAL max_password_errors = 2"
        )
        lab.rotate("key")
        lab.secret("key", {}, precheck=f"mysql://shop@{HOST}:{server.port}")
        for _ in range(3):
            assert "was not tried" in " ".join(lab.cli("check", "--values").split())
        lab.cli("sync", code=None)
        assert "Access denied" in " ".join(lab.cli("check", code=3).split())
        precheck = Precheck(engine=Engine.MYSQL, host=HOST, port=server.port)
        assert try_value(precheck, {"username": "shop", "password": "other"}) is None


def test_check_finds_a_user_of_redis_without_a_password(lab, cache):
    set_user(cache, "shop", "on", "nopass")
    lab.rotate("key", user="shop")
    lab.secret("key", {}, precheck={"url": f"redis://{HOST}:{cache.port}", "user_field": "user"})
    assert "accepts a wrong password too" in " ".join(lab.cli("check", code=3).split())
