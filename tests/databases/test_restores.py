"""Backups that have the server's accounts, and are older than a rotation."""

import re

import pytest
import requests

from tests.support.shops.mysql import run
from tests.support.shops.shop import DATABASE, USER

pytestmark = pytest.mark.backends

both = pytest.mark.parametrize("shop", ["mariadb", "mysql"], indirect=True)
any_host = pytest.mark.parametrize("host", ["%", "127.0.0.%"])


def _set_up(shop, host="%"):
    """The user has the grant that the image gives to MYSQL_USER."""
    pattern = DATABASE.replace("_", r"\_")
    shop.add_user("app", f"all on `{pattern}`.*", host=host)
    shop.set_up_by_release_0_6_0("--user app")
    _repair(shop)


def _repair(shop, flags="", code=0):
    return shop.script("setup", flags, code, options="--user app")


def _dump(shop, options=""):
    shop.sh(f"{shop.dump_client} --all-databases {options} > dump")


def _load(shop):
    shop.sh(f"{shop.client} < dump")


@both
@any_host
def test_a_revocation_ends_a_login_that_the_loaded_dump_lacks(shop, issue, host):
    """The bridge may rotate before anybody has run the script."""
    _set_up(shop, host)
    _dump(shop)
    (login, revoke), (definer, revoke_definer) = issue(), issue()
    with shop.connect(definer) as connection:
        run(connection, "create view later as select 1")
    _load(shop)
    with shop.connect(login) as connection:
        revoke()
        with pytest.raises(shop.error):
            shop.request(connection)
    assert not shop.accepts(login)

    if shop.kind == "mysql":  # which does not let Vault drop a definer
        with pytest.raises(requests.HTTPError):
            revoke_definer()
        _repair(shop)
    revoke_definer()
    assert not shop.accepts(definer)


@both
@any_host
@pytest.mark.parametrize("server", ["running", "empty"])
def test_a_repair_brings_no_revoked_login_back(shop, issue, host, server):
    _set_up(shop, host)
    (dropped, drop), (locked, lock) = issue(), issue()
    shop.migrate(locked, 1)
    _dump(shop, "--routines" if server == "empty" else "")
    drop()
    lock()
    present, revoke = issue()
    _repair(shop)  # so the dump has a former password of Vault
    if server == "empty":
        shop.close()
        shop.start_empty(shop.folder / "second")
        if "ERROR 1449" in shop.sh(f"{shop.client} < dump || true"):
            _repair(shop, code=3 if shop.kind == "mariadb" else 0)
    _load(shop)

    assert "activates all its passwords" in _repair(shop, "--dry-run")
    assert shop.accepts(present) == (server == "running")
    assert "WARNING" not in _repair(shop)
    login, _ = issue()
    revoke()
    shop.serve(login)
    shop.report()
    assert not any(map(shop.accepts, (dropped, locked, present)))


@both
def test_a_dump_from_before_the_move_and_roots_new_password(shop, issue):
    _dump(shop)
    shop.set_up_by_release_0_5_0()
    former, revoke = issue()
    shop.execute("alter user root@localhost identified by 'newer'")
    shop.sh("cp client.cnf older.cnf; echo password=newer >> client.cnf")
    _load(shop)
    assert "passwords of the loaded dump" in shop.script("setup", code=3)
    shop.sh("mv older.cnf client.cnf")
    assert f"{USER} can still log in" in shop.script("setup")
    revoke()
    assert not shop.accepts(former)
    shop.serve(issue()[0])


def _back_up_everything(shop):
    """Return the function that restores, in a way whose accounts take effect at once."""
    if shop.kind == "postgresql":
        shop.sh("pg_dumpall --clean > dump")
        return lambda: shop.sh(f"dropdb --force {DATABASE}; psql --quiet < dump")
    if shop.kind == "mongodb":
        options = f"--quiet -h 127.0.0.1:{shop.port} -u root -p {shop.password} --archive=dump"
        shop.sh(f"mongodump {options}")
        return lambda: shop.sh(f"mongorestore --drop {options}")

    def copy_files(command):
        shop.shut_down()
        shop.sh(command)
        shop.start()

    copy_files("cp -a first/data backup")
    return lambda: copy_files("rm -r first/data; mv backup first/data")


@pytest.mark.parametrize("shop", ["postgresql", "mariadb", "mysql", "mongodb"], indirect=True)
def test_a_login_that_the_restore_itself_brings_back_is_named(shop, issue):
    shop.script("setup")
    revoked, revoke = issue()
    restore = _back_up_everything(shop)
    revoke()
    shop.sh("sleep 3")  # a lease accounts for a user that was named up to two seconds earlier
    present, revoke = issue()
    restore()

    # The present lease may be that of the revoked user, if its creation was slow.
    assert revoked[0] in _retire_uncertain_users(shop, in_use={present[0]})
    shop.serve(issue()[0])
    revoke()
    assert not any(map(shop.accepts, (revoked, present)))


def _retire_uncertain_users(shop, in_use):
    """Run the script, and follow its advice; return the users that it names as uncertain."""
    output = shop.script("setup")
    assert "seem to have no lease" not in output
    advice = r"WARNING: it is uncertain.*\n.*\n((?:  .*\n)+).*\n((?:  .*\n)+)"
    names, statements = re.search(advice, output).groups()
    assert not any(name in statements for name in names.split())
    for name in set(names.split()) - in_use:
        (shop.folder / "remedy.js").write_text(statements.replace("USERNAME", name))
        shop.sh(f"{shop.client} {'--file' if shop.kind == 'mongodb' else '<'} remedy.js")
    return set(names.split())


@pytest.mark.parametrize("shop", ["postgresql", "mariadb", "mysql", "mongodb"], indirect=True)
def test_all_users_of_a_tie_are_named_and_none_gets_a_lock(shop, issue):
    """Secrets that share a role and a `rotate_on` path get their users together."""
    shop.script("setup")
    credentials = [issue() for _ in range(6)]
    restore = _back_up_everything(shop)
    for _, revoke in credentials[::2]:
        revoke()
    restore()

    logins = [login for login, _ in credentials]
    named = _retire_uncertain_users(shop, in_use={user for user, _ in logins[1::2]})
    assert named >= {user for user, _ in logins[::2]}
    assert [shop.accepts(login) for login in logins] == [False, True] * 3


@pytest.mark.parametrize("shop", ["postgresql"], indirect=True)
def test_the_user_of_a_role_with_a_similar_name_gets_no_lock(shop, vault, issue):
    shop.script("setup")
    role = vault.get(f"database/roles/{DATABASE}")
    fields = ("db_name", "creation_statements", "revocation_statements")
    vault.put(f"database/roles/{DATABASE}_jobs", **{field: role[field] for field in fields})
    vault.put(f"database/config/{DATABASE}", allowed_roles=f"{DATABASE},{DATABASE}_jobs")
    (user, _), _ = issue(role=f"{DATABASE}_jobs")
    assert f'"{user}" NOLOGIN' not in shop.script("setup")


def _add_health_check(shop, password):
    """MariaDB's image creates these accounts, with another password on each volume."""
    for host in ("127.0.0.1", "::1", "localhost"):
        shop.execute(f"create user healthcheck@'{host}' identified by '{password}'")


@pytest.mark.parametrize("shop", ["mariadb"], indirect=True)
@pytest.mark.parametrize("is_in_dump", [True, False])
def test_the_health_check_of_a_new_volume_still_logs_in(shop, issue, is_in_dump):
    if is_in_dump:
        _add_health_check(shop, "former")
    shop.execute(f"create or replace view `{DATABASE}`.offers as select 1")  # loads at once
    shop.script("setup")
    _dump(shop, "--routines")
    shop.close()
    shop.start_empty(shop.folder / "second")
    _add_health_check(shop, "present")
    _load(shop)

    output = shop.script("setup", "--dry-run") + shop.script("setup")
    assert not re.search("[0-9A-F]{40}", output)
    shop.sh(r"{ cat client.cnf; printf 'user=healthcheck\npassword=present\n'; } > health.cnf")
    for route in ("--protocol=socket", f"-h 127.0.0.1 -P {shop.port} --ssl"):
        shop.sh(f"mariadb --defaults-file=health.cnf {route} -e 'do 0'")
    ((grant,),) = shop.execute("show grants for healthcheck@localhost")
    assert grant.startswith("GRANT USAGE ON")
    shop.serve(issue()[0])
    # A needless statement would reach the replicas, which have passwords of their own.
    assert "healthcheck" not in shop.script("setup", "--dry-run")
