"""The shop on MySQL and on MariaDB."""

import shutil
import ssl
from contextlib import contextmanager

import pymysql

from tests.support.clients import HOST
from tests.support.lab import ROOT
from tests.support.processes import Server
from tests.support.shops.shop import DATABASE, USER, Shop

_VIEW = "create or replace view offers as select id, total() from prices"
_TRIGGER = "create trigger recorded after insert on orders for each row insert into log values ()"
_SCHEMA = (
    *(f"create table {name} (id serial)" for name in ("orders", "prices", "log")),
    "insert into prices values ()",
    "create function total() returns int reads sql data return (select count(*) from prices)",
    _VIEW,
    _TRIGGER,
)
_UNVERIFIED = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
_UNVERIFIED.check_hostname = False
_UNVERIFIED.verify_mode = ssl.CERT_NONE


def run(connection, *statements):
    """Execute statements, and return the rows of the last."""
    with connection.cursor() as cursor:
        for statement in statements:
            cursor.execute(statement)
        return cursor.fetchall()


class MysqlShop(Shop):
    kind = "mysql"
    error = pymysql.MySQLError
    program = f"{ROOT}/build/mysql/bin/mysqld"
    client = f"{ROOT}/build/mysql/bin/mysql --defaults-file=client.cnf"
    dump_client = (
        f"{ROOT}/build/mysql/bin/mysqldump --defaults-file=client.cnf --set-gtid-purged=off"
    )
    _initialize = "{program} {options} --initialize-insecure"
    _version = "newest"
    _grants_of_root = ("all on *.*",)

    def start_empty(self, folder, *more):
        """Start a server with the administrators that the official image creates."""
        folder.mkdir()
        self._server_folder = folder
        self._socket = str(folder / "socket")
        common = ["--no-defaults", "--user=root", f"--datadir={folder}/data", f"--tmpdir={folder}"]
        common += ["--skip-name-resolve", "--innodb-flush-log-at-trx-commit=0", "--sync-binlog=0"]
        empty = self.folder.parent / f"empty-{self.kind}-{self._version}"
        if empty.exists():  # a copy is faster than a new one
            shutil.copytree(empty, folder / "data")
        else:
            initialize = self._initialize.format(program=self.program, options=" ".join(common))
            self.sh(f"{initialize} >/dev/null")
            # auto.cnf has the server's UUID, which a replica must not share.
            shutil.copytree(folder / "data", empty, ignore=shutil.ignore_patterns("auto.cnf"))
        options = [f"--bind-address={HOST}", f"--port={self.port}", f"--socket={self._socket}"]
        options += [f"--ssl-cert={self.certificate}", f"--ssl-key={self.key}"]
        options += ["--require-secure-transport"]
        options += ["--loose-mysqlx=off", "--log-bin-trust-function-creators"]
        self._options = [*common, *options]
        self.start(*more)
        with pymysql.connect(unix_socket=self._socket, user="root") as connection:
            run(connection, f"alter user root@localhost identified by '{self.password}'")
        (self.folder / "client.cnf").write_text(
            f"[client]\nsocket={self._socket}\nuser=root\npassword={self.password}\n"
        )
        self.execute(
            f"create user root@'%' identified by '{self.password}'",
            *(f"grant {grant} to root@'%' with grant option" for grant in self._grants_of_root),
            f"create database `{DATABASE}`",
        )

    def start(self, *more):
        folder = self._server_folder
        self._server = Server([self.program, *self._options, *more], folder / "log", self.environ)
        self._server.wait_until((folder / "socket").exists)

    def shut_down(self):
        """Stop cleanly, as an upgrade and a copy of the files require."""
        self._server.process.terminate()
        self._server.process.wait(120)

    def use_version(self, version):
        """Take that version's server and client from the next start."""
        self._version = version
        self.program = f"{ROOT}/build/mysql-{version}/bin/mysqld"
        self.client = f"{ROOT}/build/mysql-{version}/bin/mysql --defaults-file=client.cnf"

    def close(self):
        self._server.kill()

    def start_anew(self, *options):
        """Replace the server by one with further options, and the same schema and users."""
        self.close()
        self.start_empty(self.folder / "second", *options)
        self.create_schema()

    def add_user(self, name, *grants, host="%", options=""):
        """Create a user with grants such as ``select on orders``, and return its login."""
        account = f"'{name}'@'{host}'"
        self.execute(
            f"use `{DATABASE}`",
            f"create user {account} identified by '{self.password}' {options}",
            *(f"grant {grant} to {account}" for grant in grants),
        )
        return name, self.password

    def allowed(self, login, statements):
        """Return the statements that the server does not deny."""
        permitted = set()
        with self.connect(login) as connection:
            for statement in statements:
                try:
                    run(connection, statement)
                    permitted.add(statement)
                except self.error as error:
                    if "denied" not in str(error):
                        raise
        return permitted

    def execute(self, *statements):
        login = {"user": "root", "password": self.password, "autocommit": True}
        with pymysql.connect(unix_socket=self._socket, **login) as connection:
            return run(connection, *statements)

    def create_schema(self):
        for user, rights in ((USER, "all"), ("reporter", "select, lock tables")):
            self.execute(
                f"create user '{user}' identified by '{self.password}'",
                f"grant {rights} on `{DATABASE}`.* to '{user}'",
            )
        with self.connect(self.first_login) as connection:
            run(connection, *_SCHEMA)

    def connect(self, login):
        address = {"host": HOST, "port": self.port, "database": DATABASE, "ssl": _UNVERIFIED}
        return pymysql.connect(**address, user=login[0], password=login[1], autocommit=True)

    def request(self, connection):
        run(connection, "insert into orders values ()", "select * from offers")

    def report(self):
        with self.connect(("reporter", self.password)) as connection:
            run(connection, "select * from offers")

    def migrate(self, login, number):
        with self.connect(login) as connection:
            run(connection, f"alter table orders add extra{number} int", _VIEW)
            run(connection, "drop trigger recorded", _TRIGGER)

    @contextmanager
    def long_report(self):
        with self.connect(("reporter", self.password)) as connection:
            run(connection, "lock tables prices read")
            yield

    def accounts(self):
        return {name for (name,) in self.execute("select User from mysql.user")}

    def dump(self):
        self.sh(f"{self.dump_client} --routines --events {DATABASE} > dump")

    def load_dump(self):
        """A view cannot be loaded while its function lacks the definer. The page has this cure."""
        load = f"{self.client} {DATABASE} < dump"
        assert "ERROR 1449" in self.sh(load, code=1)
        self.script("setup")
        self.sh(load)


class MariaDbShop(MysqlShop):
    kind = "mariadb"
    program = "/usr/sbin/mariadbd"
    client = "mariadb --defaults-file=client.cnf"
    dump_client = "mariadb-dump --defaults-file=client.cnf"
    _initialize = "mariadb-install-db {options} --skip-test-db"
    _grants_of_root = ("all on *.*", "proxy on ''@'%'")
