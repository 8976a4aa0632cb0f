"""The scripts and PostgreSQL's server: its log, its rules, a pooler, an upgrade and a swarm."""

import re
import shlex
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from tests.docs.pages import sections
from tests.support.processes import Server, eventually, free_port
from tests.support.requirements import postgres_programs
from tests.support.shops.shop import DATABASE, USER

pytestmark = [pytest.mark.backends, pytest.mark.parametrize("shop", ["postgresql"], indirect=True)]

_AS_POSTGRES = "setpriv --reuid=postgres --regid=postgres --init-groups --pdeathsig=KILL"


def _set_rules(shop, *lines):
    rules = ["local all all trust", "host all postgres 127.0.0.1/32 md5", *lines, ""]
    (shop.server.folder / "data/pg_hba.conf").write_text("\n".join(rules))
    shop.server.execute("select pg_reload_conf()")


def test_no_password_reaches_the_log_or_the_statistics(shop, vault, issue):
    shop.execute("alter system set shared_preload_libraries = pg_stat_statements")
    shop.execute("alter system set log_statement = 'all'")
    shop.server.stop()
    shop.server.start()
    shop.server.execute("create extension pg_stat_statements")
    shop.script("setup", code=3, options="--ca absent")  # so the next run needs its probe
    assert "ALTER table public.orders OWNER TO" in shop.script("setup", "--dry-run")
    shop.script("setup")
    vault.put(f"database/reset/{DATABASE}")
    login, revoke = issue()
    shop.serve(login)
    revoke()
    static = shop.leave()

    text = (shop.server.folder / "log").read_text()
    text += "".join(query for (query,) in shop.server.rows("select query from pg_stat_statements"))
    assert login[1] not in text
    assert static[1] not in text
    # Only Vault knows its own password, so each one that was sent must be a hash.
    assert set(re.findall(r"PASSWORD '([^'$]+)", text)) == {"SCRAM-SHA-256", "{{password}}"}


@contextmanager
def _pgbouncer(shop, host, port, auth_type, setting=""):
    admin = shop.environ["PGUSER"]
    (shop.folder / "users").write_text(f'"{admin}" "{shop.environ["PGPASSWORD"]}"\n')
    (shop.folder / "ini").write_text(
        f"[databases]\n* = host={host} port={shop.server.port}\n"
        "[pgbouncer]\nlisten_addr = 127.0.0.1\n"
        f"listen_port = {port}\nunix_socket_dir =\nauth_file = {shop.folder}/users\n"
        f"auth_type = {auth_type}\nauth_user = {admin}\n{setting}\n"
    )
    command = [*_AS_POSTGRES.split(), "/usr/sbin/pgbouncer", str(shop.folder / "ini")]
    (shop.folder / "pooler.log").unlink(missing_ok=True)
    with ExitStack() as stack:
        pooler = Server(command, shop.folder / "pooler.log", shop.environ)
        stack.callback(pooler.kill)
        pooler.wait_until(lambda: "process up" in pooler.log.read_text())
        yield


@pytest.mark.parametrize("auth_type", ["md5", "scram-sha-256"])
def test_hashed_passwords_pass_pgbouncer(shop, issue, require, auth_type):
    require("pgbouncer")
    port = free_port()
    with _pgbouncer(shop, "127.0.0.1", port, auth_type):
        shop.port = port
        assert "by password at" in shop.script("setup", options="--tls disable")
        shop.serve(issue()[0])


def _owner_of_a_pooled_table(shop, login, table):
    """The second client gets the server's connection of the first, after its reset."""
    shop.serve(login)
    with shop.connect(login) as connection:
        connection.execute(f"create table {table} ()")
        query = "select tableowner from pg_tables where tablename = %s"
        return connection.execute(query, [table]).fetchone()[0]


def test_a_server_whose_discard_all_drops_the_group_is_named(shop, issue, require, postgresql_of):
    require("pgbouncer")
    shop.close()
    shop.start_empty(shop.folder / "second", postgresql_of("16.4"))
    shop.create_schema()
    port = free_port()
    with _pgbouncer(shop, "127.0.0.1", port, "md5"):
        shop.port = port
        output = shop.script("setup", options="--tls disable")
        login, _ = issue()
    cure = re.search("WARNING.*\n.*DISCARD ALL.*\n.*(server_reset_query.*)", output)[1]
    for table, setting, owner in (("one", "", login[0]), ("two", cure, f"{DATABASE}_owner")):
        with _pgbouncer(shop, "127.0.0.1", port, "md5", f"default_pool_size = 1\n{setting}"):
            assert _owner_of_a_pooled_table(shop, login, table) == owner


@pytest.mark.parametrize("superuser", ["postgres", "app"])
def test_a_swarm_service_with_the_client_of_the_page(lab, shop, issue, require, superuser):
    """The task has this machine's programs. A pooler on its socket stands for a published port."""
    require("pgbouncer")
    variables = [f"PATH={postgres_programs()}:/bin", f"PGPORT={shop.port}"]
    options = "--tls disable"
    if superuser == "app":  # the image then makes no postgres, and the application is the superuser
        variables.append("POSTGRES_USER=app")
        options += " --user app"
        shop.execute(f'reassign owned by "{USER}" to postgres')
        shop.sh("""psql -c "update pg_authid set rolname = 'app' where rolname = 'postgres'" \\
            -c "alter role app password '$PGPASSWORD'" """)
        shop.environ["PGUSER"] = "app"
    shop.server.stop()
    service, secret, folder = lab.name("db"), lab.name("db_superuser"), shop.server.folder
    lab.swarm.create_secret(secret, shop.environ["PGPASSWORD"].encode())
    shared = [{"Source": path, "ReadOnly": True} for path in ("/usr", "/lib", "/etc/passwd")]
    shared += [{"Source": str(path), "ReadOnly": True} for path in Path("/").glob("lib64")]
    shared.append({"Source": str(folder)})
    sockets = shop.server.sockets
    lab.service(
        "db",
        replicas=1,
        command=["postgres", f"-D{folder}/data", f"-k{sockets}", "-F"],
        secrets=[(secret, "db_superuser")],
        User=str(sockets.stat().st_uid),
        Env=[*variables, f"PGHOST={sockets}"],
        Mounts=[{"Type": "bind", "Target": mount["Source"], **mount} for mount in shared],
    )
    eventually(lambda: "accepting" in shop.sh(f"pg_isready -h {sockets} || true"))

    page = sections("docs/how-to/database-in-the-swarm.md")["3. Let Vault reach it"]
    (shop.client,) = shlex.split(
        re.search("--client (.*psql.*)", page)[1].replace("shop_db", service)
    )
    shop.environ["DOCKER_HOST"] = lab.swarm.host
    with _pgbouncer(shop, sockets, shop.port, "md5"):
        assert "by password at" in shop.script("setup", options=options)
        login, revoke = issue()
        shop.serve(login)
        revoke()
        shop.serve(shop.leave())
    lab.swarm.remove_service(service)
    eventually(lambda: not shop.sh(f"docker ps -q -f name={service}"))  # before its folder goes


def test_rules_by_name_prove_no_login_until_the_printed_line_is_added(shop, issue):
    shop.client = f"env -i psql -U postgres -h {shop.server.sockets} -p {shop.port}"
    by_name = f"hostssl all {USER},{DATABASE}_vault_admin 127.0.0.1/32 md5"
    _set_rules(shop, by_name)
    foreseen = re.search("reload: (host.*)", shop.script("setup", "--dry-run"))[1]
    output = shop.script("setup")
    assert "no login by password" in output
    assert "logs in and reads" not in output

    for line in (foreseen, re.findall("reload: (host.*)", output)[-1]):
        _set_rules(shop, by_name, line)
        assert not re.search("WARNING|pg_hba", shop.script("setup"))
        shop.serve(issue()[0])
    _set_rules(shop, "host all all 127.0.0.1/32 trust")
    assert "any password" in shop.script("setup")


@pytest.mark.parametrize("release", ["0.5.0", "this"])
def test_a_user_is_renewed_and_revoked_after_pg_upgrade(shop, vault, postgresql_of, release):
    old, new = postgresql_of(13), postgresql_of(18)
    shop.close()
    shop.start_empty(shop.folder / "old", old)
    shop.create_schema()
    if release == "this":
        shop.script("setup")
    else:
        shop.set_up_by_release_0_5_0()
    lease = vault.call("GET", f"database/creds/{DATABASE}")
    login = lease["data"]["username"], lease["data"]["password"]

    _set_rules(shop)
    shop.sh(f"{_AS_POSTGRES} {old}/pg_ctl stop -D old/data")
    shop.close()
    shop.start_empty(shop.folder / "new", new)
    _set_rules(shop, "host all all 127.0.0.1/32 md5")
    shop.sh(f"""
        cd new/sockets; unset PGHOST PGPORT
        {_AS_POSTGRES} {new}/pg_ctl stop -D ../data
        {_AS_POSTGRES} {new}/pg_checksums --disable --no-sync ../data
        {_AS_POSTGRES} {new}/pg_upgrade --no-sync -b {old} -d ../../old/data -D ../data
        echo "alter role postgres password '$PGPASSWORD'" |
          {_AS_POSTGRES} {new}/postgres --single -D ../data
    """)
    shop.server.start()

    if release != "this":
        shop.sh(f"vault lease renew {lease['lease_id']}", code=2)
        shop.script("setup")
    shop.sh(f"vault lease renew {lease['lease_id']}")
    shop.serve(login)
    shop.sh(f"vault lease revoke -sync {lease['lease_id']}")
    assert login[0] not in shop.accounts()
    assert "WARNING" not in shop.script("setup")
