"""What a role's revocation leaves is read from SQL statements alone."""

from base64 import b64encode

import pytest

from bridge.model.text.statements import revocation_of

CREATE = "CREATE ROLE \"{{name}}\" LOGIN PASSWORD '{{password}}'"
DROP = 'DROP ROLE "{{name}}"'
REVOKE = 'REVOKE shop FROM "{{name}}"'
CLOSE = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = '{{name}}'"
MYSQL = "CREATE USER '{{name}}'@'10.%' IDENTIFIED BY '{{password}}'"
ANY_HOST = "CREATE USER '{{name}}' IDENTIFIED BY '{{password}}'"
CONTAINED = "CREATE USER [{{name}}] WITH PASSWORD = '{{password}}'"
LOGIN = "CREATE LOGIN [{{name}}] WITH PASSWORD = '{{password}}'; CREATE USER [{{name}}]"


def _revocation(creation, statements):
    return revocation_of({"creation_statements": [creation], "revocation_statements": statements})


@pytest.mark.parametrize(
    ("creation", "statements", "user"),
    [
        (CREATE, [REVOKE], "stays"),
        (CREATE, [f"{REVOKE}; -- {DROP}"], "stays"),
        (CREATE, ['REVOKE EXECUTE ON FUNCTION f(int) FROM "{{name}}"', CLOSE], "stays"),
        (CREATE, ["DO $$ BEGIN EXECUTE format('REVOKE a FROM %I', '{{name}}'); END $$"], "stays"),
        (CREATE, ["SELECT admin.clean_up('{{name}}')"], "unknown"),
        (CREATE, ["ALTER ROLE \"{{name}}\" PASSWORD 'other'"], "unknown"),
        (CREATE, [REVOKE, DROP], "gone"),
        (CREATE, [b64encode(DROP.encode()).decode()], "gone"),
        (CREATE, [], "gone"),  # Vault's own statements drop the user
        ('{"db": "shop", "roles": []}', ['{"db": "shop"}'], "gone"),
        (MYSQL, ["DROP USER IF EXISTS '{{name}}'@'%'"], "stays"),
        (MYSQL, [], "stays"),
        (MYSQL, ["REVOKE ALL ON *.* FROM '{{name}}'@'10.%'", "DROP USER '{{name}}'"], "stays"),
        (f"{MYSQL}; {ANY_HOST}", ["DROP USER '{{name}}'@'10.%'"], "stays"),
        (f"{MYSQL}; {ANY_HOST}", ["DROP USER `{{name}}`@`10.%`, '{{username}}'"], "gone"),
        (ANY_HOST, [], "gone"),
        (MYSQL, ["CALL tools.retire('{{name}}')"], "gone"),
        (MYSQL, ["CALL tools.clean_up('{{name}}')"], "unknown"),
        (MYSQL, ["DELETE FROM mysql.user WHERE User = '{{name}}'"], "unknown"),
        (LOGIN, ["DROP USER [{{name}}]"], "stays"),
        (LOGIN, ["DROP USER [{{name}}]", "DROP LOGIN [{{name}}]"], "gone"),
        (LOGIN, ["ALTER LOGIN [{{name}}] DISABLE"], "gone"),
        (LOGIN, ["EXEC dbo.clean_up N'{{name}}'"], "unknown"),
        (LOGIN, [], "gone"),
        (CONTAINED, ["DROP USER [{{name}}]"], "gone"),
    ],
)
def test_a_user_is_known_to_stay_only_if_each_statement_is_readable(creation, statements, user):
    revocation = _revocation(creation, statements)
    assert (revocation.may_keep_user, revocation.keeps_user) == (user != "gone", user == "stays")


@pytest.mark.parametrize(
    ("creation", "statements", "stay"),
    [
        (CREATE, [], True),
        (CREATE, [DROP], True),
        (CREATE, [CLOSE, DROP], False),
        (CREATE, ["SELECT drop_user('{{name}}')"], False),
        (ANY_HOST, [], True),
        (ANY_HOST, ["DROP USER '{{name}}'; KILL USER '{{name}}'"], False),
        (LOGIN, [], False),
    ],
)
def test_open_sessions_are_known_to_stay(creation, statements, stay):
    assert _revocation(creation, statements).keeps_sessions is stay
