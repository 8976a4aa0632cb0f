"""A value that cannot be sent is refused with its cause, and costs no login."""

import socket
import subprocess
import sys
from dataclasses import replace

import pytest

from bridge.model.configuration.probe import Engine, Precheck
from bridge.servers.prechecks import try_value


@pytest.fixture
def precheck():
    """Return a precheck whose server takes no connection."""
    with socket.socket() as server:
        server.bind(("127.0.0.1", 0))
        host, port = server.getsockname()
        yield Precheck(engine=Engine.POSTGRESQL, host=host, port=port)


def _as_api(precheck):
    return replace(
        precheck,
        engine=Engine.HTTP,
        user_field="",
        url=f"https://{precheck.host}:{precheck.port}/me",
        headers=(("X-Key", "{{ password }}"),),
    )


@pytest.mark.parametrize(
    ("fields", "cause"),
    [
        ({"password": "c4n4ry"}, "a value in username"),
        ({"username": "shop\0options", "password": "c4n4ry"}, "NUL"),
        ({"password": "postgresql://shop:c4n4ry/x@db/shop"}, "percent-encoded"),
        ({"password": "postgresql://shop:c4n4ry@db/shop\n"}, "line break"),
        ({"password": "postgresql://:c4n4ry@db/shop"}, "no user"),
    ],
)
def test_a_login_that_cannot_be_sent(precheck, fields, cause):
    failure = try_value(precheck, fields)
    assert (failure.is_refusal, failure.is_unsent) == (True, True)
    assert cause in failure.message
    assert "c4n4ry" not in failure.message


@pytest.mark.parametrize(
    ("key", "cause"), [("k\n", "line break"), ("k ", "white space"), ("k\u200bk", "invisible")]
)
def test_a_header_that_cannot_be_sent(precheck, key, cause):
    failure = try_value(_as_api(precheck), {"password": key})
    assert (failure.is_unsent, cause in failure.message) == (True, True)


def test_a_missing_ca_file_is_no_network_error(precheck):
    failure = try_value(replace(_as_api(precheck), ca_file="/not/mounted.pem"), {"password": "k"})
    assert not failure.is_refusal
    assert "/not/mounted.pem" in failure.message
    assert "reached" not in failure.message


_WITHOUT_DRIVERS = """
import sys
sys.modules.update(pg8000=None, scramp=None, pymysql=None, redis=None)
from bridge.model.configuration.probe import Engine, Precheck
from bridge.servers.prechecks import try_value
for engine in (Engine.POSTGRESQL, Engine.MYSQL, Engine.REDIS):
    precheck = Precheck(engine=engine, host="127.0.0.1", port=int(sys.argv[1]))
    print(try_value(precheck, {"username": "shop", "password": "c4n4ry"}).message)
"""


def test_a_missing_driver_is_named(precheck):
    command = [sys.executable, "-c", _WITHOUT_DRIVERS, str(precheck.port)]
    said = subprocess.check_output(command, text=True)
    for extra in ("postgresql", "mysql", "redis"):
        assert f"install vault-swarm-bridge[{extra}]" in said
