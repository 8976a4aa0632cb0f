"""Answers that depend on PgBouncer's version; ``tests/backends`` has a real one."""

import pytest

from bridge.servers.database_login import means_credential_is_refused

CACHED = "server login has been failing, cached error: {} (server_login_retry)"


@pytest.mark.parametrize(
    ("code", "message", "refuses"),
    [
        ("08P01", "SASL authentication failed", True),
        ("08P01", "no such user", True),
        ("28P01", 'password authentication failed for user "v-api"', True),
        ("08P01", CACHED.format('role "v-api" does not exist'), True),
        ("28P01", 'password authentication failed for user "lookup"', False),
        ("08P01", CACHED.format('role "lookup" does not exist'), False),
        ("08P01", CACHED.format("connect failed"), False),
        ("28000", 'no pg_hba.conf entry for host "10.0.0.2", user "v-api"', False),
        ("08P01", "login rejected", False),
        ("08P01", "LDAP authentication failed", False),
        ("08P01", "certificate authentication failed", False),
        ("08P01", "query_wait_timeout", False),
    ],
)
def test_only_a_refusal_of_this_user_blames_the_credential(code, message, refuses):
    assert means_credential_is_refused({"C": code, "M": message}, "v-api") == refuses
