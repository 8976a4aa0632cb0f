"""Assembles a database script from its files, and from options that are safe in each place."""

import re
import shlex
from dataclasses import dataclass
from importlib import resources
from typing import Literal

from bridge.errors import BridgeError, Exit


class BadOption(BridgeError):
    """An option's value cannot be written into a script."""

    exit_code = Exit.USAGE


@dataclass(frozen=True, slots=True)
class ServerKind:
    """The facts about one kind of database server.

    Attributes:
        folders: The folders of its files; the first that has a file wins.
        longest_user: The limit of a user's name, in characters.
        system_databases: The server's own databases, whose owner would control the server.
    """

    folders: tuple[str, ...]
    client: str
    port: int
    longest_user: int
    system_databases: tuple[str, ...]


_OF_MYSQL = ("mysql", "sys", "information_schema", "performance_schema")

SERVER_KINDS = {
    "postgresql": ServerKind(("postgresql",), "psql", 5432, 63, ("template0", "template1")),
    "mariadb": ServerKind(("mariadb", "mysql"), "mariadb", 3306, 64, _OF_MYSQL),
    "mysql": ServerKind(("mysql",), "mysql", 3306, 32, _OF_MYSQL),
    "mongodb": ServerKind(("mongodb",), "mongosh", 27017, 64, ("admin", "config", "local")),
}

ADMIN_SUFFIX = "_vault_admin"

# A name passes through the shell, SQL, JSON, a URL and Vault's templates, and Vault splits
# statements at each semicolon, even between quotes. These characters are safe in quotes in all.
_NAME = r"\w(?:[.-]?\w){0,62}"
_USER = r"\w(?:[.@ -]?\w){0,62}"
_NAME_RULE = "use letters, digits and `_`, with single `-` or `.` between them"
_ADDRESS = r"(?:\w[\w.-]*|\[[0-9A-Fa-f:.]+\])(?::[1-9]\d{0,4})?"
_HIGHEST_PORT = 65535


@dataclass(frozen=True, slots=True, kw_only=True)
class ScriptOptions:
    """The command's options. Raises ``BadOption``.

    Attributes:
        name: The name of the role and the connection in Vault, and the prefix of new accounts.
        mount: None lets the script find the mount that has the connection.
        kv_mount: The KV mount that the printed entry names for ``rotate_on``.
    """

    kind: str
    database: str
    address: str
    name: str
    user: str | None = None
    tls: str = "verify-full"
    ca: str | None = None
    client: str | None = None
    mount: str | None = None
    kv_mount: str = "secret"

    def __post_init__(self) -> None:
        address = _ADDRESS, "write HOST or HOST:PORT"
        if self.kind == "mongodb":
            address = (
                f"{_ADDRESS}(?:,{_ADDRESS})*",
                "write HOST or HOST:PORT, with commas between the members of a replica set",
            )
        for option, value, pattern, rule in (
            ("--database", self.database, _NAME, _NAME_RULE),
            ("--name", self.name, _NAME, _NAME_RULE),
            ("--user", self.user, _USER, _NAME_RULE),
            ("--mount", self.mount, f"{_NAME}(?:/{_NAME})*", _NAME_RULE),
            ("the KV mount", self.kv_mount, r"[\w./@+-]+", "use letters, digits and `_./@+-`"),
            ("--address", self.address, *address),
            ("--ca", self.ca, r"[\w./-]+", "use a path of letters, digits and `_./-`"),
            ("--client", self.client, r"[!-~][ -~]*", "write a command on one line, in ASCII"),
        ):
            if value is not None and not re.fullmatch(pattern, value, re.ASCII):
                # The value is not repeated: an address or a client may hold a password.
                raise BadOption(f"the value of {option} cannot be passed safely", hint=rule)
        if any(port > _HIGHEST_PORT for _, port in self.endpoints):
            raise BadOption("--address has no valid port", hint=f"use 1 to {_HIGHEST_PORT}")
        if self.ca and self.tls != "verify-full":
            raise BadOption(f"--tls {self.tls} verifies nothing", hint="omit --tls or --ca")
        if self.database.lower() in self.server.system_databases:
            raise BadOption(
                f"--database {self.database} is the server's own", hint="name the application's"
            )
        longest = self.server.longest_user - len(ADMIN_SUFFIX)
        if len(self.name) > longest:
            raise BadOption(
                f"the user {self.name}{ADMIN_SUFFIX} would be too long for {self.kind}",
                hint=f"give a --name of at most {longest} characters",
            )

    @property
    def server(self) -> ServerKind:
        """The facts about the server's kind."""
        return SERVER_KINDS[self.kind]

    @property
    def endpoints(self) -> list[tuple[str, int]]:
        """Each host of the address, with its port or else the usual one."""
        endpoints = []
        for address in self.address.split(","):
            written = re.search(r":(\d+)$", address)
            port = int(written[1]) if written else self.server.port
            endpoints.append((address.removesuffix(f":{port}"), port))
        return endpoints


_INCLUDE = re.compile(r"^@include (\S+)@\n", re.MULTILINE)
_PLACEHOLDER = re.compile(r"@([a-z_]+)@")


def database_script(action: Literal["setup", "leave"], options: ScriptOptions) -> str:
    """Return the shell script, for an administrator to review and run."""
    name = options.name
    first_host, first_port = options.endpoints[0]
    values = {
        "kind": options.kind,
        "database": options.database,
        # In MySQL's GRANT, `_` matches any character, and so other databases.
        "database_pattern": options.database.replace("_", r"\_"),
        "user": options.user or "",
        "address": ",".join(f"{host}:{port}" for host, port in options.endpoints),
        "host": first_host.strip("[]"),
        "port": str(first_port),
        "tls": options.tls,
        "ca": options.ca or "",
        "client": shlex.quote(options.client or options.server.client),
        "mount": options.mount or "",
        "kv_mount": options.kv_mount,
        "name": name,
        "owner": f"{name}_owner",
        "admin": name + ADMIN_SUFFIX,
        "static": f"{name}_static",
        "tools": f"{name}_vault",
        "secret": re.sub(r"\W", "_", name).strip("_").lower() + "_dsn",
    }
    template = _read_template_with_includes(f"{action}.sh", options.server.folders)
    return _PLACEHOLDER.sub(lambda match: values[match[1]], template)


def _read_template_with_includes(name: str, folders: tuple[str, ...]) -> str:
    root = resources.files("bridge.setup.database_scripts")
    candidates = [root / folder / name for folder in folders]
    file = next((file for file in candidates if file.is_file()), root / name)
    return _INCLUDE.sub(
        lambda match: _read_template_with_includes(match[1], folders), file.read_text("utf-8")
    )
