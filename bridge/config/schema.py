"""The whole configuration as pydantic models."""

import glob
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Annotated, Any, Literal, Self

from pydantic import Field, ValidationError, create_model, model_validator

from bridge.config.secrets import (
    Discovery,
    Lease,
    OnFinishedJob,
    RolloutServiceKeys,
    Secret,
    Tree,
    Verify,
    secret_model,
)
from bridge.keys.base import KeyErrors, Model, ModelWithRules, Text, default_of
from bridge.keys.values import (
    AUTO,
    Address,
    AuthMount,
    Count,
    Digits,
    DockerHost,
    Duration,
    InFlight,
    Instance,
    Interval,
    Listen,
    MaxAge,
    Mode,
    Name,
    NodeFolder,
    Policy,
    PollInterval,
    ProxyUrl,
    Role,
    Scheme,
    ServerName,
    ServicePattern,
    VaultAddress,
    VaultPath,
)
from bridge.model.configuration import desired, settings
from bridge.model.configuration.auth.approle import AppRole
from bridge.model.configuration.auth.cert import CertLogin
from bridge.model.configuration.auth.jwt import JwtLogin
from bridge.model.configuration.notification import Receiver
from bridge.model.configuration.window import Window as MaintenanceWindow
from bridge.sources import kinds
from bridge.sources.kind import AnyKind
from bridge.sources.validation import as_mapping


class DefaultFile(Model):
    """Owner and mode of files that do not set their own."""

    uid: Digits | None = None
    """Owner, as digits in quotes."""
    gid: Digits | None = None
    """Group, as digits in quotes."""
    mode: Mode | None = None
    """Octal permission bits with their leading zero."""


class Defaults(Model):
    """Defaults for all secrets; a secret's own keys override them one by one."""

    service: DefaultFile | None = None
    """Owner and mode for the files of all listed services. Without it, existing files keep theirs.
    """
    lease: Lease | None = None
    """`lease` of all secrets from `database`, `static`, `leased` and `pki`."""
    alias: bool = default_of(desired.Tree, "alias")
    """`alias` of all secrets and trees."""


def apply_defaults(data: dict[str, Any]) -> None:
    """Apply ``defaults`` in place, and treat sections without content as absent or empty.

    That comes before validation, so that every rule sees a secret in its final form.
    Invalid defaults are not applied, so that the error is reported once and not at each secret.
    """
    _drop_empty_sections(data)
    defaults = data.get("defaults", {})
    try:
        Defaults.model_validate(defaults)
    except ValidationError:
        return
    file, lease = defaults.get("service") or {}, defaults.get("lease") or {}
    for secret in as_mapping(data.get("secrets")).values():
        if not isinstance(secret, dict):
            continue
        if file and isinstance(secret.get("services"), dict):
            services = secret["services"]
            secret["services"] = {
                name: _merge_defaults(file, files) for name, files in services.items()
            }
        leased = any(kind.source_type.leased and secret.get(kind.key) for kind in kinds.KINDS)
        if lease and leased:
            secret["lease"] = _merge_defaults(lease, secret.get("lease") or {})


def _merge_defaults(defaults: dict[str, Any], own: Any) -> Any:
    """Return a mapping, or each mapping of a list, with its absent keys taken from the defaults."""
    if isinstance(own, list):
        return [_merge_defaults(defaults, entry) for entry in own]
    return {**defaults, **own} if isinstance(own, dict) else own


def _drop_empty_sections(data: dict[str, Any]) -> None:
    """Treat a section without content, such as a bare ``poll:``, as absent, as Compose does."""
    for key in [key for key, value in data.items() if value is None]:
        del data[key]
    for secret in as_mapping(data.get("secrets")).values():
        services = as_mapping(secret).get("services")
        if isinstance(services, dict):
            services.update({name: {} for name, file in services.items() if file is None})
            for files in services.values():
                if isinstance(files, list):
                    files[:] = [{} if file is None else file for file in files]


class Status(Model):
    """Where the bridge writes the outcome of each rotation, for users without access to Docker."""

    mount: VaultPath = default_of(settings.StatusSettings, "mount")
    """Mount of a KV v2 engine."""
    prefix: VaultPath = default_of(settings.StatusSettings, "prefix")
    """Folder below the mount, used for nothing else. Give all instances the same one."""
    annotate: bool = default_of(settings.StatusSettings, "annotate")
    """Also write a summary to each KV source, as the custom metadata `vault-bridge.INSTANCE`. The
    `patch` capability for this lets the bridge change other custom metadata of those paths too."""


class Requests(Model):
    """Where users without access to Docker write `approve`, `pause`, `resume` and `retry`."""

    mount: VaultPath = default_of(settings.RequestSettings, "mount")
    """Mount of a KV v2 engine."""
    prefix: VaultPath = default_of(settings.RequestSettings, "prefix")
    """Folder below the mount, used for nothing else. Each instance reads `PREFIX/INSTANCE`."""


def reserved_path_excludes(tree: str, document: Document) -> Iterator[str]:
    """Yield the ``exclude`` patterns that keep status, trigger and requests out of a tree.

    Args:
        tree: The tree's folder, as ``MOUNT/PREFIX``.
    """
    status, requests = document.vault.status, document.vault.requests
    trigger = document.poll.trigger
    folder = f"{tree.rstrip('/')}/"
    for path, suffix in (
        (f"{status.mount}/{status.prefix}" if status else "", "/*"),
        (f"{trigger.mount}/{trigger.path}" if trigger else "", ""),
        (f"{requests.mount}/{requests.prefix}" if requests else "", "/*"),
    ):
        if path.startswith(folder):
            yield glob.escape(path.removeprefix(folder)) + suffix


class AuthToken(Model):
    """A token in a file that another program, such as Vault Agent, keeps up to date."""

    method: Literal["token"]
    """`token`"""
    token_file: Text
    """File with the token; read again when Vault no longer accepts it."""


class AuthAppRole(Model):
    """Vault's AppRole method."""

    method: Literal["approle"]
    """`approle`"""
    role_id_file: Text
    """File with the role id; read again at each login."""
    secret_id_file: Text
    """File with the secret id; read again at each login."""
    secret_id_wrapped: bool = default_of(AppRole, "secret_id_wrapped")
    """The file holds a response-wrapping token of the secret id. That can be unwrapped only once,
    so it works for a single start of the bridge. Do not use it for a service that restarts.
    """
    secret_id_ttl: Duration = default_of(AppRole, "secret_id_ttl")
    """Lifetime of new secret ids, which `policy --commands` and `init` write to the role. With
    `0s` they do not expire."""
    mount: AuthMount = default_of(AppRole, "mount")
    """Where the method is mounted."""


class AuthJwt(Model):
    """Vault's JWT method."""

    method: Literal["jwt"]
    """`jwt`"""
    role: Text | None = None
    """Role to log in as. Default: the value of `vault.policy`."""
    jwt_file: Text
    """File with the JWT; read again at each login."""
    mount: AuthMount = default_of(JwtLogin, "mount")
    """Where the method is mounted."""


class AuthCert(Model):
    """Vault's TLS certificate method."""

    method: Literal["cert"]
    """`cert`"""
    role: Text | None = None
    """Role to log in as. Default: the value of `vault.policy`."""
    cert_file: Text
    """PEM file with the client certificate."""
    key_file: Text
    """PEM file with its key."""
    mount: AuthMount = default_of(CertLogin, "mount")
    """Where the method is mounted."""


class Custody(Model):
    """The tokens that hold the leases of each generation."""

    token_role: Role | None = None
    """Token role with which custody tokens are created. Default: the value of `vault.policy`."""
    provisional_ttl: Duration = default_of(settings.Custody, "provisional_ttl")
    """Lifetime of a custody token until the swarm has stored its accessor."""


class _WithKeyPair(ModelWithRules):
    @classmethod
    def key_errors(cls, given: Mapping[str, Any]) -> KeyErrors:
        for key, partner in (("cert_file", "key_file"), ("key_file", "cert_file")):
            if key in given and partner not in given:
                yield (key,), f"it needs `{partner}` beside it"


class Vault(_WithKeyPair):
    """Where Vault is and how to log in."""

    address: VaultAddress
    """`http(s)://host:port`, with a path prefix if a reverse proxy needs one, or `unix:///path`;
    or `$VAULT_ADDR`, else `$VAULT_AGENT_ADDR`."""
    ui_address: Address | None = None
    """Address of Vault's web UI, such as `https://vault.example.net`, with any path prefix but
    without `/ui`. If it is set, the status page links to it.
    """
    namespace: VaultPath | None = None
    """Vault namespace for the login and for all paths; or `$VAULT_NAMESPACE`."""
    ca_file: Text | None = None
    """PEM file of a private CA, or a folder of them; or `$VAULT_CACERT`, else `$VAULT_CAPATH`."""
    cert_file: Text | None = None
    """PEM file with a client certificate, for a listener that requires one; or
    `$VAULT_CLIENT_CERT`. The `cert` login presents its own instead."""
    key_file: Text | None = None
    """PEM file with its key; or `$VAULT_CLIENT_KEY`."""
    tls_server_name: ServerName | None = None
    """Host name for SNI and certificate verification, if it differs from that in `address`; or
    `$VAULT_TLS_SERVER_NAME`.
    """
    proxy: ProxyUrl | None = None
    """Outbound HTTP proxy, as in `http://proxy.example.net:3128`; or `$VAULT_PROXY_ADDR`, else
    `$VAULT_HTTP_PROXY`. The address of a `vault proxy` belongs in `address`."""
    write_timeout: Interval = default_of(settings.VaultSettings, "write_timeout")
    """How long Vault may take for a write, such as creating a database user. Vault's own limit is
    90s by default. Reads time out after 10s."""
    auth: Annotated[AuthToken | AuthAppRole | AuthJwt | AuthCert, Field(discriminator="method")]
    """How to log in."""
    policy: Policy | None = None
    """Name of the bridge's policy and AppRole in Vault, as `vault-bridge policy` and `init` write
    them; the names of the other policies begin with it. Default: `swarm-bridge`, or
    `swarm-bridge-INSTANCE` if `instance` is set.
    """
    custody: Custody | None = None
    """For leased credentials: the tokens that hold their leases. `{}` is enough."""
    status: Status | None = None
    """Write the outcome of each rotation to Vault, for `vault kv get` and `vault-bridge wait`. Off
    by default; `{}` turns it on.
    """
    requests: Requests | None = None
    """Accept `approve`, `pause`, `resume` and `retry` requests that are written to Vault. Off by
    default; `{}` turns it on.
    """
    max_rps: Annotated[float, Field(gt=0, strict=False)] = default_of(
        settings.VaultSettings, "max_rps"
    )
    """Maximum number of requests per second to Vault."""
    max_connections: Count = default_of(settings.VaultSettings, "max_connections")
    """Maximum number of parallel connections for polling Vault."""


class Docker(_WithKeyPair):
    """How to connect to the Docker engine of a swarm manager."""

    # A factory, so that the reference shows no default: the socket is only the last resort.
    host: DockerHost = Field(default_factory=lambda: "unix:///var/run/docker.sock")
    """`unix://`, `tcp://`, or `ssh://user@host`, which uses the ssh client's keys. Default: the
    engine and TLS files that the `docker` command would use, from `$DOCKER_HOST`, `$DOCKER_CONTEXT`
    or the current context. `tcp://` without a port means 2376 with TLS and 2375 without.
    """
    plaintext: bool = default_of(settings.DockerSettings, "plaintext")
    """Connect to a `tcp://` host without TLS. Anyone who can reach that port has root access to the
    host.
    """
    ca_file: Text | None = None
    """PEM file of the CA of a `tcp://` host."""
    cert_file: Text | None = None
    """PEM file with the client certificate for it."""
    key_file: Text | None = None
    """PEM file with the certificate's key."""

    @classmethod
    def key_errors(cls, given: Mapping[str, Any]) -> KeyErrors:
        """Yield those of the key pair, unless the default socket leaves it unused."""
        return super().key_errors(given if "host" in given else {})


class Trigger(Model):
    """A KV v2 path that holds no secret. It need not exist yet."""

    mount: VaultPath
    """Mount of the engine, as in `secret`."""
    path: VaultPath
    """Path below the mount, as in `bridge-trigger`."""


class Poll(Model):
    """How often Vault is checked for changes."""

    interval: PollInterval = AUTO
    """How often each Vault path is checked; less often while Vault is down. `auto` chooses between
    1s and 30s, for about 2 requests a second in total, and checks a path more often just after it
    has changed.
    """
    at_rest: Interval = default_of(settings.Settings, "poll_at_rest")
    """With `interval: auto`, the shortest time between two checks of a KV path, a tree or the
    definition of a role that has not just changed. A write to it is noticed up to this much later.
    Static roles, leases, `trigger` and `vault.requests` keep their pace.
    """
    trigger: Trigger | None = None
    """A path that the bridge reads every second. A write to it starts a poll of the paths listed in
    its field `paths`, or of all paths if it lists none.
    """


class Window(Model):
    """A time window in which rollouts may start."""

    allow: Text
    """Days and times, as in `Mon-Fri 22:00-04:00`."""
    tz: Text = "UTC"
    """Time zone, as in `Europe/Berlin`."""

    @model_validator(mode="after")
    def _require_valid_times_and_zone(self) -> Self:
        MaintenanceWindow.read(self.allow, self.tz)
        return self


_ROLLOUT = desired.Rollout()


class Rollout(Model):
    """How services are updated to a new version."""

    max_in_flight: InFlight | None = None
    """How many services are updated at the same time. A percentage such as `25%` refers to the
    services that are being rolled, and means at least one. The default is 5, or 25% if that is
    more. The next service starts once all tasks of one run the new version, and one task has done
    so for the service's `monitor` period. After the first service, `start_with_one` may add a wait.
    """
    start_with_one: bool = _ROLLOUT.starts_with_one
    """Whether only one service at a time gets a new version, until all tasks of one run it. For a
    KV value that has passed no `precheck`, one of them must also have stayed up for `bake`. After
    that, `max_in_flight` alone decides. Repairs and rollbacks are exempt.
    """
    settle: Duration = _ROLLOUT.settle
    """How long to wait for further changes, so that they are rolled out in one update."""
    settle_max: Duration = _ROLLOUT.settle_max
    """The longest delay that `settle` may cause."""
    bake: Duration = _ROLLOUT.bake
    """How long every task must stay up on a version before it counts as good; never less than the
    service's own `monitor`. One task must also stay up for as long as its health check needs to
    fail, unless this is below 30 s. Without a check in the spec, Docker's timings are assumed."""
    timeout: Interval = _ROLLOUT.timeout
    """A rollout fails after this long without another task running on the new version."""
    on_failure: Literal["service", "all"] = "all" if _ROLLOUT.rolls_back_all else "service"
    """Which services are rolled back when one has failed on a version: only that one, or all that
    have it. A value that has passed its `precheck`, or that Vault has issued, is always set aside
    only where it has failed.
    """
    on_drift: Literal["repair", "hold"] = "hold" if _ROLLOUT.holds_drift else "repair"
    """What happens if somebody gives a service another version. `repair` changes it back. `hold`
    leaves it until the next version or `retry`.
    """
    on_unchanged: Literal["roll", "skip"] = "skip" if _ROLLOUT.skips_unchanged else "roll"
    """Whether a service is restarted for a new KV version that changes none of its files."""
    on_finished_job: OnFinishedJob = "scale_to_zero" if _ROLLOUT.scales_finished_jobs else "hold"
    """An update would run a finished job again. `hold` leaves it on its version, which stays in
    use. `scale_to_zero` updates it and sets its count to 0. Set here, that applies only to jobs
    that a deploy or swarm-cronjob starts again."""
    guess_workers: bool = _ROLLOUT.guesses_workers
    """Whether a service without a `kind`, health check or port counts as a worker if it keeps
    exiting with 0 on the former version too. A failing server may exit like that, and would then
    confirm a wrong value. With `false`, its secrets are `Held` until it has a `kind` or stays up.
    """
    services: dict[ServicePattern, RolloutServiceKeys] = {}
    """Settings of services, by name or pattern. For each key, the first match applies."""
    shared_folders: list[NodeFolder] = []
    """Folders that have the same files on all nodes, as in `[/mnt/nfs]`. A task with a writable
    mount in such a folder may move to another node."""
    canary: list[ServicePattern] = []
    """Services that get a new version first, by name or pattern, as in `shop_*`. The others follow
    once the version is good there."""
    waves: list[list[ServicePattern]] = []
    """Lists of services that follow the canaries. Each wave starts once the version is good on the
    previous one. Unlisted services come last.
    """
    windows: list[Window] = []
    """Times at which rollouts may start and new generations are issued. Default: any time."""


class Limits(Model):
    """Limits above which a plan needs `approve`."""

    max_services: Count
    """A plan that updates more services than this waits for `approve`."""


class Retain(Model):
    """How many old versions are kept. One whose value may still work at its `precheck` stays."""

    versions: Count = default_of(desired.Retain, "versions")
    """How many of each secret's newest versions are kept, including the current one. The same
    number of versions that are not set aside is kept too.
    """
    min_age: Duration = default_of(desired.Retain, "min_age")
    """No version is removed before its Docker secret is this old."""


class Http(_WithKeyPair):
    """What is served over HTTP: `/` (the page), `/livez`, `/readyz`, `/metrics`, `/status.json`."""

    listen: Listen
    """Address to listen on. `:9180` listens on localhost only; `0.0.0.0:9180` or `[::]:9180`
    listens on all interfaces.
    """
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
    """File with the receiver's Apprise URL (`slack://`, `mailtos://`, `jsons://`, ...), which also
    sets the format. The URL is a credential, so the bridge never shows it. The file is read for
    each message.
    """
    events: list[
        Literal["failed", "held", "lease_danger", "overdue", "stale_deploy", "recovered", "rotated"]
    ] = []
    """The events to send. Default: all."""
    held_after: Duration = default_of(Receiver, "held_after")
    """How long a hold must last before it is reported. For a problem that already exists when this
    bridge becomes the leader, the time counts from then.
    """
    min_interval: Duration = default_of(Receiver, "min_interval")
    """Minimum time between two messages with the same event and cause. The second message includes
    everything that happened in between.
    """
    secrets: list[Text] = []
    """Patterns of the secrets to report on, such as `shop_*`. A secret with `files: all` stands
    for its fields. Default: all.
    """
    schemes: list[Scheme] = []
    """Allowed URL schemes, such as `slack`. Default: those of common network services, but none
    that acts on the local machine.
    """
    hosts: list[Text] = []
    """Patterns of allowed hosts, such as `*.example.net`. Default: all but link-local addresses.
    The URL of a service with a fixed host, such as Slack, contains no host.
    """


class AuditTransit(Model):
    """The key of Vault's transit engine that signs the evidence."""

    mount: VaultPath = "transit"
    """Mount of the transit engine."""
    key: Text
    """Name of the key, preferably of the type `ed25519`."""
    every: Count = default_of(settings.TransitKey, "every")
    """Number of records after which Vault signs the chain."""
    interval: Interval = default_of(settings.TransitKey, "interval")
    """Maximum time before new records are signed."""


class Audit(Model):
    """Evidence for auditors: a hash-chained record of each action, in the log and in a file."""

    file: Text | None = None
    """File that records are appended to. Each is synced to disk before the next action. Without a
    file, records go only to the log.
    """
    on_failure: Literal["warn", "hold"] = "hold" if settings.AuditSettings().hold else "warn"
    """What happens while records cannot be written. With `warn`, rotations continue. With `hold`,
    no new one starts.
    """
    transit: AuditTransit | None = None
    """The key that signs the chain, so that nobody can rewrite it unnoticed."""


class Document(Model):
    """The whole file."""

    include: list[Text] = []
    """More files with `secrets` and `trees`, as patterns such as `conf.d/*.yaml`. A relative
    pattern starts at this file's folder.
    """
    instance: Instance = "default"
    """Name of this bridge. Bridges with different names never touch each other's secrets. Do not
    change it later: the bridge would stop renewing its existing leases.
    """
    vault: Vault
    """Where Vault is and how to log in."""
    docker: Docker = Field(default_factory=Docker)
    """How to connect to the Docker engine of a swarm manager."""
    poll: Poll = Field(default_factory=Poll)
    """How often Vault is checked for changes."""
    rollout: Rollout = Field(default_factory=Rollout)
    """How services are updated to a new version."""
    verify: dict[ServicePattern, Verify] = {}
    """Checks that services must pass on a new version, by service name or pattern. The first match
    applies.
    """
    limits: Limits | None = None
    """Limits above which a plan needs `approve`."""
    retain: Retain = Field(default_factory=Retain)
    """How many old versions are kept. One whose value may still work at its `precheck` stays."""
    max_age: MaxAge | None = None
    """The `max_age` of secrets that do not set their own. Default: `never`."""
    discovery: Discovery | None = None
    """Which services may ask for a secret by label."""
    http: Http | None = None
    """The HTTP server for the status page and metrics. Off by default."""
    audit: Audit | None = None
    """Evidence for auditors. Off by default."""
    notify: list[Notify] = []
    """Who is notified of what."""
    defaults: Defaults = Field(default_factory=Defaults)
    """Defaults for all secrets, including those of included files."""
    secrets: dict[Name, Secret] = {}
    """The secrets, by name. A name has up to 52 characters. `db_password` becomes `db_password_v1`,
    `db_password_v2`, ...
    """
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
