"""A private PostgreSQL server."""

import os
import pwd
import signal
import subprocess
import uuid
from pathlib import Path
from typing import Any, LiteralString

import psycopg
from psycopg.sql import Composed

from tests.support.application import LoginFailed, log_in
from tests.support.processes import DidNotStart, Server, free_port
from tests.support.requirements import postgres_programs

Row = tuple[Any, ...]

_USER = "postgres"
"""The server's superuser."""

_SETTINGS = {
    "listen_addresses": "127.0.0.1",
    "max_connections": "300",
    "superuser_reserved_connections": "10",
    "fsync": "off",
    "lc_messages": "C",
    "log_connections": "on",
    "password_encryption": "md5",  # a login by SCRAM takes twice the time, and there are thousands
    "timezone": "UTC",
}


class Postgres:
    """A server whose data outlive a stop.

    Attributes:
        host, port: Where it listens; only logins by password are let in.
        sockets: The folder of its Unix socket, for containers.

    Args:
        folder: For its data; created here. Its system user must be able to reach it.
        programs: The folder with ``initdb`` and ``postgres``; by default the system's newest.
    """

    def __init__(self, folder: Path, programs: Path | None = None) -> None:
        programs = programs or postgres_programs()
        assert programs, "there is no PostgreSQL"
        folder.mkdir()
        self.folder = folder
        self.host = "127.0.0.1"
        self.port = free_port()
        self.sockets = folder / "sockets"
        self._data = folder / "data"
        self._programs = programs
        self._password = uuid.uuid4().hex
        self._server: Server | None = None
        self._initialize()

    def _initialize(self) -> None:
        user = _system_user()
        for path, mode in ((self._data, 0o700), (self.sockets, 0o755)):
            path.mkdir()
            path.chmod(mode)
            os.chown(path, user.pw_uid, user.pw_gid)
        password = self.folder / "password"
        password.touch(0o600)
        os.chown(password, user.pw_uid, user.pw_gid)
        password.write_text(self._password)
        command = [
            *(*_as_user(), str(self._programs / "initdb"), f"--pgdata={self._data}"),
            *(f"--username={_USER}", f"--pwfile={password}", "--auth=md5"),
            *("--no-locale", "--encoding=UTF8", "--no-sync"),
        ]
        result = subprocess.run(
            command, cwd=self.folder, env=_environ(), capture_output=True, text=True, check=False
        )
        if result.returncode:
            raise DidNotStart(f"initdb: {result.stdout}{result.stderr}")
        password.unlink()

    def start(self) -> None:
        """Start the server unless it runs, and wait until it serves."""
        if self._server and self._server.runs:
            return
        settings = {
            **_SETTINGS,
            "port": str(self.port),
            "unix_socket_directories": str(self.sockets),
        }
        options = [part for name, value in settings.items() for part in ("-c", f"{name}={value}")]
        # Its system user may have no access to our working directory.
        command = ["env", f"--chdir={self.folder}", *_as_user("--pdeathsig=QUIT")]
        command += [str(self._programs / "postgres"), "-D", str(self._data), *options]
        self._server = Server(command, self.folder / "log", _environ())
        self._server.name = "PostgreSQL"
        self._server.wait_until(self.serves)

    def stop(self) -> None:
        """Stop the server immediately; ``start`` brings it back with its data."""
        if self._server:
            # The quickest of its ways to end, which leaves no process and no shared memory behind.
            self._server.process.send_signal(signal.SIGQUIT)
            try:
                self._server.process.wait(30)
            except subprocess.TimeoutExpired:
                self._server.kill()
            self._server = None

    def environ(self) -> dict[str, str]:
        """Return the variables by which `psql` speaks to it as its superuser."""
        address = {"PGHOST": self.host, "PGPORT": str(self.port), "PGSSLMODE": "disable"}
        return {**address, "PGUSER": _USER, "PGPASSWORD": self._password}

    def close(self) -> None:
        """Stop it permanently."""
        self.stop()

    def serves(self) -> bool:
        """Return whether it lets the superuser in."""
        return not self.login_error(_USER, self._password)

    def execute(
        self, query: LiteralString | Composed, *args: Any, database: str = "postgres"
    ) -> None:
        """Execute a statement as the superuser, in a transaction of its own."""
        with self._connect(database) as connection:
            connection.execute(query, args or None)

    def rows(
        self, query: LiteralString | Composed, *args: Any, database: str = "postgres"
    ) -> list[Row]:
        """Return the rows that a query finds as the superuser."""
        with self._connect(database) as connection:
            return connection.execute(query, args or None).fetchall()

    def login_error(self, user: str, password: str, database: str = "postgres") -> str:
        """Log in; return why not.

        Returns:
            Empty for a success, else the SQLSTATE, or ``unreachable``.
        """
        try:
            log_in(self.host, str(self.port), database, user, password)
        except LoginFailed as error:
            return error.code or "unreachable"
        return ""

    def _connect(self, database: str) -> psycopg.Connection[Row]:
        return psycopg.connect(
            host=self.host,
            port=self.port,
            user=_USER,
            password=self._password,
            dbname=database,
            autocommit=True,
        )


def _system_user() -> pwd.struct_passwd:
    """Return the user of the server, which refuses root. Only packages create ``postgres``."""
    try:
        return pwd.getpwnam("postgres")
    except KeyError:
        return pwd.getpwnam("nobody")


def _as_user(*options: str) -> tuple[str, ...]:
    """Return the prefix that runs a command as the server's system user.

    Changing the user clears the parent-death signal, so ``options`` may have to set it again.
    """
    user = _system_user()
    identity = (f"--reuid={user.pw_uid}", f"--regid={user.pw_gid}", "--init-groups")
    return ("setpriv", *identity, *options, "--")


def _environ() -> dict[str, str]:
    return {"PATH": os.environ["PATH"], "LC_ALL": "C"}
