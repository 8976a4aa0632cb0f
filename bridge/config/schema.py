"""The whole configuration as pydantic models."""

from __future__ import annotations

import glob
from collections.abc import Callable, Iterator
from contextlib import suppress
from functools import cache
from typing import Annotated, Any, Literal

from pydantic import Field, TypeAdapter, ValidationError, create_model

from bridge.config.defaults import Defaults
from bridge.config.secrets import Discovery, Secret, Tree, Verify, secret_model
from bridge.config.service_rules import OnFinishedJob, ServiceKeys
from bridge.keys.base import Model, Text
from bridge.keys.values import (
    AUTO,
    Address,
    AuthMount,
    Count,
    DockerHost,
    Duration,
    InFlight,
    Instance,
    Interval,
    Listen,
    MaxAge,
    Name,
    Policy,
    PollInterval,
    ProxyUrl,
    Role,
    Scheme,
    ServerName,
    ServicePattern,
    VaultAddress,
    VaultFolder,
    VaultPath,
)
from bridge.model.configuration.settings import AppRole, CertLogin, JwtLogin, TokenFile
from bridge.sources.kind import AnyKind
from bridge.sources.validation import Mistakes, mapping


class Status(Model):
    """Where the bridge writes the outcome of each rotation, for people who have only Vault."""

    mount: VaultPath = "secret"
    """Mount of a KV v2 engine."""
    prefix: VaultPath = "bridge-status"
    """Folder below the mount that holds nothing else. Give all instances the same one."""
    annotate: bool = False
    """Also write a summary to each KV source, as the custom metadata `vault-bridge.INSTANCE`. The
    `patch` capability for this lets the bridge change other custom metadata of those paths too."""


class Requests(Model):
    """Where people who have only Vault write `approve`, `pause`, `resume` and `retry`."""

    mount: VaultPath = "secret"
    """Mount of a KV v2 engine."""
    prefix: VaultPath = "bridge-requests"
    """Folder below the mount that holds nothing else. Each instance reads `PREFIX/INSTANCE`."""


_OWN_FOLDERS: tuple[tuple[str, type[Status | Requests], str], ...] = (
    ("status", Status, "the bridge writes and deletes its status"),
    ("requests", Requests, "people write requests to the bridge"),
)


def overlaps(data: dict[str, Any]) -> Mistakes:
    """Yield an error for each configured path within the folder of the status or the requests."""
    folders: dict[str, tuple[str, str]] = {}
    for name, model, purpose in _OWN_FOLDERS:
        with suppress(ValidationError):  # it is absent, or the schema reports it
            section = model.model_validate(mapping(data.get("vault")).get(name))
            folders[name] = f"{section.mount}/{section.prefix}/", purpose
    for name, (folder, purpose) in folders.items():
        others = {("vault", n): f.rstrip("/") for n, (f, _) in folders.items() if n != name}
        for key, path in (*_kv_paths(data), *others.items()):
            if f"{path}/".startswith(folder):
                problem = f"{path} overlaps {folder}, where {purpose}"
                yield key, f"{problem}: choose another `vault.{name}.prefix`"


def _kv_paths(data: dict[str, Any]) -> Iterator[tuple[tuple[str | int, ...], str]]:
    """Yield the key of each valid KV path or prefix, and its ``MOUNT/PATH``."""
    normalize = TypeAdapter(VaultFolder).validate_python
    for key, section in _kv_sections(data):
        with suppress(ValidationError):
            parts = [normalize(mapping(section).get(part)) for part in ("mount", str(key[-1]))]
            yield key, "/".join(parts)


def _kv_sections(data: dict[str, Any]) -> Iterator[tuple[tuple[str | int, ...], object]]:
    """Yield the key of each KV path or prefix, and the section that has it."""
    for name, secret in mapping(data.get("secrets")).items():
        yield ("secrets", name, "kv", "path"), mapping(secret).get("kv")
        lease = mapping(mapping(secret).get("lease"))
        yield ("secrets", name, "lease", "rotate_on", "path"), lease.get("rotate_on")
    trees = data.get("trees")
    for number, tree in enumerate(trees if isinstance(trees, list) else ()):
        yield ("trees", number, "kv", "prefix"), mapping(tree).get("kv")
    yield ("poll", "trigger", "path"), mapping(data.get("poll")).get("trigger")


def own_paths(
    tree: str, status: Status | None, trigger: str = "", requests: Requests | None = None
) -> Iterator[str]:
    """Yield the ``exclude`` patterns that keep status, trigger and requests out of a tree.

    Args:
        tree: The tree's folder, as ``MOUNT/PREFIX``.
        trigger: The trigger's path, as ``MOUNT/PATH``; empty if there is none.
    """
    folder = f"{tree.rstrip('/')}/"
    for path, suffix in (
        (f"{status.mount}/{status.prefix}" if status else "", "/*"),
        (trigger, ""),
        (f"{requests.mount}/{requests.prefix}" if requests else "", "/*"),
    ):
        if path.startswith(folder):
            yield glob.escape(path.removeprefix(folder)) + suffix


class AuthToken(Model):
    """A token that somebody else keeps fresh in a file."""

    method: Literal["token"]
    """`token`"""
    token_file: Text
    """File with the token; read again when Vault no longer accepts it."""

    def to_auth(self, resolve_path: Callable[[str], str], default_role: str) -> TokenFile:
        """Convert this section to the model's login method."""
        del default_role
        return TokenFile(resolve_path(self.token_file))


class AuthAppRole(Model):
    """Vault's AppRole method."""

    method: Literal["approle"]
    """`approle`"""
    role_id_file: Text
    """File with the role id; read again at each login."""
    secret_id_file: Text
    """File with the secret id; read again at each login."""
    secret_id_wrapped: bool = False
    """The file holds a response-wrapping token of the secret id. It can be opened once, so it
    serves a single start of the bridge: for a first hand-over, not for a service that restarts."""
    secret_id_ttl: Duration = 2764800.0
    """Lifetime of new secret ids, which `policy --commands` and `init` write to the role. With
    `0s` they do not expire."""
    mount: AuthMount = "approle"
    """Where the method is mounted."""

    def to_auth(self, resolve_path: Callable[[str], str], default_role: str) -> AppRole:
        """Convert this section to the model's login method."""
        del default_role
        files = resolve_path(self.role_id_file), resolve_path(self.secret_id_file)
        return AppRole(*files, self.mount, self.secret_id_wrapped, self.secret_id_ttl)


class AuthJwt(Model):
    """Vault's JWT method."""

    method: Literal["jwt"]
    """`jwt`"""
    role: Text | None = None
    """Role to log in as. Absent: the name of `vault.policy`."""
    jwt_file: Text
    """File with the JWT; read again at each login."""
    mount: AuthMount = "jwt"
    """Where the method is mounted."""

    def to_auth(self, resolve_path: Callable[[str], str], default_role: str) -> JwtLogin:
        """Convert this section to the model's login method."""
        return JwtLogin(self.role or default_role, resolve_path(self.jwt_file), self.mount)


class AuthCert(Model):
    """Vault's TLS certificate method."""

    method: Literal["cert"]
    """`cert`"""
    role: Text | None = None
    """Role to log in as. Absent: the name of `vault.policy`."""
    cert_file: Text
    """PEM file with the client certificate."""
    key_file: Text
    """PEM file with its key."""
    mount: AuthMount = "cert"
    """Where the method is mounted."""

    def to_auth(self, resolve_path: Callable[[str], str], default_role: str) -> CertLogin:
        """Convert this section to the model's login method."""
        files = resolve_path(self.cert_file), resolve_path(self.key_file)
        return CertLogin(self.role or default_role, *files, self.mount)


class Custody(Model):
    """The tokens that hold the leases of each generation."""

    token_role: Role | None = None
    """Token role that custody tokens are made with. Absent: the name of `vault.policy`."""
    provisional_ttl: Duration = 600.0
    """Lifetime of a custody token until the swarm has stored its accessor."""


class Vault(Model):
    """Where Vault is and how to log in."""

    address: VaultAddress
    """`http(s)://host:port` without a path, or `unix:///path`; or `$VAULT_ADDR`, else
    `$VAULT_AGENT_ADDR`."""
    ui_address: Address | None = None
    """Address of Vault's own user interface for people, such as `https://vault.example.net`: the
    status page links to it. Absent: no links."""
    namespace: VaultPath | None = None
    """Namespace of everything that is read and of the login; or `$VAULT_NAMESPACE`."""
    ca_file: Text | None = None
    """PEM file of a private CA, or a folder of them; or `$VAULT_CACERT`, else `$VAULT_CAPATH`."""
    cert_file: Text | None = None
    """PEM file with a client certificate, for a listener that requires one; or
    `$VAULT_CLIENT_CERT`. The `cert` login presents its own instead."""
    key_file: Text | None = None
    """PEM file with its key; or `$VAULT_CLIENT_KEY`."""
    tls_server_name: ServerName | None = None
    """Name to send and to verify instead of the address's host; or `$VAULT_TLS_SERVER_NAME`."""
    proxy: ProxyUrl | None = None
    """Outbound HTTP proxy, as in `http://proxy.example.net:3128`; or `$VAULT_PROXY_ADDR`, else
    `$VAULT_HTTP_PROXY`. The address of a `vault proxy` belongs in `address`."""
    write_timeout: Interval = 95.0
    """How long Vault may take for a write, such as creating a database user. Vault's own limit is
    90s by default. Reads time out after 10s."""
    auth: Annotated[AuthToken | AuthAppRole | AuthJwt | AuthCert, Field(discriminator="method")]
    """How to log in."""
    policy: Policy | None = None
    """Name of the bridge's policy and AppRole in Vault, as `vault-bridge policy` and `init` write
    them; the names of the other policies begin with it. Absent: `swarm-bridge`, or
    `swarm-bridge-INSTANCE` with an `instance` of its own."""
    custody: Custody | None = None
    """For leased credentials: the tokens that hold their leases. `{}` is enough."""
    status: Status | None = None
    """Write the outcome of each rotation to Vault, for `vault kv get` and `vault-bridge wait`. `{}`
    is enough. Absent: off."""
    requests: Requests | None = None
    """Carry out `approve`, `pause`, `resume` and `retry` that are written to Vault. `{}` is enough.
    Absent: off."""
    max_rps: Annotated[float, Field(gt=0, strict=False)] = 50.0
    """Ceiling on requests per second to Vault."""
    max_connections: Count = 4
    """Most connections that watch Vault at the same time."""


class Docker(Model):
    """Where the swarm manager's engine is."""

    host: DockerHost = "unix:///var/run/docker.sock"
    """`unix://`, `tcp://`, or `ssh://user@host` by the ssh client's keys. Absent: the engine of the
    `docker` command, by `$DOCKER_HOST`, `$DOCKER_CONTEXT` or the current context, with its TLS
    files. `tcp://` without a port means 2376 with TLS and 2375 without."""
    plaintext: bool = False
    """Connect to a `tcp://` host without TLS. Whoever reaches its port is as good as root there."""
    ca_file: Text | None = None
    """PEM file of the CA of a `tcp://` host."""
    cert_file: Text | None = None
    """PEM file with the client certificate for it."""
    key_file: Text | None = None
    """PEM file with the certificate's key."""


class Trigger(Model):
    """A KV v2 path that holds no secret. It need not exist yet."""

    mount: VaultPath
    """Mount of the engine, as in `secret`."""
    path: VaultPath
    """Path below the mount, as in `bridge-trigger`."""


class Poll(Model):
    """How often Vault is looked at."""

    interval: PollInterval = AUTO
    """Time from one request for a path of Vault to the next; longer while Vault is down. `auto`:
    between 1s and 30s, aiming at 2 requests a second in all, and shorter for a path that has just
    changed."""
    trigger: Trigger | None = None
    """A path that is read each second. A write there makes the bridge read at once the paths in its
    field `paths`, or all paths if it names none."""


class Window(Model):
    """When rolls may begin."""

    allow: Text
    """Days and times, as in `Mon-Fri 22:00-04:00`."""
    tz: Text = "UTC"
    """Time zone, as in `Europe/Berlin`."""


class Rollout(Model):
    """How carefully services are rolled."""

    max_in_flight: InFlight = 1
    """Most services that roll at the same time: those that have not converged yet. Or a part of the
    services whose secrets are being rolled out, as in `25%`, and at least one. The next one
    does not wait for `bake`: use `canary` or `waves` for that."""
    settle: Duration = 0.0
    """Quiet time after a change, so that changes that come together roll once."""
    settle_max: Duration = 300.0
    """Longest time for which `settle` may hold a change."""
    bake: Duration = 30.0
    """How long every task must stay up on a version before it counts as good; never less than the
    service's own `monitor`."""
    timeout: Interval = 600.0
    """A roll fails after this time without any new good task."""
    on_failure: Literal["service", "all"] = "service"
    """Whether a version that failed is set aside for the failing service, or for all."""
    on_drift: Literal["repair", "hold"] = "repair"
    """Whether a service that somebody moved away from its version is moved back, or held until the
    next version or `retry`."""
    on_unchanged: Literal["roll", "skip"] = "roll"
    """Whether a service is restarted for a new KV version that changes none of its files."""
    on_finished_job: OnFinishedJob = "hold"
    """An update would run a finished job again. `hold` leaves it on its version, which stays in
    use. `scale_to_zero` updates it and sets its count to 0, so that it runs at the next deploy."""
    services: dict[ServicePattern, ServiceKeys] = {}
    """`kind` and `on_finished_job` of services that no secret lists, by their names or patterns;
    the first one that has a key counts."""
    canary: list[ServicePattern] = []
    """Services that get a new version first, by name or pattern, as in `shop_*`. The others follow
    once the version is good there."""
    waves: list[list[ServicePattern]] = []
    """Lists of services, after the canaries: each begins once the version is good for the one
    before. Unlisted services come last."""
    windows: list[Window] = []
    """Times at which rolls may begin and new generations are made; without any, always."""


class Limits(Model):
    """How much a plan may touch without `approve`."""

    max_services: Count
    """A plan that touches more services waits for `approve`."""


class Retain(Model):
    """How many old versions stay."""

    versions: Count = 2
    """Newest versions of each name that are kept, the current one included; and as many of those
    that are not set aside."""
    min_age: Duration = 86400.0
    """No version is removed before its Docker secret is this old."""


class Http(Model):
    """What is served over HTTP: `/` (the page), `/livez`, `/readyz`, `/metrics`, `/status.json`."""

    listen: Listen
    """Address to listen on. `:9180` is for this machine, or this container, alone;
    `0.0.0.0:9180` or `[::]:9180` is for all of its networks."""
    cert_file: Text | None = None
    """PEM file with a certificate and its chain, for TLS; read again when it changes."""
    key_file: Text | None = None
    """PEM file with the certificate's key."""
    token_file: Text | None = None
    """File with the token that each request must send, as `Authorization: Bearer`, or from a
    browser as the password with any user name; read again when it changes."""


class Notify(Model):
    """Who is notified of what; each entry is one receiver."""

    url_file: Text
    """File with the receiver's URL in Apprise's form (`slack://`, `mailtos://`, `jsons://`, ...),
    which also sets the format. It is a credential: the bridge reads it for each message, and shows
    it nowhere."""
    events: list[
        Literal["failed", "held", "lease_danger", "overdue", "stale_deploy", "recovered", "rotated"]
    ] = []
    """Which events are sent; all, without any."""
    held_after: Duration = 600.0
    """How long a hold lasts before it is sent. A problem that exists when this bridge begins to
    lead is sent once it has lasted as long from then on."""
    min_interval: Duration = 300.0
    """Shortest time between two messages of one event with one cause; the second one has all that
    came meanwhile."""
    secrets: list[Text] = []
    """Patterns of the secrets' names, such as `shop_*`; without any, all."""
    schemes: list[Scheme] = []
    """Schemes that the URL may have, such as `slack`; without any, those of common network
    services, and none that acts on the machine itself."""
    hosts: list[Text] = []
    """Patterns of hosts that the URL may name, such as `*.example.net`; without any, all but
    link-local ones. The URL of a service with a fixed host, such as Slack, names none."""


class AuditTransit(Model):
    """The key of Vault's transit engine that signs the evidence."""

    mount: VaultPath = "transit"
    """Mount of the transit engine."""
    key: Text
    """Name of the key, preferably of the type `ed25519`."""
    every: Count = 100
    """Number of records after which Vault signs the chain."""
    interval: Interval = 3600.0
    """Time after which Vault signs it at the latest."""


class Audit(Model):
    """Evidence for auditors: a chained record of each act, in the log and in a file."""

    file: Text | None = None
    """File that records are appended to, each synced before the next act; absent: only the log."""
    on_failure: Literal["warn", "hold"] = "warn"
    """When a record cannot be written: rotations go on, or nothing begins until it can."""
    transit: AuditTransit | None = None
    """The key that signs the chain, so that nobody can rewrite it unnoticed."""


class Document(Model):
    """The whole file."""

    include: list[Text] = []
    """Further files with `secrets` and `trees`, as patterns such as `conf.d/*.yaml`; relative ones
    begin at this file's folder."""
    instance: Instance = "default"
    """Name of this bridge; two bridges of different names never touch each other's secrets.
    Keep it: under another name the bridge renews none of the leases that it has."""
    vault: Vault
    """Where Vault is and how to log in."""
    docker: Docker = Field(default_factory=Docker)
    """Where the swarm manager's engine is."""
    poll: Poll = Field(default_factory=Poll)
    """How often Vault is looked at."""
    rollout: Rollout = Field(default_factory=Rollout)
    """How carefully services are rolled."""
    verify: dict[ServicePattern, Verify] = {}
    """What services must do on a new version, by their names or patterns; the first one counts."""
    limits: Limits | None = None
    """How much a plan may touch without `approve`."""
    retain: Retain = Field(default_factory=Retain)
    """How many old versions stay."""
    max_age: MaxAge | None = None
    """`max_age` of each secret without one of its own. Absent: `never`."""
    discovery: Discovery | None = None
    """Which services may ask for a secret by label."""
    http: Http | None = None
    """The HTTP server; off if absent."""
    audit: Audit | None = None
    """Evidence for auditors; absent: none is kept."""
    notify: list[Notify] = []
    """Who is notified of what."""
    defaults: Defaults = Field(default_factory=Defaults)
    """What the secrets below, and those of included files, have in common."""
    secrets: dict[Name, Secret] = {}
    """Each secret by its name of up to 52 characters: `db_password` becomes `db_password_v1`,
    `db_password_v2`, ..."""
    trees: list[Tree] = []
    """Many secrets below one prefix."""


@cache
def document_model(source_kinds: tuple[AnyKind, ...]) -> type[Document]:
    """Return the model of the whole file, whose secrets may be of these kinds."""
    secret: Any = secret_model(source_kinds)
    return create_model(
        "Document",
        __base__=Document,
        __doc__=Document.__doc__,
        secrets=(dict[Name, secret], {}),
    )
