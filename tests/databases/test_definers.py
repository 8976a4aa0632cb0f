"""Definers and sessions on MySQL and MariaDB."""

import re
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import requests

from tests.docs.pages import blocks, instead, sections
from tests.support.processes import eventually
from tests.support.shops.mysql import run
from tests.support.shops.shop import DATABASE

pytestmark = pytest.mark.backends

both = pytest.mark.parametrize("shop", ["mariadb", "mysql"], indirect=True)


@both
def test_only_definers_are_kept(shop, issue):
    shop.script("setup")
    before = shop.accounts()
    for number in range(3):
        login, revoke = issue()
        shop.migrate(login, number)
        revoke()
        issue()[1]()
        shop.serve(shop.first_login)
        assert shop.accounts() - before == {login[0]}
        assert not shop.accepts(login)

    (user, _), revoke = issue()
    shop.execute(
        "create database second",
        f"grant all on second.* to '{DATABASE}_vault_admin', '{user}'",
        f"create definer = '{user}' view second.one as select 1",
    )
    revoke()
    assert user in shop.accounts()


@pytest.mark.parametrize(
    ("shop", "setting"),
    [("mariadb", "do 0"), ("mysql", "do 0"), ("mysql", "set global partial_revokes = on")],
    indirect=["shop"],
)
def test_an_underscore_matches_no_other_database(shop, issue, setting):
    neighbour = DATABASE.replace("_", "x")
    shop.execute(setting, f"create database `{neighbour}`")
    shop.script("setup")
    with shop.connect(issue()[0]) as connection, pytest.raises(shop.error, match="denied"):
        run(connection, f"use `{neighbour}`")


@both
@pytest.mark.parametrize("performance_schema", ["on", "off"])
def test_a_routine_hides_no_session_and_exposes_none(shop, issue, performance_schema):
    """Each user runs the other's routine, so the process list has their names crossed."""
    shop.start_anew(f"--performance-schema={performance_schema}")
    shop.script("setup")
    (former_login, revoke), (login, _) = issue(), issue()
    with (
        shop.connect(former_login) as former,
        shop.connect(login) as present,
        ThreadPoolExecutor() as threads,
    ):
        with shop.connect(shop.first_login) as gate:
            run(gate, "do get_lock('of_former', 0), get_lock('of_present', 0)")
            for connection, name in ((former, "of_former"), (present, "of_present")):
                run(connection, f"create procedure {name}() do get_lock('{name}', 600)")
            hidden = threads.submit(run, former, "call of_present()")
            innocent = threads.submit(run, present, "call of_former()")
            waiting = "select id from information_schema.processlist where state = 'User lock'"
            eventually(lambda: len(shop.execute(waiting)) == 2)
            if performance_schema == "on":
                revoke()
            else:
                with pytest.raises(requests.HTTPError):
                    revoke()
            assert not shop.accepts(former_login)
        innocent.result()
        hidden.exception()
        revoke()
        shop.request(present)
        with pytest.raises(shop.error):
            shop.request(former)


@both
def test_leaving_names_the_objects_that_fail_in_a_copy_and_the_cure_works(shop, issue):
    shop.script("setup")
    login, revoke = issue()
    shop.migrate(login, 1)
    revoke()
    static = f"{DATABASE}_static", shop.script("leave", "2>/dev/null").strip()
    output = shop.script("leave", "--remove-access")
    shop.dump()
    shop.sh("mv dump dump.sql")

    shop.close()
    shop.start_empty(shop.folder / "second")
    static = shop.add_user(static[0], f"all on `{DATABASE}`.*")
    shop.sh(f"{shop.client} {DATABASE} < dump.sql || true")
    with pytest.raises(shop.error, match="1449"):
        shop.serve(static)
    named = re.findall(r"(?m)^  the (\w+ \w+) runs as", output)
    assert named == ["routine total", "trigger recorded", "view offers"]
    shop.sh(re.search(".* dump.sql > copy.sql", output)[0])
    shop.sh(f"{shop.client} {DATABASE} < copy.sql")
    shop.serve(static)


@both
def test_the_dry_run_says_that_alter_view_fails(shop, issue):
    output = shop.script("setup", "--dry-run")
    shop.script("setup")
    with shop.connect(issue()[0]) as connection:
        with pytest.raises(shop.error, match="denied"):
            run(connection, "alter view offers as select 1")
        remedy = re.search(r"ALTER VIEW.*\n +remedy: write ([A-Z ]+)", output)[1]
        run(connection, f"{remedy} offers as select 1")
        shop.request(connection)


def follow_recipe_of_0_4_0(shop, password, rights):
    recipe = (Path(__file__).parent / "release_0_4_0/mariadb.sh").read_text()
    own = {"mariadb <<": f"{shop.client} <<", "db:3306": f"127.0.0.1:{shop.port}"}
    own |= {"SELECT, INSERT, UPDATE, DELETE ON shop": rf"{rights} ON \`shop\`", "shop": DATABASE}
    shop.execute("set global require_secure_transport = off")
    shop.sh(f"admin={password}\n{instead(recipe, own)}")


@pytest.mark.parametrize("shop", ["mariadb"], indirect=True)
def test_the_changelog_closes_an_administrator_without_a_password(shop, issue):
    follow_recipe_of_0_4_0(shop, "", "SELECT, INSERT, UPDATE, DELETE")
    login, revoke = issue("mariadb")
    without_password = f"mariadb --no-defaults -h 127.0.0.1 -P {shop.port} -u vault </dev/null"
    shop.sh(without_password)

    (advice,) = blocks(sections("CHANGELOG.md")["0.5.0"])
    shop.sh(instead(advice, {"| mariadb": f"| {shop.client}", "shop": DATABASE}))
    assert "Access denied" in shop.sh(without_password, code=1)
    assert shop.accepts(login)
    assert shop.accepts(issue("mariadb")[0])
    revoke()
    assert not shop.accepts(login)


@pytest.mark.parametrize("shop", ["mariadb"], indirect=True)
@pytest.mark.parametrize(
    ("password", "rights"), [("", "SELECT, INSERT, UPDATE, DELETE"), ("c4n4ry", "ALL")]
)
def test_the_recipe_of_release_0_4_0_is_adopted(shop, issue, password, rights):
    follow_recipe_of_0_4_0(shop, password, rights)
    login, revoke = issue("mariadb")
    if rights == "ALL":
        shop.migrate(login, 1)
    shop.script("leave")

    assert ("NO PASSWORD" in shop.script("setup")) == (not password)
    shop.execute("drop user vault")
    shop.serve(login)
    revoke()
    assert not shop.accepts(login)
    shop.serve(shop.first_login)
    shop.migrate(issue("mariadb")[0], 2)
