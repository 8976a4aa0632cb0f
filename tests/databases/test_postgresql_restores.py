"""After a restore to an empty PostgreSQL, or a second run, all rights are as they were."""

import re

import psycopg
import pytest

from tests.docs.pages import blocks, instead, sections
from tests.support.processes import free_port
from tests.support.shops.shop import DATABASE, USER

pytestmark = [pytest.mark.backends, pytest.mark.parametrize("shop", ["postgresql"], indirect=True)]

_PAGE = "docs/how-to/rotate-database-credentials.md"
_RIGHTS = f"""
create role readers role "{USER}";
create table rates (id int); grant select on rates to "{USER}", reporter;
set role "{USER}";
create table ledger (id int); revoke delete, update, truncate on ledger from "{USER}";
alter table log enable row level security;
create policy every on log to "{USER}", reporter using (true);
"""
_OWN_USERS = f"""
create role "{USER}" nologin; alter role "{USER}" set work_mem = '8MB';
create role readers role "{USER}"; create user reporter;
"""
_OF_ROLES = """
select rolname, rolconfig, rolcanlogin, array(
  select pg_get_userbyid(roleid) from pg_auth_members
  where member = pg_roles.oid and pg_get_userbyid(roleid) !~ '^v-' order by 1)
from pg_roles where rolname !~ '^v-' order by 1
"""


def _everything(shop):
    """Return each role, and each object with its owner, grants, policies and rows."""
    shop.sh(f"pg_dump --create {DATABASE} | grep -v 'restrict ' > everything.sql")
    dump = (shop.folder / "everything.sql").read_text()
    # A policy lists its roles by their ids, which differ on a new server.
    lines = (" ".join(sorted(line.replace(",", "").split())) for line in dump.splitlines())
    return {*map(str, shop.server.rows(_OF_ROLES)), *lines}


def _lose_the_server(shop, port=None):
    """Return all that the former server had."""
    shop.execute(_RIGHTS)
    shop.execute(f'revoke temporary on database "{DATABASE}" from public')
    shop.script("setup")
    shop.execute(f'alter role "{USER}" nologin')
    before = _everything(shop)
    shop.dump()
    shop.close()
    shop.port = port or shop.port
    shop.start_empty(shop.folder / "second")
    return before


def _assert_restored(shop, before, login):
    assert _everything(shop) == before
    with shop.connect(login) as connection:
        shop.request(connection)
        with pytest.raises(psycopg.errors.InsufficientPrivilege):
            connection.execute("delete from ledger")


@pytest.mark.parametrize("mount", ["database", "database2"])
def test_the_order_on_the_page_keeps_all_rights(shop, issue, mount):
    is_move = mount == "database2"
    before = _lose_the_server(shop, free_port() if is_move else None)
    flags = "--new-address" if is_move else ""
    assert "create your own users" in shop.script("setup", flags, 3, f"--mount {mount}")
    shop.server.execute(_OWN_USERS)
    accounts = shop.accounts()
    shop.sh(f"sh setup.sh --dry-run {flags}", code=3)
    assert shop.accounts() == accounts

    (commands,) = blocks(
        sections(_PAGE)["After a restore"].partition("### To an empty PostgreSQL")[2]
    )
    output = shop.sh(instead(commands, {"shop.dump": "dump", "setup.sh": f"setup.sh {flags}"}))
    assert "WARNING" not in output
    _assert_restored(shop, before, issue(mount)[0])


@pytest.mark.parametrize("mount", ["database", "database2"])
def test_a_run_on_an_empty_database_asks_for_the_load(shop, issue, mount):
    is_move = mount == "database2"
    before = _lose_the_server(shop, free_port() if is_move else None)
    shop.server.execute(_OWN_USERS)
    shop.sh(f"createdb {DATABASE}")
    output = shop.script("setup", "--new-address" if is_move else "", options=f"--mount {mount}")
    assert "If you have a dump, load it" in output
    shop.sh(f"pg_restore --exit-on-error --dbname {DATABASE} dump; sh setup.sh")
    shop.execute(
        f'alter database "{DATABASE}" owner to "{DATABASE}_owner";'
        f'revoke temporary on database "{DATABASE}" from public'
    )
    _assert_restored(shop, before, issue(mount)[0])


def test_a_load_without_the_group_is_named_and_the_printed_cure_works(shop, issue):
    before = _lose_the_server(shop)
    shop.server.execute(_OWN_USERS)
    shop.sh("pg_restore --create --dbname postgres dump", code=1)
    assert "was missing when" in shop.script("setup", "--dry-run")
    output = shop.script("setup")
    assert "the same rights" not in output
    assert _everything(shop) != before

    cure = re.search(r"WARNING: the group .*\n(?:\w.*\n)+((?:  .*\n)+)", output)[1]
    shop.sh(cure, code=1)  # there is no such file, so the database keeps its name
    shop.sh(cure.replace("DUMP", "dump"))
    assert "WARNING" not in shop.script("setup")
    _assert_restored(shop, before, issue()[0])


def test_a_second_run_keeps_a_revoked_default_privilege_and_names_what_it_grants(shop, issue):
    shop.execute(_RIGHTS)
    shop.script("setup")
    with shop.connect(issue()[0]) as connection:
        connection.execute("alter default privileges revoke select on tables from reporter")
    before = _everything(shop)
    assert "unless you have revoked it" in shop.script("setup")
    assert _everything(shop) == before

    shop.execute(f'revoke select on rates from "{DATABASE}_owner"')
    assert re.search(
        r"revoke it from both:\n +GRANT SELECT on public.rates", shop.script("setup"), re.IGNORECASE
    )
