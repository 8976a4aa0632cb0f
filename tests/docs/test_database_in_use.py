"""The scripts of the database page and of leaving, on databases that have objects and sessions."""

import os
import shutil
import subprocess
import tempfile
from contextlib import closing
from pathlib import Path

import psycopg
import pytest

from tests.docs.pages import bash, for_a_test, instead, script_of, steps, tools
from tests.support.postgres import Postgres

pytestmark = pytest.mark.delivery

_PAGE = "docs/how-to/rotate-database-credentials.md"
_LEAVE = "docs/how-to/leave.md"

_OBJECTS = """
create extension citext;
create schema "Back Office";
create type state as enum ('open');
create type pair as (a int, b int);
create domain price as int;
create collation plain (locale = 'C');
create sequence numbers;
create table orders (id serial primary key, number int default nextval('numbers'), note citext);
alter sequence numbers owned by orders.number;
create table "Back Office"."Log" (id int generated always as identity) partition by range (id);
create table "Back Office".rest partition of "Back Office"."Log" default;
create index on "Back Office"."Log" (id);
create view recent as select id from orders;
create materialized view totals as select count(*) from orders;
create statistics related on id, number from orders;
create function twice(int) returns int language sql as 'select 2 * $1';
create function definer() returns name language sql security definer as 'select current_user';
create procedure nothing() language sql as 'select 1';
create aggregate total(int) (sfunc = int4pl, stype = int);
create temporary table scratch (id int);
select lo_create(7);
grant select on orders to reporter;
"""

_REQUEST = """
insert into orders default values;
insert into "Back Office"."Log" default values;
refresh materialized view totals;
select twice(id), lo_get(7) from recent;
"""

_NEEDS_THE_OWNER = (
    *('schema "Back Office"', "type state", "type pair", "domain price", "collation plain"),
    *("sequence numbers", 'table "Back Office".rest', "view recent", "statistics related"),
    *("function twice", "procedure nothing", "aggregate total(int)", "large object 7"),
)


@pytest.fixture(
    scope="module", params=["system", pytest.param("newest", marks=pytest.mark.acceptance)]
)
def programs(request, run_directory, postgres):
    """PostgreSQL's programs. The newest go where the server's system user can reach them."""
    if request.param == "system":
        yield None
        return
    if not shutil.which("micromamba"):
        reason = "install micromamba, which downloads the newest PostgreSQL"
        (pytest.fail if os.environ.get("CI") == "true" else pytest.skip)(reason)
    prefix = run_directory / "newest-postgresql"
    create = ["micromamba", "create", "--quiet", "--yes", "--prefix", str(prefix)]
    subprocess.run([*create, "--channel", "conda-forge", "postgresql"], check=True)
    yield prefix / "bin"
    shutil.rmtree(prefix)


class Operator:
    """A shell with `vault` as root, and `psql` as the superuser until ``log_in``."""

    def __init__(self, folder, server, vault):
        self.folder, self.server, self.vault = folder, server, vault
        self.password = server.environ()["PGPASSWORD"]  # of all users that the test creates
        login = {"VAULT_ADDR": vault.address, "VAULT_TOKEN": vault.token}
        self.environ = {"PATH": tools(folder), "HOME": str(folder), **login, **server.environ()}

    def log_in(self, user):
        self.environ["PGUSER"] = user

    def connect(self, user, database, password=None):
        login = {"user": user, "password": password or self.password, "dbname": database}
        address = {"host": self.server.host, "port": self.server.port}
        return psycopg.connect(**address, **login, autocommit=True)

    def execute(self, *statements, database="postgres"):
        with self.connect(self.environ["PGUSER"], database) as session:
            for statement in statements:
                session.execute(statement)

    def create_user(self, name, options=""):
        self.execute(f"create user \"{name}\" {options} password '{self.password}'")

    def sh(self, script, code=0):
        return bash(f"set -e; exec 2>&1\n{for_a_test(script)}", self.folder, self.environ, code)

    def move_in(self, database, owner, code=0):
        self.environ["APP_USER"] = owner
        return self.sh(instead(script_of(_PAGE, *steps(_PAGE)[:2]), {"shop": database}), code)

    def migrate_as_a_dynamic_user(self, database, migration):
        lease = self.vault.call("GET", f"database/creds/{database}")
        self.vault.put("sys/leases/renew", lease_id=lease["lease_id"])
        user, password = lease["data"]["username"], lease["data"]["password"]
        with self.connect(user, database, password) as session:
            session.execute(migration)
            self.vault.put("sys/leases/revoke", lease_id=lease["lease_id"], sync=True)
            with pytest.raises(psycopg.OperationalError):
                session.execute("select pg_sleep(60)")

    def table_owners(self, database):
        query = "select tableowner from pg_tables where schemaname !~ '^(pg_|information_)'"
        return {owner for (owner,) in self.server.rows(query, database=database)}


@pytest.fixture
def operator(run_directory, programs, vault):
    folder = Path(tempfile.mkdtemp(dir=run_directory))
    folder.chmod(0o711)
    with closing(Postgres(folder / "postgres", programs)) as server:
        server.start()
        print(server.rows("select version()"))
        yield Operator(folder, server, vault)
        vault.put("sys/leases/revoke-force/database")
        vault.unmount("database")
    shutil.rmtree(folder)  # thousands of files, which would hold up the end of the run


@pytest.mark.parametrize(
    ("administrator", "owner"),
    [
        ("postgres", "postgres"),
        ("master", "Old-User"),
        pytest.param("postgres", "Old-User", marks=pytest.mark.acceptance),
        pytest.param("master", "master", marks=pytest.mark.acceptance),
    ],
)
def test_two_databases_move_in_and_one_leaves(operator, administrator, owner):
    operator.create_user("master", "createrole createdb")
    operator.log_in(administrator)
    operator.create_user("Old-User", "createdb")
    operator.create_user("reporter")
    with operator.connect(owner, "postgres") as session:
        session.execute("create database shop")
        session.execute("create database blog")
        session.execute("revoke connect on database blog from public")

    with operator.connect(owner, "shop") as shop, operator.connect(owner, "blog") as blog:
        shop.execute(_OBJECTS)
        blog.execute(_OBJECTS)
        operator.move_in("shop", owner)
        shop.execute(_REQUEST)
        assert operator.table_owners("blog") == {owner}
        taken = "select datname from pg_database where datdba = 'shop_owner'::regrole"
        assert operator.server.rows(taken) == [("shop",)]
        definer = owner if owner == administrator else "shop_owner"  # it may need their rights
        assert shop.execute("select definer()").fetchone() == (definer,)
        operator.move_in("blog", owner)
        blog.execute(_REQUEST)
        shop.execute("create table late (id serial)")
        operator.move_in("shop", owner)

    comments = "".join(f"comment on {name} is 'ours';" for name in _NEEDS_THE_OWNER)
    for database in ("shop", "blog"):
        for migration in (
            f"{_REQUEST} {comments} alter table orders add paid bool; create table bills (id int)",
            "alter table bills add paid bool; set role none; create table personal (id int)",
        ):
            operator.migrate_as_a_dynamic_user(database, migration)
        assert operator.table_owners(database) == {f"{database}_owner"}
    with operator.connect("reporter", "shop") as session:
        session.execute("select from orders")
    if owner != administrator:
        operator.execute(f'revoke shop_owner from "{owner}"', f'alter role "{owner}" nologin')
    _leave(operator)


def _leave(operator):
    static_user, *_, remove_access = steps(_LEAVE)
    sql, _, _ = script_of(_LEAVE, static_user).partition("printf")
    password = operator.sh(f"{sql}\necho $password").split()[-1]
    operator.vault.get("database/creds/shop")
    operator.sh(script_of(_LEAVE, remove_access), code=3)
    operator.sh("vault lease revoke -sync -prefix database/creds/shop/")
    operator.sh(script_of(_LEAVE, remove_access))
    with operator.connect("shop_static", "shop", password) as session:
        session.execute(f"{_REQUEST} drop table bills; create table afterwards (id int)")
    assert operator.table_owners("shop") == {"shop_owner"}
    roles = operator.server.rows("select rolname from pg_roles where rolname ~ '^(shop|v-)'")
    assert sorted(roles) == [("shop_owner",), ("shop_static",)]


@pytest.mark.acceptance
def test_a_master_starts_with_a_new_database(operator):
    operator.create_user("master", "createrole createdb")
    operator.log_in("master")
    operator.move_in("shop", "master")
    operator.migrate_as_a_dynamic_user("shop", "create table orders (id serial)")


@pytest.mark.acceptance
def test_a_move_that_cannot_finish_says_so_and_locks_nobody_out(operator):
    operator.create_user("master", "createrole createdb")
    operator.log_in("master")
    operator.create_user("app", "noinherit")
    operator.execute("create database shop")
    operator.execute("grant all on schema public to app", database="shop")
    request = "insert into orders default values; insert into bills default values"
    with operator.connect("app", "shop") as session:
        session.execute("create table orders (id serial); create table bills (id serial)")
        operator.move_in("shop", "mistyped", code=3)
        assert "NOINHERIT" in operator.move_in("shop", "app", code=3)
        session.execute(request)

        operator.execute("alter role app inherit")
        with session.transaction():
            session.execute("select from bills")
            assert "lock timeout" in operator.move_in("shop", "app", code=3)
        session.execute(request)

        operator.move_in("shop", "app")
        assert operator.table_owners("shop") == {"shop_owner"}
        session.execute(request)
