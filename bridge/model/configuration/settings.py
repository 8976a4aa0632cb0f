"""Settings: where Vault and the engine are, and how to log in to them."""

import re
import shlex
from dataclasses import dataclass, field
from hashlib import sha256
from ipaddress import ip_address

# The login methods are part of this module's interface.
from bridge.model.configuration.auth import Auth
from bridge.model.configuration.notification import Receiver

DEFAULT_NAME_IN_VAULT = "swarm-bridge"
"""The policy and role name of the instance ``default``."""

CUSTODY, PIPELINE = "custody", "pipeline"
"""Name suffixes of the policies for custody tokens and for a pipeline."""

_RESERVED_SUFFIX = re.compile(rf"(?:^|-)(?:{CUSTODY}|{PIPELINE})(?:-bridge)*$")


def vault_policy_and_role_name(instance: str) -> str:
    """Return the name of an instance's policy and roles, in lower case as Vault stores policies."""
    if instance == "default":
        return DEFAULT_NAME_IN_VAULT
    suffix = instance.lower()
    if suffix != instance:
        # A hash keeps `Shop` and `shop` apart.
        suffix += f"-{sha256(instance.encode()).hexdigest()[:4]}"
    # `swarm-bridge-custody` belongs to `default`, so the instance `custody` gets a further suffix.
    return f"{DEFAULT_NAME_IN_VAULT}-{suffix}" + (
        "-bridge" if _RESERVED_SUFFIX.search(suffix) else ""
    )


@dataclass(frozen=True, slots=True)
class Custody:
    """Settings for custody tokens, each of which owns one lease.

    Attributes:
        token_role: Vault's token role with which custody tokens are created.
        provisional_ttl: The TTL of a new custody token, in seconds. The token is extended only
            once a Docker secret records its accessor.
    """

    token_role: str
    provisional_ttl: float = 600.0


@dataclass(frozen=True, kw_only=True, slots=True)
class TransitKey:
    """A key of Vault's transit engine that signs the evidence log for auditors.

    Attributes:
        mount: Where the engine is mounted.
        key: Name of the key.
        every: The number of records after which the evidence log is signed.
        interval: Seconds after which the evidence log is signed at the latest.
    """

    mount: str
    key: str
    every: int = 100
    interval: float = 3600.0


@dataclass(frozen=True, slots=True)
class AuditSettings:
    """Settings for the evidence log.

    Attributes:
        file: Path of the evidence file; empty if records go only to the log.
        hold: Whether actions are held while a record cannot be written.
        transit: The key that signs the evidence log; None if it is not signed.
    """

    file: str = ""
    hold: bool = False
    transit: TransitKey | None = None


@dataclass(frozen=True, slots=True)
class StatusSettings:
    """The KV v2 folder in which the bridge publishes its status.

    With ``annotate``, each secret's own KV path gets a summary too.
    """

    mount: str = "secret"
    prefix: str = "bridge-status"
    annotate: bool = False


@dataclass(frozen=True, slots=True)
class RequestSettings:
    """The KV v2 folder to which operators write requests. Each instance has one path in it."""

    mount: str = "secret"
    prefix: str = "bridge-requests"

    def path(self, instance: str) -> str:
        """Return an instance's path below the mount."""
        return f"{self.prefix}/{instance}"

    def command(self, instance: str, fields: str) -> str:
        """Return the shell command that writes a request, given its ``key=value`` fields."""
        return f"vault kv put {shlex.quote(f'{self.mount}/{self.path(instance)}')} {fields}"


@dataclass(frozen=True, slots=True)
class Trigger:
    """The KV v2 path ``poll.trigger``: a write to it makes the bridge read Vault at once."""

    mount: str
    path: str


@dataclass(frozen=True, kw_only=True, slots=True)
class VaultSettings:
    """Settings for the connection to Vault.

    Attributes:
        address: ``http(s)://host:port`` without a path, or ``unix:///path``.
        namespace: Empty for the root namespace.
        ca_file: PEM file of a private CA; empty for the system's.
        cert_file, key_file: PEM files of a client certificate; empty for none.
        tls_server_name: Sent and verified instead of the address's host.
        proxy: URL of an outbound HTTP proxy, which may contain a password.
        headers: Names and values of further headers, which may be credentials.
        write_timeout: Seconds to wait for the answer to a write.
        max_rps: Maximum requests per second.
        max_connections: Maximum concurrent connections for polling.
        trigger: ``poll.trigger``; None if there is none.
        ui_address: Address of Vault's user interface; empty for no links.
        custody: How custody tokens are created; None if each is a login of its own.
        transit: The key that the evidence is signed with; None if it is not signed.
        policy: Name of the bridge's policy and of its AppRole; the other policies begin with it.
    """

    address: str
    auth: Auth
    namespace: str = ""
    ca_file: str = ""
    cert_file: str = ""
    key_file: str = ""
    tls_server_name: str = ""
    proxy: str = field(default="", repr=False)
    headers: tuple[tuple[str, str], ...] = field(default=(), repr=False)
    write_timeout: float = 95.0
    max_rps: float = 50.0
    max_connections: int = 4
    trigger: Trigger | None = None
    custody: Custody | None = None
    ui_address: str = ""
    transit: TransitKey | None = None
    policy: str = DEFAULT_NAME_IN_VAULT
    status: StatusSettings | None = None
    requests: RequestSettings | None = None


@dataclass(frozen=True, slots=True)
class DockerSettings:
    """Settings for the connection to a swarm manager's engine.

    Attributes:
        host: ``unix://``, ``tcp://`` or ``ssh://`` address.
        plaintext: Whether a ``tcp://`` host is used without TLS, which the user has to allow.
        ca_file, cert_file, key_file: PEM files for ``tcp://`` with TLS; empty if unused.
    """

    host: str
    plaintext: bool = False
    ca_file: str = ""
    cert_file: str = ""
    key_file: str = ""


@dataclass(frozen=True, slots=True)
class SshAddress:
    """The address of an engine that is reached by ssh.

    Attributes:
        host: Host name, or an alias in the ssh client's configuration.
        user: Login name; empty if the ssh client's configuration decides.
        port: TCP port; None if the ssh client's configuration decides.
        socket: Path of the engine's socket on that host; empty for its default.
    """

    host: str
    user: str = ""
    port: int | None = None
    socket: str = ""

    @classmethod
    def read(cls, text: str) -> SshAddress:
        """Parse ``ssh://[user@]host[:port][/path/to/docker.sock]``, as Docker's commands do.

        Raises:
            ValueError: The text is not such an address. The message does not repeat it, as it may
                hold a password.
        """
        authority, slash, path = text.removeprefix("ssh://").partition("/")
        user, _, host_and_port = authority.rpartition("@")
        if ":" in user:
            raise ValueError("a password is never sent: remove it, ssh logs in by key")
        match = _HOST_AND_PORT.fullmatch(host_and_port)
        if not match or not _SSH_USER.fullmatch(user) or re.search(r"[?#\s]", path):
            raise ValueError("an ssh host is written ssh://user@host:22, or with a socket's path")
        host, port = match["bracketed"] or match["host"], match["port"]
        return cls(host, user, int(port) if port else None, slash + path if path else "")


_HOST_AND_PORT = re.compile(
    r"(?:\[(?P<bracketed>[0-9a-fA-F:.%]+)\]|(?P<host>[\w.][\w.-]*))(?::(?P<port>\d{1,5}))?"
)
_SSH_USER = re.compile(r"(?:[^\s@/?#-][^\s@/?#]*)?")


@dataclass(frozen=True, kw_only=True, slots=True)
class HttpSettings:
    """Settings for the HTTP server that publishes the bridge's status.

    Attributes:
        host: Address or name to listen on.
        port: 0 for any free port.
        cert_file, key_file: PEM files for TLS; empty if TLS is off.
        token_file: File with the token that each request must send; empty if none is required.
    """

    host: str
    port: int
    cert_file: str = ""
    key_file: str = ""
    token_file: str = ""

    @property
    def local(self) -> bool:
        """Whether only this machine, or this container, can reach the server."""
        return is_loopback(self.host)


LOOPBACK = "127.0.0.1"


def is_loopback(host: str) -> bool:
    """Return whether a host is a loopback name or address."""
    try:
        return ip_address(host).is_loopback
    except ValueError:
        return host == "localhost"


_LISTEN = re.compile(r"(?:\[(?P<bracketed>[0-9a-fA-F:.]+)\]|(?P<host>[\w.-]*)):(?P<port>\d{1,5})")


def listen_address(text: str) -> tuple[str, int]:
    """Parse ``host:port``; an empty host means the loopback address.

    Raises:
        ValueError: The text is not such an address.
    """
    match = _LISTEN.fullmatch(text.strip())
    if not match or int(match["port"]) > _MAX_PORT:
        raise ValueError(
            'an address is needed as in ":9180" for this machine alone, or "0.0.0.0:9180" for all'
            " of its networks"
        )
    return match["bracketed"] or match["host"] or LOOPBACK, int(match["port"])


_MAX_PORT = 65535


@dataclass(frozen=True, kw_only=True, slots=True)
class Settings:
    """The bridge's settings: its servers, the poll interval and its outputs.

    Attributes:
        http: None if the HTTP server is off.
        audit: None if no evidence is kept.
        notify: The receivers of notifications.
        poll_interval: Seconds between two requests for one path of Vault; None for ``auto``.
        poll_at_rest: Under ``auto``, the shortest poll interval for a KV path that has not just
            changed. It also applies to the definitions of roles and mounts, but not to static
            roles.
    """

    vault: VaultSettings
    docker: DockerSettings
    poll_interval: float | None = None
    poll_at_rest: float = 30.0
    http: HttpSettings | None = None
    audit: AuditSettings | None = None
    notify: tuple[Receiver, ...] = ()
