"""Logs, switchovers, policies, backups and clients of MySQL and MariaDB."""

import os
import re
from contextlib import closing

import pytest
import requests

from tests.support.processes import eventually
from tests.support.relay import Relay
from tests.support.shops.mysql import MysqlShop
from tests.support.shops.shop import DATABASE

pytestmark = pytest.mark.backends

both = pytest.mark.parametrize("shop", ["mariadb", "mysql"], indirect=True)
_ADMIN = f"{DATABASE}_vault_admin"
_SESSIONS_OF_VAULT = f"select id from information_schema.processlist where user = '{_ADMIN}'"


def _logs(shop):
    files = (shop.folder / "second").rglob("log*")
    return "".join(file.read_text("latin-1") for file in files)


def _logs_have_the_password_of_vault(shop):
    """Only Vault knows that password, so each quoted word of its shape is tried."""
    words = set(re.findall(r"'([\w.~-]{20,64})'", _logs(shop)))
    return any(shop.accepts((_ADMIN, word)) for word in words)


@both
def test_no_working_password_is_logged_or_the_script_says_so(shop, issue):
    slow = "--slow-query-log", "--long-query-time=0", "--log-slow-admin-statements"
    files = "--log-bin=log-bin", "--slow-query-log-file=log-slow", "--general-log-file=log-all"
    shop.start_anew(*slow, *files, f"--general-log={int(shop.kind == 'mysql')}")
    shop.set_up_by_release_0_5_0()
    assert _logs_have_the_password_of_vault(shop) == (shop.kind == "mariadb")

    assert ("present password" in shop.script("setup")) == (shop.kind == "mariadb")
    (user, password), _ = issue()
    shop.execute("set global general_log = on")
    static_password = shop.script("leave", "2>/dev/null").strip()
    digests = shop.execute("select * from performance_schema.events_statements_summary_by_digest")
    logs = _logs(shop) + str(digests)
    assert user in logs
    assert password not in logs
    assert static_password not in logs
    assert not _logs_have_the_password_of_vault(shop)

    if shop.kind == "mysql":
        shop.execute("set global log_raw = on")
    assert "general log gets every password" in shop.script("setup", "--dry-run")


@both
def test_vault_leaves_a_former_primary_and_changes_nothing_there(shop, vault, issue):
    shop.set_up_by_release_0_5_0()
    login, revoke = issue()
    shop.script("setup")
    accounts = shop.accounts()
    shop.execute("set global read_only = on")
    for change in (revoke, issue, lambda: vault.put(f"database/rotate-root/{DATABASE}")):
        with pytest.raises(requests.HTTPError):
            change()
    assert "read-only" in shop.script("setup", code=3)
    assert shop.accounts() == accounts
    assert shop.accepts(login)
    eventually(lambda: not shop.execute(_SESSIONS_OF_VAULT))

    shop.execute("set global read_only = off")
    revoke()
    assert not shop.accepts(login)


@pytest.mark.parametrize("shop", ["mysql"], indirect=True)
def test_vault_follows_the_address_to_a_promoted_replica(shop, issue):
    (shop.folder / "replica").mkdir()
    with (
        closing(MysqlShop(shop.folder / "replica")) as replica,
        closing(Relay(os.getpid(), "127.0.0.2", shop.port)) as address,
    ):
        shop.add_user("copier", "replication slave on *.*")
        file, position = shop.execute("show binary log status")[0][:2]
        replica.execute(
            "set global server_id = 2",
            f"change replication source to source_host = '127.0.0.1', source_port = {shop.port},"
            f" source_ssl = 1, source_auto_position = 0, source_log_file = '{file}',"
            f" source_log_pos = {position}",
            f"start replica user = 'copier' password = '{shop.password}'",
        )
        shop.script("setup", options=f"--tls require --address 127.0.0.2:{shop.port}")
        login, revoke = issue()
        eventually(lambda: replica.accepts(login))

        shop.execute("set global read_only = on")
        replica.execute("stop replica")
        address.move_to(replica.port)
        eventually(lambda: not shop.execute(_SESSIONS_OF_VAULT))
        with replica.connect(login) as connection:
            revoke()
            with pytest.raises(shop.error):
                replica.request(connection)
        assert not replica.accepts(login)
        replica.serve(issue()[0])


def _age_passwords(shop):
    ours = f"where User = '{_ADMIN}' or User like 'v-%'"
    change = "mysql.user set password_last_changed = '2020-01-01'"
    if shop.kind == "mariadb":
        change = "mysql.global_priv set Priv = json_set(Priv, '$.password_last_changed', 1000)"
    shop.execute(f"update {change} {ours}", "flush privileges")
    shop.sh(f"vault write -f database/reset/{DATABASE} || true")


@both
def test_no_password_expires(shop, issue):
    shop.execute("set global default_password_lifetime = 1")
    shop.set_up_by_release_0_5_0()
    _age_passwords(shop)
    with pytest.raises(requests.HTTPError):
        issue()
    shop.script("setup")
    login, revoke = issue()
    _age_passwords(shop)
    shop.serve(login)
    revoke()

    shop.execute(f"alter user '{_ADMIN}' password expire")
    shop.script("setup")


@both
def test_the_printed_backup_account_dumps_everything(shop):
    output = shop.script("setup", "--dry-run").replace("<a password in quotes>", "'first'")
    shop.execute(*re.search(r"(CREATE USER \S+_backup.*);", output)[1].split(";"))
    shop.execute(f"alter user '{DATABASE}_backup' identified by '{shop.password}'")
    dump = f"{shop.dump_client.removesuffix(' --set-gtid-purged=off')} --user={DATABASE}_backup"
    shop.sh(f"{dump} --single-transaction --no-tablespaces {DATABASE} > dump")
    shop.sh(f"{dump} {re.search('dump with (.*) and this account', output)[1]} {DATABASE} > dump")
    shop.execute(f"drop database `{DATABASE}`", f"create database `{DATABASE}`")
    shop.sh(f"{shop.client} {DATABASE} < dump")
    shop.serve(shop.first_login)


@both
def test_a_strict_password_policy_is_met(shop, issue):
    if shop.kind == "mysql":
        shop.execute("install component 'file://component_validate_password'")
        shop.execute("set global password_require_current = on")
        rules = "validate_password.mixed_case_count", "validate_password.special_char_count"
    else:
        shop.start_anew("--log-bin=log-bin")
        shop.execute("install soname 'simple_password_check'")
        rules = "simple_password_check_letters_same_case", "simple_password_check_other_characters"
    shop.execute(*(f"set global {rule} = 2" for rule in rules))
    assert ("refuses hashes" in shop.script("setup")) == (shop.kind == "mariadb")
    for _ in range(10):
        shop.serve(issue()[0])
    password = shop.script("leave", "2>/dev/null").strip()
    shop.serve((f"{DATABASE}_static", password))
    if shop.kind == "mariadb":
        assert password not in _logs(shop)
        assert not _logs_have_the_password_of_vault(shop)


@both
def test_a_client_with_an_option_file_and_a_password_from_a_secret(shop):
    options = shop.folder / "client.cnf"
    comforts = "[mysql]\ntee=copy\ntable\nshow-warnings\nsafe-updates\nvertical\ncomments\n"
    options.write_text(re.sub("password=.*\n", comforts, options.read_text()))
    (shop.folder / "secret").write_text(shop.password)
    shop.client = f"""sh -c 'MYSQL_PWD=$(cat secret) exec {shop.client} "$@"' client"""
    assert "WARNING" not in shop.script("setup")
    shop.serve((f"{DATABASE}_static", shop.script("leave", "2>/dev/null").strip()))
    assert not (shop.folder / "copy").read_text()


def _log_in_as_master(shop):
    """The rights that Amazon documents for RDS. MySQL's master has them through a role."""
    rights = (
        "select, insert, update, delete, create, drop, reload, process, references, index, alter,"
        " show databases, create temporary tables, lock tables, execute, create view, show view,"
        " create routine, alter routine, create user, event, trigger, replication slave,"
        " replication client"
    )
    shop.add_user("master")
    shop.client += " --user=master"
    if shop.kind == "mariadb":
        shop.execute(f"grant {rights} on *.* to master with grant option")
        return
    rights += ", create role, drop role, application_password_admin, role_admin, set_user_id"
    shop.execute(
        "create role rds_superuser_role",
        f"grant {rights}, xa_recover_admin on *.* to rds_superuser_role with grant option",
        "grant rds_superuser_role to master",
        "set default role all to master",
    )


@pytest.mark.parametrize("shop", ["mysql"], indirect=True)
def test_a_managed_master_passes_the_proof(shop, issue):
    shop.use_version("8.0")
    shop.start_anew()
    _log_in_as_master(shop)
    for _ in ("first run", "second run"):
        assert "its open session is unusable" in shop.script("setup")
    shop.serve(issue()[0])
    shop.serve((f"{DATABASE}_static", shop.script("leave", "2>/dev/null").strip()))


@pytest.mark.parametrize("shop", ["mariadb"], indirect=True)
def test_a_master_that_cannot_end_sessions_is_told_so(shop, issue):
    _log_in_as_master(shop)
    accounts = shop.accounts()
    assert "cannot end its open sessions" in shop.script("setup", code=3)
    assert shop.accounts() == accounts

    shop.add_user(_ADMIN, "connection admin on *.*")  # as the server's provider could
    assert "DELETE HISTORY" in shop.script("setup")
    shop.serve(issue()[0])
    shop.serve((f"{DATABASE}_static", shop.script("leave", "2>/dev/null").strip()))


@both
@pytest.mark.parametrize("release", ["0.6.0", "this"])
def test_an_application_that_logs_in_as_root(shop, issue, release):
    view = "create or replace view of_root as select 1"
    shop.allowed(("root", shop.password), [view])
    if release == "0.6.0":
        assert "Stopped at: test the role" in shop.set_up_by_release_0_6_0("--user root", code=2)
    output = shop.script("setup", options="--user root")
    # That release's test has left half a user behind.
    assert output.count("WARNING") == output.count("seem to have no lease") == (release == "0.6.0")
    login, revoke = issue()
    shop.serve(login)
    assert not shop.allowed(login, ["select * from mysql.user"])
    is_listed = "view of_root, which needs SYSTEM_USER" in output
    assert is_listed == (shop.kind == "mysql")
    if is_listed:
        assert not shop.allowed(login, ["drop view of_root"])
    assert shop.allowed(("root", shop.password) if is_listed else login, [view])
    revoke()
    assert not shop.accepts(login)


@pytest.mark.parametrize("shop", ["mysql"], indirect=True)
def test_both_printed_cures_work_after_an_upgrade_to_8_4(shop, issue):
    shop.use_version("8.0")
    shop.start_anew("--default-authentication-plugin=mysql_native_password")
    shop.set_up_by_release_0_6_0()
    former, revoke = issue()
    shop.migrate(former, 1)
    shop.execute(
        f"alter user root@localhost identified with caching_sha2_password by '{shop.password}'"
    )
    shop.add_user("v-of-another-role")
    shop.shut_down()
    shop.use_version("8.4")
    shop.start()
    refusal = shop.script("setup", code=3)

    shop.shut_down()
    shop.start(re.search(r"--mysql\S+ON", refusal)[0])
    shop.serve(former)
    shop.serve(issue()[0])

    shop.shut_down()
    shop.start()
    shop.execute(*re.findall("ALTER USER .*", shop.script("setup", code=3)))
    assert "WARNING" not in shop.script("setup")
    login, _ = issue()
    revoke()
    shop.serve(login)
    assert not shop.accepts(former)


@pytest.mark.parametrize("shop", ["mysql"], indirect=True)
def test_the_certificate_of_a_stock_server_leads_to_tls_require(shop):
    shop.execute(
        "set global ssl_cert = 'server-cert.pem', global ssl_key = 'server-key.pem'",
        "set global ssl_ca = 'ca.pem'",
        "alter instance reload tls",
    )
    assert "--tls require" in shop.script("setup", "--dry-run", options="--tls verify-full")
    assert "WARNING" not in shop.script("setup", "--dry-run", options="--tls require")
    assert "--tls require" in shop.script("setup", code=3, options="--tls verify-full")
    assert '?ssl-mode=REQUIRED"' in shop.script("setup", options="--tls require")
