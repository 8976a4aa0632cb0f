"""Owners on PostgreSQL: what moves, what stays, and what a restore undoes."""

import re
from contextlib import closing
from pathlib import Path

import psycopg
import pytest

from tests.support.processes import free_port
from tests.support.shops.shop import DATABASE, USER

pytestmark = [pytest.mark.backends, pytest.mark.parametrize("shop", ["postgresql"], indirect=True)]

# Objects that rely on rights which only the present user has.
_OF_OTHERS = f"""
create table rates (id int); grant select on rates to "{USER}";
create table zones (id int); create role readers role "{USER}"; grant select on zones to readers;
set role "{USER}";
create view local_rates as select rates.id from rates, zones;
create view best_rates as select id from local_rates;
create table tenants as select 1 as id;
alter table tenants enable row level security, force row level security;
create policy own on tenants to "{USER}" using (true);
create view tenant as select id from tenants;
create schema "{USER}" create table notes (id int);
"""
_USES_THEM = "select from best_rates, notes; select 1 / count(*) from tenant"

_AFTER_EACH_STATEMENT = f"""
create sequence probes;
create function probe() returns event_trigger language plpgsql set search_path = public as $$ begin
  if session_user <> 'postgres' then return; end if;
  perform nextval('probes');
  set role "{USER}";
  insert into orders default values;
  perform total(), count(*) from offers;
  reset role;
end $$;
create event trigger probe on ddl_command_end execute function probe();
"""


def test_the_application_works_after_every_statement(shop):
    shop.execute(_AFTER_EACH_STATEMENT)
    shop.script("setup")
    assert shop.server.rows("select last_value > 15 from probes", database=DATABASE) == [(True,)]
    assert not re.search("takes over|ALTER .* OWNER TO", shop.script("setup", "--dry-run"))


def test_the_printed_remedies_complete_the_move(shop, issue):
    shop.execute(_OF_OTHERS)
    shop.environ["PGOPTIONS"] = "-c default_transaction_read_only=on"
    foreseen = re.findall("remedy: (.*)", shop.script("setup", "--dry-run"))
    del shop.environ["PGOPTIONS"]
    remedies = re.findall("remedy: (.*)", shop.script("setup"))
    assert remedies == foreseen
    with shop.connect(shop.first_login) as connection:
        connection.execute(_USES_THEM)

    for remedy in remedies:
        if remedy.startswith(("ALTER", "GRANT")) and "OWNER TO" not in remedy:
            shop.execute(remedy)
    staying = re.findall(r"  (\S+),? .*\n +remedy", shop.script("setup"))
    assert staying == ["GRANT", "OWNER", "pg_cancel_backend,", "public.rates,", "public.zones,"]
    with shop.connect(issue()[0]) as connection:
        connection.execute(_USES_THEM)
        connection.execute("alter extension citext update; create table public.bills ()")
        assert connection.execute("show work_mem").fetchone() == ("8MB",)
    with shop.connect(("reporter", shop.password)) as connection:
        connection.execute("select from bills")


@pytest.mark.parametrize("flags", ["--create --dbname postgres", f"--no-owner --dbname {DATABASE}"])
def test_a_dump_from_before_the_move_is_repaired(shop, issue, flags):
    shop.dump()
    shop.script("setup")
    login, revoke = issue()
    shop.execute(f'revoke "{DATABASE}_owner" from "{USER}"')
    shop.script("setup")
    with pytest.raises(psycopg.errors.InsufficientPrivilege):
        shop.serve(shop.first_login)  # it stays retired

    shop.sh(f"dropdb --force {DATABASE}")
    shop.script("setup", code=3)
    if "--create" not in flags:
        shop.sh(f"createdb {DATABASE}")
    shop.sh(f"pg_restore {flags} dump")
    with shop.long_report():
        shop.script("setup", code=3)
    shop.script("setup")
    shop.migrate(login, 1)
    shop.serve(login)
    shop.report()
    revoke()


def test_a_client_whose_socket_takes_no_password(shop):
    rules = "local all postgres trust\nlocal all all peer\nhostssl all all 127.0.0.1/32 md5\n"
    (shop.server.folder / "data/pg_hba.conf").write_text(rules)
    shop.execute("select pg_reload_conf()")
    shop.client = f"env -i psql -U postgres -h {shop.server.sockets} -p {shop.port}"
    shop.script("setup")


@pytest.mark.parametrize("actions", [("setup", "leave"), ("leave",)])
def test_the_setup_of_release_0_4_0_is_adopted(shop, vault, actions):
    shop.sh((Path(__file__).parent / "release_0_4_0/postgresql.sh").read_text())
    vault.put("database/roles/shop", default_ttl="200h")
    role = vault.get("database/roles/shop")
    options = "--database shop --user postgres"
    for action in actions:
        shop.script(action, options=options)
    adopted = vault.get("database/roles/shop")
    assert ("COMMIT" in adopted.pop("revocation_statements")[0]) == ("setup" in actions)
    del role["revocation_statements"]
    assert adopted == role
    shop.script("leave", "--remove-access", options=options)
    assert {name for name in shop.accounts() if "shop" in name} == {"shop_owner", "shop_static"}


def test_a_client_on_the_former_server_does_not_lock_vault_out(shop, vault, issue):
    shop.script("setup")
    with closing(shop.server) as former:
        shop.port = free_port()
        shop.start_empty(shop.folder / "second")
        shop.environ |= former.environ()
        shop.script("setup", "--new-address", code=3, options="--mount database2")
        vault.put(f"database/reset/{DATABASE}")
        issue()[1]()
        assert not former.rows("select from pg_roles where rolname ~ '^probe'")


def test_an_owners_habits_that_fail_are_listed_with_remedies(shop, issue):
    shop.server.execute(f'create database queue owner "{USER}"')
    shop.server.execute(f'set role "{USER}"; create table jobs ()', database="queue")
    output = shop.script("setup")
    login, _ = issue()
    with shop.connect(login) as connection, shop.connect(login) as other:
        cancel = f"select pg_cancel_backend({other.info.backend_pid})"
        for statement in (cancel, f'alter table orders owner to "{USER}"'):
            with pytest.raises(psycopg.errors.InsufficientPrivilege):
                connection.execute(statement)
        before, after = re.search("run (.*) before, and (.*) after", output).groups()
        connection.execute(f"{before}; {cancel}; {after}")
        connection.execute("alter table orders " + re.search(r"write (OWNER TO \w+)", output)[1])

    read = "PGUSER={} PGPASSWORD={} psql queue -c 'table jobs'"
    assert "denied" in shop.sh(read.format(*login), code=1)
    assert "WARNING" not in shop.script("setup", options=re.search(r"--database \w+", output)[0])
    shop.sh(read.format(*issue(role="queue")[0]))
    shop.serve(login)


def test_row_security_that_spares_the_owner_is_listed(shop):
    shop.execute("alter table orders enable row level security")
    assert "public.orders FORCE ROW LEVEL SECURITY" in shop.script("setup", "--dry-run")


def test_the_application_can_use_the_tables_of_migrations_that_follow_the_remedies(shop, issue):
    shop.execute(
        f'alter role "{USER}" superuser; create user migrator;'
        "create schema other authorization migrator create table rates ();"
        f'grant usage on schema other to "{USER}"'
    )
    output = shop.script("setup")

    def advised(subject, pattern):
        remedy = "".join(re.findall(rf"(?m)^  {subject}.*\n +remedy: (.*)", output))
        return "".join(re.findall(pattern, remedy))

    with shop.connect(shop.first_login) as connection:
        switch = advised("extension citext", "SET ROLE .*?;")
        connection.execute(f"alter extension citext update; {switch} create table a (id serial)")
    switch = advised("the server-wide", "SET ROLE .*?;")
    shop.execute(f"create extension file_fdw; {switch} create table b (id serial)")
    grantees = advised("GRANT", "write TO (.*)") or f'"{USER}"'
    shop.execute(f"set role migrator; create table other.c (); grant all on other.c to {grantees}")

    with shop.connect(issue()[0]) as connection:
        shop.request(connection)
        for table in ("a", "b", "other.c"):
            connection.execute(f"insert into {table} default values")
        connection.execute("alter table a add extra int; alter table b add extra int")
