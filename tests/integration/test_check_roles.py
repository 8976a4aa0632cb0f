"""``check``'s findings on a database role match the behaviour of Vault and PostgreSQL."""

import psycopg
import pytest


def _messages(lab, level, code):
    findings = lab.json("check", code=code)["findings"]
    return [finding["message"] for finding in findings if finding["level"] == level]


def test_the_smallest_limit_is_the_lifetime(lab, database, leased_database):
    leased = leased_database(services=(), default_ttl="1h", max_ttl="9000h")
    assert "leases of 1h, renewable up to 32d" in lab.cli("check")
    lab.vault.put("sys/auth/token/tune", max_lease_ttl="72h")
    try:
        assert "up to 3d; `max_lease_ttl` of the mount auth/token/" in lab.cli("check")
    finally:
        lab.vault.put("sys/auth/token/tune", max_lease_ttl="system")
    lab.vault.put(f"auth/token/roles/{leased.token_role}", token_explicit_max_ttl="5h")
    assert "up to 5h; `token_explicit_max_ttl`" in lab.cli("check")

    lab.vault.put(f"sys/mounts/{database.mount}/tune", max_lease_ttl="10m")
    assert database.issue("app")["lease_duration"] == 600
    (error,) = _messages(lab, "error", 3)
    assert "live 10m" in error
    assert f"`max_lease_ttl` of the mount {database.mount}/" in error
    (lease,) = lab.sync().conditions[0].leases
    assert lease.max_expiry == pytest.approx(lease.lease_expires_at, abs=5)


def test_the_servers_own_limit_counts_without_a_tuned_mount(lab, leased_database):
    leased_database(services=(), default_ttl="9000h", max_ttl="9000h", custody=False)
    assert "leases of 32d, renewable up to 32d" in lab.cli("check")


def test_username_and_password_in_two_secrets_are_an_error(lab, database, leased_database):
    leased_database(services=(), default_ttl="1h")
    role = {"mount": database.mount, "role": "app"}
    lab.leased("user", {}, role, template="{{ fields | tojson }}")
    assert not _messages(lab, "error", 0)  # two whole logins
    lab.leased("user", {}, role, template="{{ username }}")
    lab.leased("db", {}, role, template="{{ fields['password'] | urlencode }}")
    (error,) = _messages(lab, "error", 3)
    assert f"{lab.name('db')} lacks the username and {lab.name('user')} lacks the password" in error

    lab.remove_from_config("user")
    lab.service("api", replicas=0)
    files = {"user": {"field": "username"}, "password": {"field": "password"}}
    lab.leased("db", {"api": {}}, role, files=files)
    assert not _messages(lab, "error", 0)
    lab.leased("db", {"api": {"file": "password"}}, role, files=files)
    (error,) = _messages(lab, "error", 3)
    assert "none of its files has the username" in error


def test_a_static_pair_needs_its_username_and_closes_no_connection(lab, database, leased_database):
    leased_database(services=(), static=("a", "b"))
    assert "rotating a or b leaves its connections open" in lab.cli("check")
    lab.leased("db", {}, {"mount": database.mount, "roles": ["a", "b"]}, template="{{ password }}")
    (error,) = _messages(lab, "error", 3)
    assert "lacks the username" in error


@pytest.mark.parametrize("terminates", [True, False])
def test_check_warns_exactly_if_a_revoked_user_can_still_write(
    lab, postgres, database, leased_database, terminates
):
    leased_database(services=(), default_ttl="1h")
    if not terminates:
        drop = '/* no pg_terminate_backend */ DROP ROLE "{{name}}";'
        lab.vault.put(f"{database.mount}/roles/app", revocation_statements=[drop])
    issued = database.issue("app")
    login = {"user": issued["username"], "password": issued["password"], "dbname": database.name}
    with psycopg.connect(host=postgres.host, port=postgres.port, autocommit=True, **login) as db:
        db.execute("create table orders (id int)")
        database.revoke(issued["lease_id"])
        assert not database.users()
        if terminates:
            with pytest.raises(psycopg.OperationalError):
                db.execute("insert into orders values (1)")
        else:
            assert db.execute("insert into orders values (1)").rowcount == 1
    assert ("leaves its connections open" in lab.cli("check")) != terminates
