"""``check`` reads a role's statements for revocations that miss their user, or break objects."""

import pytest

from bridge.model.reporting.findings import Level
from bridge.servers.vault.roles import where_role_keeps_database_users
from bridge.sources.database.kind import (
    check_mongodb_revocation_database,
    check_revocation_statements,
)
from tests.support.builders import ROLE

DROP = "DROP USER '{{name}}'@'%'; KILL USER '{{name}}'"


@pytest.mark.parametrize(
    ("granted", "revocation", "levels"),
    [
        ("ALL ON shop.*", DROP, [Level.WARNING]),
        ("all privileges on shop.*", "", [Level.WARNING]),
        ("SELECT, CREATE  VIEW ON shop.*", DROP, [Level.WARNING]),
        ("TRIGGER,SELECT ON shop.*", DROP, [Level.WARNING]),
        ("CREATE ROUTINE ON shop.*", DROP, [Level.WARNING]),
        ("EVENT ON shop.*", DROP, [Level.WARNING]),
        ("shop_role", DROP, [Level.NOTE]),
        ("SELECT, CREATE, SHOW VIEW ON event.*", DROP, []),
        ("ALL ON shop.*", "ALTER USER '{{name}}'@'%' ACCOUNT LOCK; KILL USER '{{name}}'", []),
    ],
)
def test_a_role_that_drops_definers(granted, revocation, levels):
    creation = "CREATE USER '{{name}}'@'%'; GRANT " + granted + " TO '{{name}}'@'%'"
    role = {"creation_statements": [creation], "revocation_statements": [revocation]}
    findings = check_revocation_statements(ROLE, role, "secrets.db")
    assert [finding.level for finding in findings if "definer" in finding.message] == levels


@pytest.mark.parametrize(
    ("creation", "revocation", "misses"),
    [
        ('{"db": "shop", "roles": []}', [], True),
        ('{"DB": "shop", "roles": []}', ["{}"], True),
        ('{"roles": []}', ['{"db": "shop"}'], True),
        ('{"db": "shop", "roles": []}', ['{"db": "shop"}'], False),
        ('{"db": "admin", "roles": []}', None, False),
        ('{"roles": [{"role": "read", "db": "shop"}]}', [], False),
        ('["+@read"]', [], False),
        ("CREATE ROLE", [], False),
    ],
)
def test_a_role_of_mongodb_that_drops_users_elsewhere(creation, revocation, misses):
    role = {"db_name": "c", "creation_statements": [creation], "revocation_statements": revocation}
    assert (
        bool(
            list(
                check_mongodb_revocation_database(
                    ROLE, where_role_keeps_database_users(role), "secrets.db"
                )
            )
        )
        == misses
    )
