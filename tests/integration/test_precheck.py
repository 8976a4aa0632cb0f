"""An unusable credential costs no task: the bridge tries it before any service gets it."""

from collections.abc import Callable

import pytest
from psycopg.sql import SQL, Identifier, Literal

from bridge.errors import VaultRefused
from bridge.model.configuration.probe import Engine, Precheck
from bridge.servers.database_login import log_in
from tests.support.database import Database
from tests.support.lab import Lab
from tests.support.leases import LeasedDatabase
from tests.support.postgres import Postgres
from tests.support.processes import eventually

Make = Callable[..., LeasedDatabase]


def test_a_broken_creation_statement_rolls_no_service(lab: Lab, leased_database: Make) -> None:
    """PostgreSQL either accepts the statement and refuses the login, or refuses the statement."""
    leased = leased_database(precheck=True)
    leased.issue_first_generation()
    lab.service("api", secrets=[(lab.name("db_v1"), "db")])
    lab.sync()
    user, _ = leased.credential()
    _, engine = lab.through_proxies()
    lab.settings(audit={"file": str(lab.folder / "audit.jsonl")})

    leased.database.role("app", broken=True)
    leased.ask()
    message, output = "function no_such_function(unknown, unknown) does not exist", ""
    with lab.loop() as loop:
        for _ in range(20):
            output += repr(loop.step(vault=True))
            if message in output:
                break
        output = str(loop.step().plan.conditions)
    assert message in output
    assert "the database refuses a creation statement" in output
    assert "no_such_function('" not in output  # the statement has the password in it
    assert leased.users() == {user}

    leased.database.role("app", login=False)
    with lab.loop() as loop:
        eventually(lambda: bool(loop.step(vault=True)) and leased.newest() == 2)
        # The refused credential is revoked.
        eventually(lambda: bool(loop.step()) and leased.users() == {user})
    message = 'postgresql refuses the new credential: role "..." is not permitted to log in'
    assert message in lab.status(code=None)["db"]["message"]
    assert (leased.refers_to(), lab.updates(engine, "api")) == (1, 0)

    leased.database.role("app")
    lab.cli("rotate", lab.name("db"))
    lab.sync()
    assert lab.updates(engine, "api") == 1
    assert leased.can_login(leased.credential())
    report = lab.cli("evidence", "--report")
    assert f"precheck: {message}" in report
    assert "- Rotations: 2 (1 failed, 1 good)." in report  # the first is older than the evidence


def test_precheck_blames_the_credential_only_for_its_own_faults(
    postgres: Postgres, database: Database
) -> None:
    def trying(attributes: str, *, connect: bool = True, name: str = "", port: int = 0) -> str:
        user, password = f"{database.prefix}tried", "c4n4ry"
        create = SQL("create role {} password {} ").format(Identifier(user), Literal(password))
        postgres.execute(create + SQL(attributes))
        database_name = name or (database.name if connect else closed)
        try:
            precheck = Precheck(
                engine=Engine.POSTGRESQL,
                host=postgres.host,
                port=port or postgres.port,
                database=database_name,
            )
            return log_in(precheck, {"username": user, "password": password})
        finally:
            postgres.execute(SQL("drop role {}").format(Identifier(user)))

    closed = f"{database.name}-closed"
    postgres.execute(SQL("create database {}").format(Identifier(closed)))
    revoke = SQL("revoke connect on database {} from public").format(Identifier(closed))
    postgres.execute(revoke)
    refuses = "postgresql refuses the new credential: "
    try:
        assert trying("login") == ""
        assert trying("nologin") == f'{refuses}role "..." is not permitted to log in'
        past = trying("login valid until '2001-01-01'")
        assert past == f'{refuses}password authentication failed for user "..."'
        assert "does not have CONNECT" in trying("login", connect=False)
        with pytest.raises(VaultRefused, match=': database "gone" does not exist'):
            trying("login", name="gone")
        with pytest.raises(VaultRefused, match=r"it cannot be reached \(ConnectionRefusedError\)"):
            trying("login", port=1)
    finally:
        postgres.execute(SQL("drop database {}").format(Identifier(closed)))
