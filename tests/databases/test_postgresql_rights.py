"""On PostgreSQL, Vault's users may do what the present user may: no more, and no less."""

import re

import psycopg
import pytest

from tests.support.shops.shop import DATABASE, USER

pytestmark = pytest.mark.parametrize("shop", ["postgresql"], indirect=True)
weekly = pytest.mark.backends

_ROLE = f"database/roles/{DATABASE}"
_ACTS = f'alter role member set role "{USER}"'
_RIGHTS = f"""
create schema "Other, s" create table rates (id int, margin int);
grant usage on schema "Other, s" to "{USER}", writer;
grant select (id) on "Other, s".rates to "{USER}";
create table "Other, s".own (); alter table "Other, s".own owner to "{USER}";
alter role writer set search_path = "Other, s", public; alter role writer set work_mem = '5MB';
alter role writer in database "{DATABASE}" set work_mem = '6MB';
alter role writer set application_name = 'it''s; me'; alter role writer connection limit 30;
set role "{USER}";
create table ledger as select 1 as id, 2 as sum; revoke delete, update on ledger from "{USER}";
grant update (sum) on ledger to "{USER}"; grant select, insert on ledger, orders to writer;
grant usage on orders_id_seq to writer;
create table notes as select unnest(array['writer', 'other', 'hidden']) as author;
alter table notes enable row level security, force row level security;
grant select on notes to writer;
create policy own on notes to writer using (author = current_user);
create policy every on notes to "{USER}", reporter using (true);
create policy but on notes as restrictive to "{USER}", reporter using (author <> 'hidden');
alter default privileges revoke truncate on tables from "{USER}";
reset role;
"""
_STATEMENTS = (
    *("table ledger", "delete from ledger", "update ledger set id = 2", "drop table ledger"),
    *("update ledger set sum = 3", "insert into orders default values", "table notes", "table log"),
    *('select id from "Other, s".rates', 'table "Other, s".rates', 'create table "Other, s".x ()'),
    *("create schema x", "create table public.x ()", "create table public.x (); truncate x"),
    *("create role x", "show work_mem", "show search_path", "show application_name"),
    *("show shop.tenant", "select rolconnlimit from pg_roles where rolname = session_user"),
    *("show statement_timeout", "set role none; delete from ledger"),
)


def _outcomes(shop, login):
    outcomes = {}
    with shop.connect(login) as connection:
        for statement in _STATEMENTS:
            try:
                with connection.transaction(force_rollback=True):
                    cursor = connection.execute(statement)
                    outcomes[statement] = cursor.description and cursor.fetchall()
            except psycopg.Error as error:
                outcomes[statement] = error.sqlstate
    return outcomes


def _add_rights(shop):
    shop.execute(f"create user writer password '{shop.password}'; {_RIGHTS}")


def _live_through(shop, issue, names):
    """Move each user in under its name, lock it, and leave."""
    before = {user: _outcomes(shop, (user, shop.password)) for user in names}
    for user, name in names.items():
        output = shop.script("setup", options=f"--kind postgres --user {user} --name {name}")
        assert "WARNING" not in output
        assert f"{user} can still log in" in output
    for user, name in names.items():
        assert _outcomes(shop, (user, shop.password)) == before[user]
        shop.execute(f'alter role "{user}" nologin')
        login, revoke = issue(role=name)
        output = shop.script("setup", options=f"--user {user} --name {name}")
        assert "WARNING" not in output
        assert f"{user} cannot log in" in output
        assert _outcomes(shop, login) == before[user]
        revoke()
        assert _outcomes(shop, shop.leave(name)) == before[user]


@pytest.mark.parametrize(
    "user",
    [
        pytest.param("writer", marks=pytest.mark.delivery),
        pytest.param("reporter", marks=weekly),
        pytest.param(USER, marks=weekly),
    ],
)
def test_the_same_statements_succeed_and_fail(shop, issue, user):
    _add_rights(shop)
    shop.execute(f'alter role "{user}" set shop.tenant = 7')
    _live_through(shop, issue, {user: DATABASE})


@weekly
@pytest.mark.parametrize("version", [13, 18])
def test_a_master_gives_three_users_a_role_each(shop, issue, postgresql_of, version):
    shop.close()
    shop.start_empty(shop.folder / "second", postgresql_of(version))
    shop.create_schema()
    _add_rights(shop)
    shop.execute(
        f"create user master createrole createdb password '{shop.password}';"
        f'grant "{USER}", writer, reporter to master with admin option;'
        'alter schema "Other, s" owner to master; alter table "Other, s".rates owner to master;'
        "alter role reporter createdb"
    )
    shop.environ |= {"PGUSER": "master", "PGPASSWORD": shop.password}
    _live_through(shop, issue, {"writer": "shop", USER: "shop_schema", "reporter": "shop_reports"})


@weekly
def test_server_wide_rights_are_listed_and_not_passed_on(shop, issue):
    shop.execute("alter role reporter createrole; grant pg_read_server_files to reporter")
    output = shop.script("setup", options="--user reporter")
    assert "the server: CREATEROLE" in output
    assert "role pg_read_server_files: membership" in output
    with shop.connect(shop.first_login) as connection:
        connection.execute("create table later ()")
    with shop.connect(issue()[0]) as connection:
        connection.execute("select from prices, later")
        for statement in ("create role x", "set role reporter", "table orders"):
            with pytest.raises(psycopg.errors.InsufficientPrivilege):
                connection.execute(statement)


@weekly
@pytest.mark.parametrize(("first", "second"), [(USER, "reporter"), ("reporter", USER)])
def test_two_users_do_not_share_a_name(shop, first, second):
    shop.script("setup", options=f"--user {first}")
    assert "another --name" in shop.script("setup", code=3, options=f"--user {second}")


@weekly
def test_the_proof_fails_on_a_gained_right(shop, vault):
    shop.execute(f'create role "{DATABASE}_owner" in role pg_read_all_data; create table wages ()')
    for _ in ("first run", "second run"):
        assert "public.wages" in shop.script("setup", code=3)
        shop.sh(f"vault read {_ROLE}", code=2)

    shop.execute(f'drop role "{DATABASE}_owner"')
    shop.script("setup")
    added = 'GRANT pg_read_all_data TO "{{name}}"'
    vault.put(_ROLE, creation_statements=[*vault.get(_ROLE)["creation_statements"], added])
    assert "public.wages" in shop.script("setup", code=3)


def _add_member(shop, statement):
    shop.execute(f"""create user member password '{shop.password}' in role "{USER}"; {statement}""")
    shop.serve(("member", shop.password))


@pytest.mark.parametrize(
    "statement",
    [
        pytest.param(f'{_ACTS}; alter role "{USER}" createdb', marks=pytest.mark.delivery),
        pytest.param(f'{_ACTS}; alter role "{USER}" superuser', marks=weekly),
        pytest.param(
            f'alter role member noinherit; alter database "{DATABASE}" set role "{USER}";'
            "alter role postgres set role none",
            marks=weekly,
        ),
    ],
    ids=["createdb", "superuser", "by the database"],
)
def test_a_member_is_refused_in_favour_of_the_role_that_it_acts_as(shop, issue, statement):
    _add_member(shop, statement)
    accounts = shop.accounts()
    for flags in ("--dry-run", ""):
        output = shop.script("setup", flags, code=3, options="--user member")
    assert shop.accounts() == accounts
    shop.script("setup", options=re.search(r"--user [\w-]+", output)[0])
    shop.serve(issue()[0])
    shop.serve(("member", shop.password))


@weekly
def test_a_member_of_a_plain_role_passes_on_that_it_acts_as_it(shop, issue):
    _add_member(shop, f"{_ACTS}; alter role member noinherit")
    assert "may use no table" not in shop.script("setup", options="--user member")
    shop.serve(issue()[0])


@weekly
@pytest.mark.parametrize("attribute", ["createdb", "superuser"])
def test_the_proof_fails_until_the_tables_can_be_used(shop, issue, attribute):
    _add_member(shop, f'alter role "{USER}" {attribute}')
    stays = shop.script("setup", "--dry-run", options="--user member")
    assert re.search(f'the (membership in|use of the tables of) "{USER}"', stays)
    for _ in ("first run", "second run"):
        output = shop.script("setup", code=3, options="--user member")
        assert "public.orders: DELETE, INSERT, SELECT, UPDATE" in output
        shop.sh(f"vault read {_ROLE}", code=2)

    group = re.search(r"grant it to (\S+),", output)[1]
    for kind in ("tables", "sequences"):
        shop.execute(f'grant all on all {kind} in schema public to "{group}"')
    shop.script("setup", options="--user member")
    shop.serve(issue()[0])


@weekly
def test_no_read_is_claimed_without_a_table(shop):
    shop.execute("drop schema public cascade; create schema public")
    assert "logs in, by password" in shop.script("setup")


@weekly
def test_a_policy_on_the_users_name_is_listed(shop):
    shop.execute(
        "alter table orders enable row level security, force row level security;"
        "create policy own on orders using (note::text = current_user)"
    )
    assert "policy own on public.orders" in shop.script("setup", "--dry-run")
    assert "the same rights" not in shop.script("setup")


@weekly
def test_a_revoked_right_stays_revoked_in_a_restore_without_owners(shop, issue):
    shop.execute(f'revoke delete on orders from "{USER}"')
    shop.script("setup")
    shop.dump()
    shop.sh(f"dropdb -f {DATABASE}; createdb {DATABASE}; pg_restore -O -d {DATABASE} dump")
    shop.script("setup")
    with shop.connect(issue()[0]) as connection:
        shop.request(connection)
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            connection.execute("delete from orders")


@weekly
def test_an_administrators_tables_are_not_taken_for_a_restore(shop):
    shop.execute("drop schema public cascade; create schema public")
    shop.script("setup")
    shop.execute(f'create table wages (); grant select on wages to "{USER}"')
    assert "would gain DROP" in shop.script("setup", code=3)


@weekly
def test_the_setup_of_release_0_5_0_is_repaired_and_keeps_its_rights(shop, vault, issue):
    _add_rights(shop)
    shop.execute(f'alter role "{USER}" connection limit 30')
    shop.execute(f'alter role "{USER}" set statement_timeout = 90000')
    before = _outcomes(shop, shop.first_login)
    shop.set_up_by_release_0_5_0()
    added = """ALTER ROLE "{{name}}" SET lock_timeout = '7s'"""
    vault.put(_ROLE, creation_statements=[*vault.get(_ROLE)["creation_statements"], added])
    in_use, revoke = issue()
    shop.script("setup", code=3, options="--user writer")

    output = shop.script("setup")
    assert "plain text" in output
    with shop.connect(in_use) as connection, connection.transaction(force_rollback=True):
        connection.execute('delete from ledger; create table "Other, s".x ()')
    revoke()
    login, revoke = issue()
    unlimited = _outcomes(shop, login)
    assert unlimited["show work_mem"] == [("8MB",)]
    assert unlimited["show statement_timeout"] == [("0",)]
    revoke()
    assert "ALTER POLICY but" in output
    assert "CONNECTION LIMIT 30" in output
    remedy = "(?:REVOKE|ALTER (?:POLICY|DEFAULT|ROLE .My)).*?;"
    shop.execute("".join(re.findall(remedy, output)))
    group = f'"{DATABASE}_owner"'
    shop.execute(f"revoke update on ledger from {group}; grant update (sum) on ledger to {group}")

    role = vault.get(_ROLE)
    assert not re.search("WARNING|plain text", shop.script("setup"))
    assert vault.get(_ROLE) == role
    login, revoke = issue()
    assert _outcomes(shop, login) == before
    revoke()
    with shop.connect(shop.leave()) as connection:
        assert connection.execute("show lock_timeout").fetchone() == ("7s",)
