"""What the bridge says of a database user is true: each test follows the output, then logs in."""

import json
import re

import psycopg
import pytest
from psycopg.sql import SQL, Identifier

from tests.integration.vault_user import as_user, row, wait, with_status_rights
from tests.support.leases import ROTATE_ON_PATH
from tests.support.processes import eventually

pytestmark = pytest.mark.delivery

CLOSE_SESSIONS = (
    "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{{name}}';"
)


def _said(lab, *arguments, code):
    result = lab.run(*arguments, code=code)
    output = result.stdout + result.stderr
    print(f"$ vault-bridge {' '.join(arguments)}\n{output}")
    return output


def _start(lab, leased):
    lab.vault.policy(lab.name("swarm-bridge"), with_status_rights(lab))
    lab.service("api", replicas=1)
    bridge = lab.start()
    leased.settle_on(1)
    return bridge


def _alter(postgres, user, how):
    postgres.execute(SQL(f"alter role {{}} {how}").format(Identifier(user)))


@pytest.mark.parametrize(
    "flag", ["--now", pytest.param("--revoke-first", marks=pytest.mark.acceptance)]
)
def test_a_revocation_that_leaves_the_user(lab, postgres, database, leased_database, flag):
    leased, name = leased_database(default_ttl="1h", max_ttl="24h"), lab.name("db")
    role = f"{database.mount}/roles/app"
    lab.vault.put(role, revocation_statements=[CLOSE_SESSIONS])
    bridge = _start(lab, leased)
    user, _ = leaked = leased.credential()
    warning = _said(lab, "check", code=0)

    said = _said(lab, "rotate", name, flag, "--wait=ended", code=3)
    assert leased.can_login(leaked)
    assert "no longer valid" not in said
    assert "Vault has revoked" in said
    bridge.wait_for("credential_ended")
    assert "may still log in" in bridge.lines("credential_ended")[0]["message"]
    assert f"lock or drop the user {user}" in said
    assert f"lock or drop the user {user}" in _said(lab, "status", name, code=0)
    waited = wait(lab, ROTATE_ON_PATH, code=3)
    assert f"lock or drop the user {user}" in waited
    assert "Do not revoke" not in waited

    _alter(postgres, user, "nologin")
    lock = re.search(r"`(ALTER ROLE .*?)`", warning)[1]
    lab.vault.put(role, revocation_statements=[lock, CLOSE_SESSIONS])
    assert "may still log in" not in _said(lab, "check", code=0)
    second = leased.credential()
    said = _said(lab, "rotate", name, flag, "--wait=ended", code=0)
    assert "no longer valid" in said
    assert "may still log in" not in said
    logins = [leased.can_login(each) for each in (leaked, second, leased.credential())]
    assert logins == [False, False, True]


@pytest.mark.parametrize(
    "flag", ["--now", pytest.param("--revoke-first", marks=pytest.mark.acceptance)]
)
def test_a_revocation_that_leaves_open_sessions(lab, postgres, database, leased_database, flag):
    leased, name = leased_database(default_ttl="1h", max_ttl="24h"), lab.name("db")
    role = f"{database.mount}/roles/app"
    complete = lab.vault.get(role)["revocation_statements"]
    lab.vault.put(role, revocation_statements=[])  # Vault's default
    _start(lab, leased)
    user, password = leaked = leased.credential()
    login = {"user": user, "password": password, "dbname": database.name, "autocommit": True}

    with psycopg.connect(host=postgres.host, port=postgres.port, **login) as session:
        said = _said(lab, "rotate", name, flag, "--wait=ended", code=3)
        assert not leased.can_login(leaked)
        session.execute("create table stolen (id int)")
        assert "no longer valid" not in said
        postgres.rows(re.search("`(SELECT .*?)`", said)[1])
        with pytest.raises(psycopg.OperationalError):
            session.execute("insert into stolen values (1)")

    assert leased.credential()[0] in _said(lab, "rotate", name, flag, code=3)
    leased.settle_on(3)
    _said(lab, "rotate", name, "--wait=ended", code=0)  # nothing has leaked
    lab.vault.put(role, revocation_statements=complete)
    assert "no longer valid" in _said(lab, "rotate", name, flag, "--wait=ended", code=0)


@pytest.mark.parametrize("precheck", [False, pytest.param(True, marks=pytest.mark.acceptance)])
def test_a_role_that_has_lost_its_login(lab, database, leased_database, precheck):
    leased, name = leased_database(default_ttl="1h", precheck=precheck), lab.name("db")
    _start(lab, leased)
    first = json.loads(lab.cli("rotate", name, "--wait=ended", "--json"))
    assert (first["done"], first["tested"]) == (True, precheck)
    assert ("untested" in wait(lab, ROTATE_ON_PATH)) != precheck

    database.role("app", login=False)
    said = _said(lab, "rotate", name, "--wait=ended", code=5 if precheck else 0)
    assert leased.can_login(leased.credential()) == precheck
    assert "Done" not in said
    assert ("untested" in said) != precheck


def _take_vaults_connections(postgres, database):
    _alter(postgres, database.admin, "connection limit 0")
    sessions = "select pg_terminate_backend(pid) from pg_stat_activity where usename = %s"
    postgres.rows(sessions, database.admin)


@pytest.mark.acceptance
def test_a_revocation_without_a_free_connection(lab, postgres, database, leased_database):
    leased, name = leased_database(default_ttl="1h", max_ttl="24h"), lab.name("db")
    bridge = _start(lab, leased)
    user, _ = leaked = leased.credential()
    _take_vaults_connections(postgres, database)

    waited = _said(lab, "rotate", name, "--revoke-first", "--wait=ended", "--timeout=40s", code=3)
    status = _said(lab, "status", name, code=None)
    listed = row(lab)
    print(listed, bridge.lines())
    assert leased.can_login(leaked)
    assert f"the user {user} may still log in" in waited
    assert f"To do: lock the user {user}" in status
    assert listed["next_step"].startswith(f"lock the user {user}")
    assert "no longer valid" not in waited + status + json.dumps([listed, bridge.lines()])
    assert not bridge.lines("lease_revoked")

    _alter(postgres, user, "nologin")
    assert not leased.can_login(leaked)
    _alter(postgres, database.admin, "connection limit -1")
    as_user(lab, re.search("`(vault lease revoke .*?)`", status)[1])
    leased.settle_on(2)
    bridge.wait_for("lease_revoked", version=1)
    assert leased.users() == {leased.credential()[0]}
    assert leased.can_login(leased.credential())

    # The next incident hears nothing of this one.
    second = leased.credential()
    said = _said(lab, "rotate", name, "--revoke-first", "--wait=ended", code=0)
    assert "cannot" not in said
    assert [leased.can_login(each) for each in (second, leased.credential())] == [False, True]
    eventually(lambda: 1 not in leased.labels())  # `status` has rightly shown its expired lease


@pytest.mark.acceptance
def test_a_static_rotation_without_a_free_connection(lab, postgres, database, leased_database):
    leased, name = leased_database(static=("a", "b")), lab.name("db")
    _start(lab, leased)
    user, _ = leaked = leased.credential()
    _take_vaults_connections(postgres, database)

    waited = _said(lab, "rotate", name, "--revoke-first", "--wait=ended", "--timeout=30s", code=3)
    status = _said(lab, "status", name, code=None)
    assert leased.can_login(leaked)
    assert f"the user {user} may still log in" in waited
    assert f"To do: give the user {user} another password" in status
    assert "no longer valid" not in waited + status

    _alter(postgres, user, "password 'by hand'")
    _alter(postgres, database.admin, "connection limit -1")
    eventually(lambda: leased.newest() > 1 and leased.is_settled_on(leased.newest()))
    assert not leased.can_login(leaked)
    assert leased.can_login(leased.credential())


def test_static_roles_of_one_user(lab, database, leased_database):
    leased, name = leased_database(static=("a", "b")), lab.name("db")
    bridge = _start(lab, leased)
    user, _ = first = leased.credential()
    lab.vault.call("DELETE", f"{database.mount}/static-roles/b")
    role = {"db_name": "pg", "rotation_period": "8760h"}
    lab.vault.put(f"{database.mount}/static-roles/b", username=user, **role)

    checked = _said(lab, "check", code=3)
    eventually(lambda: lab.status(code=None)["db"]["reason"] == "SharedUser")
    refused = _said(lab, "rotate", name, "--revoke-first", "--wait=ended", code=3)
    status = _said(lab, "status", name, code=3)
    leased.ask()
    for output in (checked, status, refused, wait(lab, ROTATE_ON_PATH, code=3)):
        assert f"both have the user {user}" in output
    assert leased.newest() == 1
    assert not bridge.lines("static_role_rotated")

    as_user(lab, re.search("`(vault delete .*?/a)`", status)[1])
    lab.vault.put(f"{database.mount}/static-roles/a", username=f"{database.prefix}b", **role)
    eventually(lambda: leased.newest() > 1 and lab.run("status", code=None).returncode == 0)
    second = leased.credential()
    assert leased.can_login(second)
    _said(lab, "rotate", name, "--wait=ended", code=0)
    logins = [leased.can_login(each) for each in (first, second, leased.credential())]
    assert logins == [False, False, True]


@pytest.mark.acceptance
def test_leases_of_one_user(lab, database, leased_database):
    leased, name = leased_database(default_ttl="1h", max_ttl="24h"), lab.name("db")
    connection, role = f"{database.mount}/config/pg", f"{database.mount}/roles/app"
    lab.vault.put(connection, username_template=f"{database.prefix}fixed")
    create = """DO $$ BEGIN CREATE ROLE "{{name}}"; GRANT "{{name}}" TO CURRENT_USER;
        EXCEPTION WHEN duplicate_object THEN NULL; END $$;"""
    password = """ALTER ROLE "{{name}}" LOGIN PASSWORD '{{password}}';"""
    lab.vault.put(role, creation_statements=[create, password])
    _start(lab, leased)
    user, _ = first = leased.credential()

    said = _said(lab, "rotate", name, "--now", "--wait=ended", code=3)
    assert f"both have the user {user}" in said
    assert "`username_template`" in said
    assert f"both have the user {user}" in _said(lab, "check", code=0)
    _said(lab, "status", name, code=3)
    wait(lab, ROTATE_ON_PATH, code=3)
    second = leased.credential()
    assert leased.can_login(second)

    lab.vault.put(connection, username_template=database.prefix + "{{ random 10 }}")
    _said(lab, "rotate", name, "--wait=ended", code=0)
    logins = [leased.can_login(each) for each in (first, second, leased.credential())]
    assert logins == [False, False, True]
