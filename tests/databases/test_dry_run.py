"""The dry run prints the statements that the server then logs for the real run."""

import re

import pytest

from tests.support.shops.shop import DATABASE, USER

pytestmark = pytest.mark.backends

postgresql = pytest.mark.parametrize("shop", ["postgresql"], indirect=True)

# Statements that only read, or only concern their own session. All others must be in the dry run.
_HARMLESS = re.compile(
    r"(\s*--.*\n)*\s*(SELECT|WITH|SHOW|USE|DO 0|SET(?! (GLOBAL|PERSIST|PASSWORD)\b))\b",
    re.IGNORECASE,
)
_PASSWORD = re.compile(r"'SCRAM-SHA-256\$[^']*'|'<hash>'|'<password>'|<secret>")


def _changes(text):
    """Return the statements, and the parts of a routine, without layout and passwords."""
    text = _PASSWORD.sub("?", re.sub("-- .*|DELIMITER .*", "", text))
    parts = (" ".join(part.split()) for part in re.split(";|//", text))
    return [part for part in parts if part and not _HARMLESS.match(part)]


def _dry_run(shop, options=""):
    """Return the client's statements, and the role's two fields."""
    output = shop.script("setup", "--dry-run", options=options)
    assert "Pw-" not in output
    assert "Server-wide rights" in output
    statements, _ = output.partition("\n")[2].split("\nWith this setup:")
    statements = re.sub(r"-- only if the server refuses.*\n(.+\n)+", "", statements)
    return re.split(r"-- Vault's \w+_statements.*\n", statements)


def _compare(shop, vault, take_log, options="", code=0):
    take_log(shop)
    statements, creation, revocation = _dry_run(shop, options)
    assert set(_changes(take_log(shop))) <= {"BEGIN READ ONLY", "ROLLBACK"}
    shop.script("setup", options=options, code=code)
    assert _changes(statements) == _changes(take_log(shop)) != []
    if not code:  # else the script has removed the new role again
        _compare_role(vault, creation, revocation)


def _compare_role(vault, creation, revocation):
    role = vault.get(f"database/roles/{DATABASE}")
    assert creation.split() == " ".join(role["creation_statements"]).split()
    assert revocation.split() == " ".join(role["revocation_statements"]).split()


def _postgresql_log(shop):
    """Return the client's statements since the last call."""
    log = shop.server.folder / "log"
    entry = rf"^{shop.environ['PGUSER']} LOG:  statement: (.*\n(?:\t.*\n)*)"
    statements = re.findall(entry, log.read_text(), re.MULTILINE)
    shop.execute("alter system set log_statement = 'all'")
    shop.execute("alter system set log_line_prefix = '%u '")
    shop.execute("select pg_reload_conf()")
    log.write_text("")
    return ";".join(each for each in statements if not _HARMLESS.match(each))


def _mysql_log(shop):
    """Return the client's statements since the last call."""
    rows = shop.execute(
        "select argument from mysql.general_log"
        " where command_type = 'Query' and user_host like 'root[root]%'"
    )
    shop.execute("set global log_output = 'TABLE', general_log = on", "truncate mysql.general_log")
    statements = [statement.decode() for (statement,) in rows]
    return "\n;".join(each for each in statements if not _HARMLESS.match(each))


_RIGHTS = f"""
create role readers role "{USER}", reporter;
create schema other create table rates (id int);
grant usage on schema other to "{USER}"; grant select on other.rates to "{USER}";
grant connect, temporary on database "{DATABASE}" to reporter;
create view local_rates as table other.rates; alter view local_rates owner to "{USER}";
create schema authorization "{USER}" create table notes (id int);
create policy own on orders to "{USER}" using (true);
revoke delete on orders from "{USER}";
alter role "{USER}" set statement_timeout = 90000; alter role "{USER}" set shop.tenant = 7;
alter role "{USER}" connection limit 30; alter database "{DATABASE}" set work_mem = '5MB';
"""


@postgresql
@pytest.mark.parametrize(
    ("client", "user", "attribute"),
    [
        ("postgres", USER, "login"),
        ("postgres", USER, "bypassrls"),
        ("postgres", "reporter", "login"),
        ("postgres", "reporter", "createdb"),
        ("master", USER, "login"),
        ("master", "reporter", "login"),
    ],
)
def test_a_first_and_a_second_run_on_postgresql(shop, vault, client, user, attribute):
    shop.execute(f'{_RIGHTS} alter role "{user}" {attribute}')
    shop.execute(f"create user master createrole createdb password '{shop.environ['PGPASSWORD']}'")
    shop.execute("grant usage on schema other to master")
    shop.environ["PGUSER"] = client
    # `master` cannot grant what the application may use in `other`, so the script's test fails.
    code = 3 if (client, user) == ("master", USER) else 0
    for _ in ("first run", "second run"):
        _compare(shop, vault, _postgresql_log, f"--user {user}", code)


@postgresql
def test_repairs_on_postgresql(shop, vault):
    shop.execute(f'revoke delete on orders from "{USER}"')
    shop.execute(f'alter role "{USER}" set statement_timeout = 90000')
    shop.dump()
    shop.set_up_by_release_0_5_0()
    _compare(shop, vault, _postgresql_log)
    for flags in ("", "--no-owner"):
        shop.execute(f'revoke "{DATABASE}_owner" from "{USER}"')
        shop.sh(f"dropdb -f {DATABASE}; createdb {DATABASE}; pg_restore {flags} -d {DATABASE} dump")
        _compare(shop, vault, _postgresql_log)


@postgresql
def test_the_summary_has_the_lifetimes_and_repeats_no_statement(shop, vault):
    statements, summary = shop.script("setup", "--dry-run").split("With this setup:")
    assert "public.orders" in statements
    assert "public.orders" not in summary
    assert re.search("default_ttl=168h.*max_ttl=720h", summary)
    shop.script("setup")
    vault.put(f"database/roles/{DATABASE}", default_ttl="90m", max_ttl=0)
    assert re.search("default_ttl=1h30m.*the engine's max_ttl", shop.script("setup", "--dry-run"))


@postgresql
def test_a_missing_database_is_not_created(shop):
    assert "Not shown" in shop.script("setup", "--dry-run", options="--database absent")
    assert not shop.server.rows("select from pg_database where datname = 'absent'")


@pytest.mark.parametrize("shop", ["mysql"], indirect=True)
def test_a_first_run_and_a_repair_on_mysql(shop, vault, issue):
    _compare(shop, vault, _mysql_log)
    issue()
    _, revoke = issue()
    shop.execute("create database other", f"grant select on other.* to '{USER}'")
    shop.sh(f"{shop.dump_client} --all-databases > dump")
    revoke()
    shop.sh(f"{shop.client} < dump")
    shop.execute(f"create definer = 'v-lost' view `{DATABASE}`.orphan as select 1")
    _compare(shop, vault, _mysql_log)


@pytest.mark.parametrize("shop", ["postgresql", "mariadb", "mysql", "mongodb"], indirect=True)
def test_the_printed_statements_are_few_and_make_the_same_accounts(shop, vault):
    before = shop.accounts()
    statements, creation, revocation = _dry_run(shop)
    assert shop.accounts() == before
    assert (statements + creation + revocation).count("\n") < 180  # three pages
    (shop.folder / "printed.js").write_text(re.sub("(?m)^--.*", "", statements))
    reads = {"mongodb": "--file", "postgresql": f"-v ON_ERROR_STOP=1 {DATABASE} <"}
    shop.sh(f"{shop.client} {reads.get(shop.kind, '<')} printed.js")
    accounts = shop.accounts()
    shop.script("setup")
    assert shop.accounts() == accounts
    _compare_role(vault, creation, revocation)
