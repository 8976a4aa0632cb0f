"""Roles that the test servers cannot make: imported by Vault Enterprise, or of other databases."""

from base64 import b64encode
from dataclasses import replace
from types import SimpleNamespace

import pytest

from bridge.errors import VaultRefused, VaultUnreachable
from bridge.model.reporting.findings import Level
from bridge.model.versions.documents import NEVER_ROTATED
from bridge.servers.vault.roles import StaticRoleClient
from bridge.sources.database.kind import check_revocation_statements
from bridge.sources.static.kind import check_static_roles
from bridge.sources.static.source import StaticRoles
from tests.support.builders import ROLE, desired_of, leased

ALONE = StaticRoles("", "database", ("a",))


def statics(**data):
    return StaticRoleClient(SimpleNamespace(read=lambda *_, **__: {"data": data}))


def test_the_password_of_a_role_that_was_never_rotated_is_not_mirrored():
    client = statics(username="a", password="", rotation_period=3600)
    document = client.roles(ALONE)
    assert document.roles["a"].rotated == NEVER_ROTATED
    with pytest.raises(VaultRefused, match="vault write -f database/rotate-role/a"):
        client.password(ALONE, "a")
    desired = desired_of(secrets=[replace(leased(), source=ALONE)])
    assert next(check_static_roles(ALONE, document, desired)).level == Level.ERROR


def test_an_answer_without_a_role_is_not_a_role_that_was_never_rotated():
    with pytest.raises(VaultUnreachable):
        statics(status="ok").roles(ALONE)


POSTGRESQL = """create user "{{name}}" with encrypted password '{{password}}';"""


@pytest.mark.parametrize(
    ("creation", "words"),
    [
        (POSTGRESQL, "pg_terminate_backend"),
        (b64encode(POSTGRESQL.encode()).decode(), "pg_terminate_backend"),
        ("CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}';", "`KILL`"),
        ("CREATE LOGIN [{{name}}] WITH PASSWORD = '{{password}}';", "not checked"),
    ],
)
def test_the_remedy_for_open_connections_fits_the_database(creation, words):
    (finding,) = check_revocation_statements(
        ROLE, {"creation_statements": [creation]}, "secrets.db"
    )
    assert words in finding.message


@pytest.mark.parametrize(
    ("creation", "known"),
    [
        (['["~shop:*", "+@read"]'], True),
        (["~*", "+get"], True),
        (['{"db": "admin", "roles": [{"role": "read"}]}'], False),
    ],
)
def test_redis_closes_connections_by_itself(creation, known):
    findings = list(
        check_revocation_statements(ROLE, {"creation_statements": creation}, "secrets.db")
    )
    assert [finding.level for finding in findings] == ([] if known else [Level.NOTE])


@pytest.mark.parametrize(
    ("revocation", "warnings"),
    [
        ("DROP USER '{{name}}'@'%'; KILL USER '{{name}}'", []),
        ("CALL kill_and_drop('{{name}}')", []),
        ("KILL USER '{{name}}'", ["does not drop"]),
        ("DROP USER '{{name}}'@'%'; KILL HARD QUERY USER '{{name}}'", ["connections open"]),
        ("REVOKE ALL ON *.* FROM '{{name}}'@'%'", ["does not drop", "connections open"]),
    ],
)
def test_a_revocation_in_mysql_must_drop_the_user_and_close_its_connections(revocation, warnings):
    creation = "CREATE USER '{{name}}'@'%' IDENTIFIED BY '{{password}}'"
    role = {"creation_statements": [creation], "revocation_statements": [revocation]}
    for finding, phrase in zip(
        check_revocation_statements(ROLE, role, "secrets.db"), warnings, strict=True
    ):
        assert phrase in finding.message
