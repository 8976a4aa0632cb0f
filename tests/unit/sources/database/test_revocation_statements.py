"""One rule says for every SQL database whether a role's revocation leaves its user."""

from base64 import b64encode

import pytest

from bridge.model.stored.leased import UserLocation
from bridge.servers.vault.roles import where_role_keeps_database_users
from bridge.sources.database.kind import check_revocation_statements
from tests.support.builders import ROLE

POSTGRESQL = """CREATE ROLE "{{name}}" LOGIN PASSWORD '{{password}}'"""
MYSQL = "CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}'"
CLOSE = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{{name}}'"


@pytest.mark.parametrize(
    ("creation", "revocation", "leaves_user"),
    [
        (POSTGRESQL, [], False),
        (POSTGRESQL, ['drop role if exists "{{name}}"'], False),
        (POSTGRESQL, [b64encode(b'DROP USER "{{name}}"').decode()], False),
        (POSTGRESQL, [CLOSE, 'ALTER USER "{{name}}" WITH NOLOGIN'], False),
        (POSTGRESQL, ['ALTER ROLE "{{name}}" PASSWORD NULL'], False),
        (POSTGRESQL, ["DO $$ BEGIN EXECUTE format('DROP ROLE %I', '{{name}}'); END $$"], False),
        (POSTGRESQL, ["ALTER ROLE \"{{name}}\" VALID UNTIL '-infinity'"], False),
        (POSTGRESQL, ["ALTER ROLE \"{{name}}\" VALID UNTIL '1970-01-01'"], False),
        (POSTGRESQL, ["ALTER ROLE \"{{name}}\" VALID UNTIL 'infinity'"], True),
        (POSTGRESQL, ['ALTER ROLE "{{name}}" CONNECTION LIMIT 0'], False),
        (POSTGRESQL, ['ALTER ROLE "{{name}}" CONNECTION LIMIT 1'], True),
        (POSTGRESQL, ['ALTER ROLE "{{name}}" RENAME TO "disabled-{{name}}"'], True),
        (POSTGRESQL, ['ALTER ROLE "{{name}}" NOINHERIT', "SELECT 'disabled'"], True),
        (POSTGRESQL, ["SELECT drop_user_sessions('{{name}}')"], True),
        (POSTGRESQL, ["SELECT admin.remove_grants('{{name}}')"], True),
        (POSTGRESQL, ["CALL drop_owned_objects('{{name}}')"], True),
        (POSTGRESQL, ["CALL drop_user_and_sessions('{{name}}')"], False),
        (POSTGRESQL, ["SELECT admin.drop_user('{{name}}')"], False),
        (POSTGRESQL, ['REVOKE ALL ON SCHEMA public FROM "{{name}}"', CLOSE], True),
        (POSTGRESQL, ['REVOKE EXECUTE ON FUNCTION drop_order(int) FROM "{{name}}"'], True),
        (POSTGRESQL, ['DROP OWNED BY "{{name}}"'], True),
        (POSTGRESQL, ['DROP USER MAPPING FOR "{{name}}" SERVER other'], True),
        (POSTGRESQL, ['-- DROP ROLE "{{name}}"'], True),
        (POSTGRESQL, ["SELECT pg_advisory_xact_lock(hashtext('{{name}}'))", CLOSE], True),
        (POSTGRESQL, ["DO $$ BEGIN EXECUTE format('REVOKE a FROM %I', '{{name}}'); END $$"], True),
        ("SELECT create_user('{{name}}', '{{password}}')", [CLOSE], True),
        (MYSQL, ["ALTER USER '{{name}}'@'%' ACCOUNT LOCK"], False),
        (MYSQL, ["CALL `tools`.kill_sessions('{{name}}'); CALL `tools`.retire('{{name}}')"], False),
        (MYSQL, ["CALL kill_sessions('{{name}}')"], True),
        (MYSQL, ["CALL drop_sessions('{{name}}')"], True),
        (MYSQL, ["REVOKE EXECUTE ON shop.* FROM '{{name}}'@'%'"], True),
        (MYSQL, ["REVOKE CREATE ROLE, DROP ROLE ON *.* FROM '{{name}}'@'%'"], True),
        ("CREATE ROLE '{{username}}'", ["ALTER ROLE '{{username}}' WITH LOGIN = false"], False),
        (MYSQL, ["# DROP USER '{{name}}'\nKILL USER '{{name}}'"], True),
        (
            "CREATE LOGIN [{{name}}] WITH PASSWORD = '{{password}}'",
            ["DROP LOGIN [{{name}}]"],
            False,
        ),
        ('{"db": "shop", "roles": []}', ['{"db": "shop"}'], False),
    ],
)
def test_check_and_the_bridge_have_the_same_doubt(creation, revocation, leaves_user):
    role = {"db_name": "c", "creation_statements": [creation], "revocation_statements": revocation}
    findings = check_revocation_statements(ROLE, role, "secrets.db")
    assert any("may still log in" in finding.message for finding in findings) == leaves_user
    stored = where_role_keeps_database_users(role).write()
    assert UserLocation.read(stored).may_keep_users == leaves_user


def test_the_advice_for_sql_server_does_not_leave_the_login():
    role = {
        "creation_statements": ["CREATE LOGIN [{{name}}] WITH PASSWORD = '{{password}}'"],
        "revocation_statements": ["DROP USER [{{name}}]"],
    }
    warning, _ = check_revocation_statements(ROLE, role, "secrets.db")
    assert "empty the role's `revocation_statements`" in warning.message
