"""On MySQL and MariaDB, Vault's users may do what the present user may."""

import re

import pytest

from tests.support.processes import free_port
from tests.support.shops.mysql import run
from tests.support.shops.shop import DATABASE, USER

pytestmark = [
    pytest.mark.backends,
    pytest.mark.parametrize("shop", ["mariadb", "mysql"], indirect=True),
]

_ROLE = f"database/roles/{DATABASE}"
_READS = {"select * from orders", "select * from offers", "select * from prices"}
_DELETE = "delete from orders where false"
_WRITES = {"insert into orders values ()", "update prices set id = 1 where false", "select total()"}
_OWNS = {
    _DELETE,
    "update orders set id = 1 where false",
    "create table if not exists extra (id int)",
    "drop table if exists extra",
    "alter table log comment 'changed'",
}
_ELSEWHERE = "select * from other.rates"
_ADMINISTERS = {"select * from mysql.user", "drop user if exists nobody"}
_STATEMENTS = _READS | _WRITES | _OWNS | _ADMINISTERS | {_ELSEWHERE}
_OF_WRITER = ("select on *", "insert on orders", "update (id) on prices")


@pytest.fixture
def allowed(shop):
    shop.execute("create database other", "create table other.rates (id int)")
    return lambda login: shop.allowed(login, _STATEMENTS)


def _leave(shop, options="", name=DATABASE):
    return f"{name}_static", shop.script("leave", "2>/dev/null", options=options).strip()


def test_three_users_keep_their_rights_through_the_move_and_back(shop, vault, allowed):
    """The roles' names are equal in the eight characters that a user's name has of them."""
    shop.add_user("writer", *_OF_WRITER, "execute on function total", "select on other.*")
    users = {
        USER: (DATABASE, _READS | _WRITES | _OWNS),
        "reporter": (f"{DATABASE}_reads", _READS),
        "writer": (f"{DATABASE}_jobs", _READS | _WRITES | {_ELSEWHERE}),
    }
    for user, (name, expected) in users.items():
        assert allowed((user, shop.password)) == expected
        if user != USER:
            assert "another --name" in shop.script("setup", code=3, options=f"--user {user}")
        output = shop.script("setup", options=f"--user {user} --name {name}")
        assert "has the same rights" in output
        assert "WARNING" not in output
        shop.execute(re.search(r"ALTER USER \S+ ACCOUNT LOCK", output)[0])
        credential = vault.get(f"database/creds/{name}")
        assert allowed((credential["username"], credential["password"])) == expected

    before = vault.get(_ROLE)
    output = shop.script("setup")
    assert "WARNING" not in output
    assert f"{USER} cannot log in" in output
    assert vault.get(_ROLE) == before
    for name, expected in users.values():
        static = _leave(shop, f"--name {name}", name)
        shop.sh(f"vault lease revoke -sync -prefix database/creds/{name}/")
        shop.script("leave", "--remove-access", options=f"--name {name}")
        assert allowed(static) == expected


def test_an_administrator_passes_on_only_this_database(shop, issue, allowed):
    shop.add_user("boss", "all on *.*", "select on mysql.*", "select on `%`.*")
    expected = _READS | _WRITES | _OWNS
    if shop.kind == "mysql":
        shop.execute(
            "set global partial_revokes = on", f"revoke delete on `{DATABASE}`.* from boss"
        )
        expected -= {_DELETE}
    output = shop.script("setup", options="--user boss")
    assert "on the whole server" in output
    assert "never lock it" in output
    assert allowed(issue()[0]) == expected


def test_roles_pass_on_without_their_rights_over_the_server(shop, issue, allowed):
    shop.execute(
        *(f"create role {role}" for role in ("outer_role", "inner_role", "cleaner")),
        "grant inner_role to outer_role",
        f"grant select on `{DATABASE}`.* to inner_role",
        "grant create user on *.* to inner_role",
        f"grant delete on `{DATABASE}`.* to cleaner",
    )
    shop.add_user("app", "outer_role", "cleaner")
    default = f"set default role {{}} {'to' if shop.kind == 'mysql' else 'for'} app"
    shop.execute(default.format("outer_role"))
    assert "CREATE USER on the whole server" in shop.script("setup", options="--user app")
    login, _ = issue()
    assert allowed(login) == _READS
    with shop.connect(login) as connection:
        run(connection, "set role cleaner", f"use `{DATABASE}`", _DELETE)

    shop.execute("revoke create user on *.* from inner_role")
    shop.sh(f"vault write {_ROLE} creation_statements=''")
    assert "has the same rights" in shop.script("setup", options="--user app")
    assert allowed(issue()[0]) == _READS
    shop.execute("drop role cleaner", "drop role outer_role")
    assert allowed(issue()[0]) == _READS


def test_hosts_and_limits_are_kept(shop, issue, allowed):
    limits = "require ssl with max_user_connections 7"
    shop.add_user("app", "select on *", host="127.0.0.%", options=limits)
    shop.add_user("app", "all on *", host="192.0.2.1")
    assert "has the same rights" in shop.script("setup", options="--user app")
    login, revoke = issue()
    static, _ = _leave(shop)
    password = shop.script("leave", "--new-password 2>/dev/null").strip()
    query = "select Host, ssl_type, max_user_connections from mysql.user where User = '{}'"
    for each in (login, (static, password)):
        assert set(shop.execute(query.format(each[0]))) == set(shop.execute(query.format("app")))
        assert allowed(each) == _READS
    revoke()
    assert login[0] not in shop.accounts()


def test_a_login_that_the_client_cannot_make_is_not_claimed(shop):
    shop.add_user("remote", "select on *", host="192.0.2.%")
    shop.add_user("certified", "select on *", options="require subject '/CN=a TO b'")
    for user in ("remote", "certified"):
        output = shop.script("setup", options=f"--user {user} --name {user}")
        assert "no login by password over the network was proved" in output
        assert "logs in and reads" not in output


def test_later_grants_follow_and_dropped_objects_stop_nothing(shop, issue, allowed):
    odd, unquotable = "`a, ON (b) TO ü`", "`it's;`"
    shop.execute(*(f"create table `{DATABASE}`.{name} ({odd} int)" for name in (odd, unquotable)))
    grants = (f"insert ({odd}), delete on {odd}", f"insert on {unquotable}")
    shop.add_user("app", *_OF_WRITER, "execute on function total", *grants)
    assert unquotable in shop.script("setup", "--dry-run", options="--user app")
    assert f"INSERT on `{DATABASE}`.{unquotable}" in shop.script(
        "setup", code=3, options="--user app"
    )
    shop.execute(f"revoke insert on `{DATABASE}`.{unquotable} from app")
    shop.script("setup", options="--user app")
    live, _ = issue()
    assert shop.allowed(live, [f"insert into {odd} values (1)"])

    use = f"use `{DATABASE}`"
    shop.execute(
        use,
        "grant delete on orders to app",
        "revoke insert on orders from app",
        "drop function total",
        "create function total() returns int no sql return 1",
        "grant execute on function total to app",
    )
    assert re.search(r"WARNING.*\n  INSERT on", shop.script("setup", options="--user app"))
    assert allowed(live) == allowed(issue()[0]) == _READS | _WRITES | {_DELETE}

    shop.execute(use, f"drop table {odd}", "drop function total")
    shop.execute(use, "alter table prices rename column id to code")
    assert shop.allowed(issue()[0], [_DELETE])


def test_the_proof_fails_until_a_client_can_pass_on_the_data(shop, issue, allowed):
    shop.add_user("app", "select on *", "select on other.*")
    shop.add_user("master", "all on *.*")
    shop.execute("grant grant option on *.* to master", "revoke select on *.* from master")
    for target in ("mysql", "performance_schema", f"`{DATABASE}`", f"`{DATABASE}_vault`"):
        shop.execute(f"grant select on {target}.* to master with grant option")
    administrator = shop.client
    shop.client += " --user=master"
    assert "cannot grant it" in shop.script("setup", "--dry-run", options="--user app")
    assert "may use:\n  SELECT on `other`" in shop.script("setup", code=3, options="--user app")
    shop.client = administrator
    shop.script("setup", options="--user app")
    assert allowed(issue()[0]) == _READS | {_ELSEWHERE}


def test_the_proof_lists_a_lost_right_and_fails_on_a_gained_one(shop, vault):
    shop.script("setup", options="--user reporter")
    (creation,) = vault.get(_ROLE)["creation_statements"]
    vault.put(_ROLE, creation_statements=[creation.replace("LOCK TABLES, ", "")])
    assert "lack:\n  LOCK TABLES on" in shop.script("setup", options="--user reporter")
    added = f"grant trigger on `{DATABASE}`.log to '{{{{name}}}}'@'%'"
    vault.put(_ROLE, creation_statements=[creation, added])
    for _ in range(2):
        assert "lacks:\n  TRIGGER on" in shop.script("setup", code=3, options="--user reporter")


def test_a_user_that_the_image_recreates_is_named_and_widens_nothing(shop, issue):
    shop.add_user("app", "select on *")
    shop.script("setup", options="--user app")
    shop.start_anew()
    shop.add_user("app", "all on *")
    for _ in range(2):
        assert "app can still log in" in shop.script("setup", options="--user app")
        assert shop.allowed(issue()[0], _READS | _OWNS) == _READS


def test_wide_rights_of_release_0_5_0_are_reported_and_mended_on_request(shop, issue, allowed):
    shop.set_up_by_release_0_5_0("--user reporter")
    live, revoke = issue()
    assert "more rights" in shop.script("setup", "--dry-run", options="--user reporter")
    for _ in range(2):
        output = shop.script("setup", options="--user reporter")
        assert re.search(r"WARNING.*more rights.*\n.*DROP", output)
    assert allowed(live) == allowed(issue()[0]) == _READS | _WRITES | _OWNS

    shop.sh(re.search(r"vault write \S+ creation_statements=''", output)[0])
    assert "WARNING" not in shop.script("setup", options="--user reporter")
    assert allowed(issue()[0]) == _READS
    revoke()
    assert not shop.accepts(live)


def test_a_role_of_release_0_5_0_can_leave_and_gains_nothing_unasked(shop, issue, allowed):
    shop.execute(f"grant select on other.* to '{USER}'")
    shop.set_up_by_release_0_5_0()
    static = _leave(shop)
    assert allowed(static) == allowed(issue()[0])
    shop.execute(f"revoke all privileges, grant option from '{static[0]}'")
    shop.execute(f"grant select on `{DATABASE}`.* to '{static[0]}'")
    password = shop.script("leave", "--new-password 2>/dev/null").strip()
    assert allowed((static[0], password)) == _READS

    assert "lack:\n  SELECT on `other`" in shop.script("setup")
    assert _ELSEWHERE not in allowed(issue()[0])


def test_a_reader_is_neither_widened_nor_shut_out(shop, issue):
    """It has a hidden wildcard grant, a view of a missing namesake, and later the image's grant."""
    login = shop.add_user("app", "select on *", "all on `%`.*")
    shop.execute(f"create definer = app@'127.0.0.1' view `{DATABASE}`.orphan as select 1")
    shop.script("setup", options="--user app")
    assert shop.allowed(login, _READS | _OWNS) == _READS

    shop.execute(f"grant all on `{DATABASE}`.* to app")
    shop.script("setup", options="--user app")
    assert shop.allowed(issue()[0], _READS | _OWNS) == _READS

    shop.port = free_port()
    shop.start_anew()
    shop.add_user("app", "all on *")
    shop.script("setup", "--new-address", options="--user app --mount second")
    assert shop.allowed(issue("second")[0], _READS | _OWNS) == _READS
