"""Private MariaDB, Redis, RabbitMQ and OpenLDAP servers, as an administrator would find them.

They run as our user: changing the user would clear the signal that kills them with us.
"""

import shutil
import socket
import subprocess
import uuid
from abc import ABC, abstractmethod
from contextlib import closing
from pathlib import Path
from typing import Any, ClassVar

import pymysql
import requests

from tests.support.clients import HOST, AmqpClient, Client, LdapClient, MysqlClient, RedisClient
from tests.support.isolation import PATH
from tests.support.lab import OWN_PID_NAMESPACE
from tests.support.processes import Server, free_port


def installed(program: str) -> str | None:
    """Return the path of a server's program; None if it is not installed."""
    return shutil.which(program, path=PATH)


class Backend(ABC):
    """A running server.

    Attributes:
        port: The port for clients.
        password: Password of the administrator, ``vault``.

    Args:
        folder: For its data; created here.
    """

    program: ClassVar[str]
    client: ClassVar[Any]

    def __init__(self, folder: Path) -> None:
        folder.mkdir()
        self.folder = folder
        self.port = free_port()
        self.password = uuid.uuid4().hex
        self._environ = {"PATH": PATH, "HOME": str(folder), "LC_ALL": "C.UTF-8"}
        self._command = self._prepare()
        self.start()

    def start(self) -> None:
        """Start it, also after ``close``, and wait until it serves."""
        self._server = Server(self._command, self.folder / "log", self._environ)
        self._server.wait_until(self._serves)

    @abstractmethod
    def _prepare(self) -> list[str]:
        """Write the server's files; return its command."""

    def _serves(self) -> bool:
        with socket.socket() as probe:
            return probe.connect_ex((HOST, self.port)) == 0

    def _run(self, *command: str) -> None:
        result = subprocess.run(
            command, env=self._environ, capture_output=True, text=True, check=False
        )
        assert not result.returncode, result.stdout + result.stderr

    def connect(self) -> Client:
        """Return a client that has not logged in yet."""
        return self.client(self.port)

    def close(self) -> None:
        """Kill it."""
        self._server.kill()


class MariaDb(Backend):
    """Has the table ``shop.orders``, and only the account root, reached by ``socket``."""

    program = "mariadbd"
    client = MysqlClient

    def _prepare(self) -> list[str]:
        self.socket = self.folder / "socket"
        common = ["--no-defaults", f"--datadir={self.folder}/data", "--user=root"]
        common += ["--skip-name-resolve", "--innodb-log-file-size=4M"]
        common += [f"--tmpdir={self.folder}"]  # a server that starts deletes all temporary tables
        self._run("mariadb-install-db", *common, "--skip-test-db")
        start = self.folder / "start.sql"
        start.write_text("CREATE DATABASE shop;\nCREATE TABLE shop.orders (id INT);\n")
        listen_options = [
            f"--bind-address={HOST}",
            f"--port={self.port}",
            f"--socket={self.socket}",
        ]
        return [self.program, *common, *listen_options, f"--init-file={start}"]

    def _serves(self) -> bool:
        try:
            self.execute("SELECT * FROM shop.orders")
        except pymysql.MySQLError:
            return False
        return True

    def execute(self, *statements: str) -> None:
        """Execute statements as root."""
        with closing(pymysql.connect(unix_socket=str(self.socket), user="root")) as connection:
            for statement in statements:
                connection.cursor().execute(statement)


class Redis(Backend):
    """Accepts only its administrator."""

    program = "redis-server"
    client = RedisClient

    def _prepare(self) -> list[str]:
        file = self.folder / "redis.conf"
        file.write_text(
            f'bind {HOST}\nport {self.port}\ndir {self.folder}\nsave ""\n'
            f"user default off\nuser vault on >{self.password} +acl +ping\n"
        )
        return [self.program, str(file)]


class RabbitMq(Backend):
    """Has the virtual host ``shop``.

    Attributes:
        management: The port of its HTTP API.
    """

    # The command on the PATH changes the user, and reads the machine's configuration.
    program = "/usr/lib/rabbitmq/bin/rabbitmq-server"
    client = AmqpClient

    def _prepare(self) -> list[str]:
        self.management = free_port()
        (self.folder / "plugins").write_text("[rabbitmq_management].")
        (self.folder / "rabbitmq.conf").write_text(
            f"listeners.tcp.1 = {HOST}:{self.port}\n"
            f"management.tcp.ip = {HOST}\nmanagement.tcp.port = {self.management}\n"
            f"default_vhost = shop\ndefault_user = vault\ndefault_pass = {self.password}\n"
            "log.console = true\nlog.console.level = error\nlog.file = false\n"
        )
        self._environ |= {
            "RABBITMQ_NODENAME": "rabbit@localhost",
            "RABBITMQ_CONF_ENV_FILE": str(self.folder / "none"),
            "RABBITMQ_CONFIG_FILE": str(self.folder / "rabbitmq.conf"),
            "RABBITMQ_ENABLED_PLUGINS_FILE": str(self.folder / "plugins"),
            "RABBITMQ_MNESIA_BASE": str(self.folder / "data"),
            "RABBITMQ_LOG_BASE": str(self.folder / "logs"),
            "RABBITMQ_DIST_PORT": str(free_port()),
            "RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS": (
                "+S 1 +sbwt none -kernel inet_dist_use_interface {127,0,0,1}"
            ),
            "ERL_EPMD_ADDRESS": HOST,
            "ERL_EPMD_PORT": str(free_port()),
        }
        return [*OWN_PID_NAMESPACE, self.program]  # Erlang starts a daemon, which must exit with it

    def _serves(self) -> bool:
        with requests.Session() as http:
            http.trust_env = False
            url = f"http://{HOST}:{self.management}/api/vhosts/shop"
            try:
                answer = http.get(url, auth=("vault", self.password), timeout=30)
            except requests.RequestException:
                return False
        return answer.ok and super()._serves()


_SLAPD = """\
include /etc/ldap/schema/core.schema
modulepath /usr/lib/ldap
moduleload back_mdb
database mdb
dbnosync
directory {folder}
suffix dc=example,dc=net
access to dn.subtree={users}
  by dn.exact=cn=vault,dc=example,dc=net write
  by anonymous auth
access to * by anonymous auth
"""
_ENTRIES = """\
dn: dc=example,dc=net
objectClass: dcObject
objectClass: organization
o: example

dn: {users}
objectClass: organizationalUnit

dn: cn=vault,dc=example,dc=net
objectClass: person
sn: vault
userPassword: {password}
"""


class OpenLdap(Backend):
    """Its administrator may write below ``LdapClient.USERS`` only."""

    program = "slapd"
    client = LdapClient

    def _prepare(self) -> list[str]:
        config, entries = self.folder / "slapd.conf", self.folder / "entries.ldif"
        config.write_text(_SLAPD.format(folder=self.folder, users=LdapClient.USERS))
        entries.write_text(_ENTRIES.format(users=LdapClient.USERS, password=self.password))
        self._run("slapadd", "-f", str(config), "-l", str(entries))
        return [self.program, "-d", "0", "-f", str(config), "-h", f"ldap://{HOST}:{self.port}"]
