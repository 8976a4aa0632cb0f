"""`precheck` through a real PgBouncer, which gives refusals and outages the same error code."""

import os
import tempfile
from contextlib import ExitStack, suppress
from dataclasses import replace
from pathlib import Path

import pytest

from bridge.errors import VaultRefused
from bridge.model.configuration.probe import Engine, Precheck, Tls
from bridge.servers.database_login import log_in, why_database_is_unreachable
from bridge.servers.prechecks import try_value
from tests.support.processes import Server, eventually, free_port

pytestmark = pytest.mark.backends

LOGIN = {"username": "pooled", "password": "c4n4ry"}
_AS_POSTGRES = ("setpriv", "--reuid=postgres", "--pdeathsig=KILL")  # it does not run as root
_CONFIG = """\
[databases]
postgres = host={host} port={server_port}
[pgbouncer]
listen_addr = 127.0.0.1
listen_port = {port}
unix_socket_dir =
auth_file = {folder}/users
server_lifetime = 0
"""


@pytest.fixture
def pgbouncer(require, postgres, run_directory):
    """Return a function that starts one. It looks users up, unless its file lists ``pooled``."""
    require("pgbouncer")

    def start(users='"lookup" "right"', **settings):
        folder, port = Path(tempfile.mkdtemp(dir=run_directory)), free_port()
        folder.chmod(0o755)
        text = _CONFIG.format(
            host=postgres.host, server_port=postgres.port, port=port, folder=folder
        )
        settings = {"auth_type": "scram-sha-256", "auth_user": "lookup"} | settings
        (folder / "ini").write_text(text + "".join(f"{k} = {v}\n" for k, v in settings.items()))
        (folder / "users").write_text(f"{users}\n")
        environ = {"PATH": f"{os.environ['PATH']}:/usr/sbin"}
        server = Server([*_AS_POSTGRES, "pgbouncer", str(folder / "ini")], folder / "log", environ)
        servers.callback(server.kill)
        server.wait_until(lambda: not why_database_is_unreachable("127.0.0.1", port))
        return Precheck(engine=Engine.POSTGRESQL, host="127.0.0.1", port=port, database="postgres")

    postgres.execute(
        "set password_encryption = 'scram-sha-256';"
        "create role pooled login password 'c4n4ry';"
        "create role lookup superuser login password 'right'"
    )
    with ExitStack() as servers:
        yield start
    postgres.execute("drop role if exists pooled, lookup")


@pytest.mark.parametrize(
    "loss",
    [
        "drop role pooled",
        "alter role pooled nologin",
        "alter role pooled valid until '2001-01-01'",
        "set password_encryption = 'scram-sha-256'; alter role pooled password 'other'",
    ],
    ids=["dropped", "locked", "expired", "changed"],
)
def test_a_dead_credential_is_refused(pgbouncer, postgres, loss):
    precheck = pgbouncer()
    assert log_in(precheck, LOGIN) == ""
    eventually(lambda: not postgres.rows("select from pg_stat_activity where usename = 'pooled'"))
    postgres.execute(loss)
    for _ in ("refusal", "confirmation"):
        assert "refuses it" in log_in(precheck, LOGIN, worked_before=True)


def test_a_mistyped_database_is_named_as_a_cause(pgbouncer):
    refusal = log_in(replace(pgbouncer(), database="unknown"), LOGIN)
    assert "a wrong credential, or a database" in refusal


def test_a_user_that_only_the_poolers_file_has_is_not_accepted(pgbouncer, postgres):
    precheck = pgbouncer('"pooled" "c4n4ry"')
    assert log_in(precheck, LOGIN) == ""
    eventually(lambda: not postgres.rows("select from pg_stat_activity where usename = 'pooled'"))
    postgres.execute("drop role pooled")
    with suppress(VaultRefused):  # PgBouncer 1.18 lets the query wait, and gives no reason
        assert "refuses it" in log_in(precheck, LOGIN, worked_before=True)


@pytest.mark.parametrize("auth_type", ["scram-sha-256", "md5", "plain"])
def test_a_wrong_password_is_refused(pgbouncer, auth_type):
    precheck = replace(pgbouncer('"pooled" "other"', auth_type=auth_type), tls=Tls.DISABLE)
    assert "authentication failed" in log_in(precheck, LOGIN)


@pytest.mark.parametrize(
    ("settings", "database"),
    [
        ({"max_client_conn": 0}, "postgres"),
        ({"users": '"lookup" "wrong"'}, "postgres"),
        ({"auth_query": "select nonsense($1)"}, "postgres"),
        ({"users": '"pooled" "c4n4ry"'}, "unknown"),
    ],
)
def test_the_poolers_own_errors_prove_nothing(pgbouncer, settings, database):
    precheck = replace(pgbouncer(**settings), database=database)
    with pytest.raises(VaultRefused):
        log_in(precheck, LOGIN, worked_before=True)


def test_no_password_goes_out_in_clear_text_unasked(pgbouncer):
    precheck = pgbouncer('"pooled" "c4n4ry"', auth_type="plain")
    assert "in clear text" in try_value(precheck, LOGIN).message
    assert try_value(replace(precheck, tls=Tls.DISABLE), LOGIN) is None


def test_a_full_pooler_is_busy_and_an_unknown_database_is_an_answer(pgbouncer):
    full = try_value(pgbouncer(max_client_conn=0), LOGIN)
    unknown = replace(pgbouncer('"pooled" "c4n4ry"'), database="unknown")
    assert (full.is_refusal, full.is_answer) == (False, False)
    assert try_value(unknown, LOGIN).is_answer
