"""Restoring and leaving with two databases on MySQL and MariaDB loses no object and no right."""

import re

import pytest

from tests.support.shops.mysql import run
from tests.support.shops.shop import DATABASE, USER

pytestmark = [
    pytest.mark.backends,
    pytest.mark.parametrize("shop", ["mariadb", "mysql"], indirect=True),
]

_ROLE = f"database/roles/{DATABASE}"
_IN_SECOND = (
    "use second_db",
    "create table jobs (id serial)",
    "create table done (id serial)",
    "create trigger noted after insert on jobs for each row insert into done values ()",
    "create function unit() returns int deterministic return 1",
    "create view queued as select id from jobs",
    "create event nightly on schedule every 1 day disable do delete from done",
)
_OBJECTS = " union all ".join(
    f"select cast(concat({home}, '.', {name}) as binary), cast(definer as binary)"
    f" from information_schema.{table} where {home} in ('{DATABASE}', 'second_db')"
    for table, home, name in (
        ("views", "table_schema", "table_name"),
        ("triggers", "trigger_schema", "trigger_name"),
        ("routines", "routine_schema", "routine_name"),
        ("events", "event_schema", "event_name"),
    )
)


def _objects(shop):
    return dict(shop.execute(_OBJECTS))


def _grants(shop, user):
    return {
        re.sub(" IDENTIFIED .*", "", row) for (row,) in shop.execute(f"show grants for '{user}'")
    }


def _serve(shop, login):
    with shop.connect(login) as connection:
        shop.request(connection)
        run(connection, "use second_db", "insert into jobs values ()", "select unit() from queued")


def _define_in_a_second_database(shop, issue):
    """Return the revoked user that has defined the objects there."""
    shop.execute("create database second_db", rf"grant all on `second\_db`.* to '{USER}'")
    shop.script("setup")
    login, revoke = issue()
    with shop.connect(login) as connection:
        run(connection, *_IN_SECOND)
    revoke()
    shop.execute("grant execute on function second_db.unit to reporter")
    return login[0]


def _dump_with_the_backup_account(shop):
    output = shop.script("setup", "--dry-run").replace("<a password in quotes>", "'first'")
    options, statements = re.search(r"dump with (.*) and this account: (.*);", output).groups()
    shop.execute(*statements.split(";"))
    shop.execute(f"alter user '{DATABASE}_backup' identified by '{shop.password}'")
    options += f" --user={DATABASE}_backup --databases {DATABASE} second_db"
    shop.sh(f"{shop.dump_client} {options} > dump.sql")


def _replace_the_server(shop):
    shop.close()
    shop.start_empty(shop.folder / "second")


def test_a_repair_brings_back_the_definers_of_each_database(shop, issue):
    definer = _define_in_a_second_database(shop, issue)
    objects, grants = _objects(shop), {user: _grants(shop, user) for user in (definer, USER)}
    _dump_with_the_backup_account(shop)
    _replace_the_server(shop)
    shop.execute(
        "create database foreign_db", "create definer = 'v-other' view foreign_db.v as select 1"
    )

    # The page's steps: after each load that stops at error 1449, run the script and load again.
    for _ in range(2):
        shop.sh(f"{shop.client} < dump.sql || true")
        output = shop.script("setup")
    assert "fails without" not in output
    assert _objects(shop) == objects
    _serve(shop, issue()[0])
    assert _grants(shop, USER) == {
        each.replace(DATABASE, DATABASE.replace("_", r"\_")) for each in grants[USER]
    }
    assert _grants(shop, definer) == {each for each in grants[definer] if "`unit`" not in each}
    assert "v-other" not in shop.accounts()


def test_leaving_lists_each_database_and_its_advice_drops_nothing(shop, issue):
    _define_in_a_second_database(shop, issue)
    _dump_with_the_backup_account(shop)
    shop.execute("set global log_bin_trust_function_creators = off")  # the default
    objects, reporter = _objects(shop), _grants(shop, "reporter")
    static = f"{DATABASE}_static", shop.script("leave", "2>/dev/null").strip()
    output = shop.script("leave", "--remove-access")
    named = re.findall(r"(?m)^  the \w+ (\w+) in second_db runs as", output)
    assert sorted(named) == ["nightly", "noted", "queued", "unit"]
    assert "drop" not in output.partition("WARNING")[2]
    assert (_objects(shop), _grants(shop, "reporter")) == (objects, reporter)
    _serve(shop, static)

    grants = _grants(shop, static[0])
    _replace_the_server(shop)
    shop.execute("set global log_bin_trust_function_creators = off")
    static = shop.add_user(static[0])
    shop.execute(*grants)
    shop.sh(re.search(".* dump.sql > copy.sql", output)[0])
    shop.sh(f"{shop.client} < copy.sql")
    assert _objects(shop) == dict.fromkeys(objects, f"{static[0]}@%".encode())
    _serve(shop, static)


def test_copying_the_rights_anew_keeps_the_role_if_the_script_fails(shop, vault, issue):
    shop.add_user("app", "select, insert on *")
    shop.script("setup", options="--user app")
    shop.execute(f"revoke insert on `{DATABASE}`.* from app")
    advice = re.search(r"role=\$\(.*", shop.script("setup", options="--user app"))[0]
    role = vault.get(_ROLE)

    shop.execute("rename user app to gone")
    assert "Stopped at" in shop.sh(advice)
    assert vault.get(_ROLE) == role

    shop.execute("rename user gone to app")
    assert "has the same rights" in shop.sh(advice)
    assert not shop.allowed(issue()[0], ["insert into orders values ()"])
