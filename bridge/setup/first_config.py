"""Writes a first configuration, with comments, from a few answers."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from dataclasses import field as made_by

from bridge.encode.yaml import inline
from bridge.model.configuration.auth import METHODS
from bridge.model.configuration.settings import is_loopback
from bridge.model.versions.names import is_valid_alias

MOUNTED_SECRETS_FOLDER = "/run/secrets"
"""Folder in which a task of the swarm finds its Docker secrets."""

PROXY_ADDRESS = "unix:///run/engine/engine.sock"
"""The engine's address in the stack: the socket of the filtering proxy."""

HTTP_CONFIG_LINE = 'http: {listen: "0.0.0.0:9180", token_file: /run/secrets/http_token}'
"""The configuration line that is needed if the stack publishes the status page."""

CREDENTIALS: dict[str, tuple[tuple[str, str], ...]] = {
    name: tuple((key, key.removesuffix("_file")) for key in method.file_keys)
    for name, method in METHODS.items()
}
"""For each method of login, the keys that name its files, and the names of these files."""


@dataclass(frozen=True, slots=True)
class InitialSecret:
    """A secret of the configuration.

    Attributes:
        vault_path: Its path in KV, or the role of the database engine.
        field: The field of the path; empty for all of them as JSON.
        services: The services that get it.
    """

    name: str
    vault_path: str
    field: str = ""
    services: tuple[str, ...] = ()

    @classmethod
    def read(cls, text: str) -> InitialSecret:
        """Read ``NAME=PLACE[:FIELD][@SERVICE[,SERVICE...]]``.

        Raises:
            ValueError: The text has another form. The configuration's parser validates the names.
        """
        left, _, services = text.partition("@")
        name, _, source = left.partition("=")
        path, _, field = source.partition(":")
        if not name.strip() or not path.strip():
            raise ValueError("NAME=PLACE is needed, as in db_password=shop/db:password@shop_api")
        listed = (service.strip() for service in services.split(","))
        return cls(name.strip(), path.strip(), field.strip(), tuple(filter(None, listed)))


@dataclass(frozen=True, kw_only=True, slots=True)
class Answers:
    """The answers from which a first configuration is written.

    Attributes:
        method: ``approle``, ``token``, ``jwt`` or ``cert``.
        auth_mount: Mount of the method; empty for Vault's default.
        role: Role to log in as, for ``jwt`` and ``cert``; empty for the instance's own.
        policy: Name of the bridge's policy and AppRole; empty for the instance's own.
        ca: File with a private CA on this machine; empty if there is none.
        stack: Whether the bridge runs as the stack, whose files are Docker secrets.
        folder: Folder of the credentials' files, if it does not.
        docker_host: The engine, if it does not run as the stack.
        mount: Mount of the KV engine.
        secrets: The secrets from KV.
        database_mount: Mount of the database engine.
        databases: The secrets from dynamic roles of the database engine.
        vault_keys: More keys of ``vault``, for the connection.
        docker_tls: Keys of ``docker`` for the TLS files of that engine.
        secret_id_ttl: Lifetime of an AppRole's secret ids; empty for the configuration's default.
        publish: Port at which the stack publishes the status page; 0 for none.
        own_service: The bridge's own service, if it runs as the stack.
        own_secrets: Names of that service's Docker secrets.
        names_in_stack: The names that an existing stack file gives them, by their purpose.
    """

    address: str
    namespace: str = ""
    method: str = "approle"
    auth_mount: str = ""
    role: str = ""
    policy: str = ""
    ca: str = ""
    instance: str = "default"
    stack: bool = True
    folder: str = "/etc/vault-bridge"
    docker_host: str = "unix:///var/run/docker.sock"
    mount: str = "secret"
    secrets: tuple[InitialSecret, ...] = ()
    database_mount: str = "database"
    databases: tuple[InitialSecret, ...] = ()
    vault_keys: Mapping[str, str] = made_by(default_factory=dict)
    docker_tls: Mapping[str, str] = made_by(default_factory=dict)
    secret_id_ttl: str = ""
    publish: int = 0
    own_service: str | None = None
    own_secrets: tuple[str, ...] = ()
    names_in_stack: Mapping[str, str] = made_by(default_factory=dict)

    def file(self, part: str) -> str:
        """Return the path from which the bridge reads a part of its credential."""
        return f"{MOUNTED_SECRETS_FOLDER if self.stack else self.folder.rstrip('/')}/{part}"

    def has_alias(self, secret: InitialSecret) -> bool:
        """Return whether a secret is written with ``alias``."""
        if secret.name in self.own_secrets or secret.services == (self.own_service,):
            return False  # `deploy` keeps the bridge's own credential on the version in use
        return is_valid_alias(secret.name)


_URL = re.compile(r"[a-z]+://[\w./:-]*\w", re.ASCII)
"""Needs no quotes, though the dumper adds them for any colon."""


def yaml_scalar(text: str) -> str:
    """Write a text so that YAML reads it as text, on its own line or between braces."""
    return text if _URL.fullmatch(text) else inline(text)


_HEAD = """\
# Configuration of vault-swarm-bridge, written by `vault-bridge init`. It holds no credentials.
# Commented-out keys show their defaults. All keys: docs/reference/configuration.md
# Run `vault-bridge check` to find problems, and `vault-bridge plan` to preview changes.
"""

_POLL = """\
poll:
  # at_rest: 30s            # a write to a KV path is noticed up to this much later
  # interval: auto          # a duration replaces at_rest, and slows lease lookups too
  # trigger: {trigger}   # off by default; a write to this path starts a poll
"""

_REST = """\
rollout:
  on_finished_job: scale_to_zero   # update a finished job, such as a migration, at 0 replicas,
                            # so that it runs again only at the next deploy (default: hold)
#   max_in_flight: 5        # services updated at the same time (default: 5, or 25% if that is more)
#   bake: 30s               # how long all tasks must stay up; one must outlast its health check
#   timeout: 10m            # a rollout fails after this long without progress
#   on_failure: service     # roll back only the service that failed; `all` rolls back every service
# retain:
#   versions: 2             # how many versions of each secret to keep, including the current one
#   min_age: 24h            # never remove a version that is younger than this
"""

_EXAMPLE = """\
secrets:
#   db_password:            # becomes the Docker secrets db_password_v1, db_password_v2, ...
#     kv: {{mount: {mount}, path: shop/db, field: password}}
#     alias: true           # also keep a Docker secret db_password up to date, for stack files
"""


def config_text(answers: Answers) -> str:
    """Return the whole file. The parser decides whether the answers are valid."""
    lines = [_HEAD, f"instance: {yaml_scalar(answers.instance)}"]
    lines += ["# Bridges with different instance names never touch each other's secrets."]
    lines += ["", *_vault_lines(answers), "", *_docker_lines(answers), ""]
    lines += [HTTP_CONFIG_LINE, ""] if answers.publish else []
    trigger = inline({"mount": answers.mount, "path": "bridge-trigger"})
    lines += [_POLL.format(trigger=trigger), _REST, *_secret_lines(answers)]
    return "\n".join(lines).rstrip("\n") + "\n"


def _vault_lines(answers: Answers) -> Iterator[str]:
    yield "vault:"
    yield f"  address: {yaml_scalar(answers.address)}"
    if answers.namespace:
        yield f"  namespace: {yaml_scalar(answers.namespace)}   # for the login and all paths"
    if answers.ca:
        ca_file = answers.file("vault_ca") if answers.stack else answers.ca
        yield f"  ca_file: {yaml_scalar(ca_file)}   # the CA that signed Vault's certificate"
    yield from (f"  {key}: {yaml_scalar(value)}" for key, value in answers.vault_keys.items())
    yield "  auth:                     # the files are read again when they change"
    yield f"    method: {answers.method}"
    if answers.role and METHODS[answers.method].takes_role:
        yield f"    role: {yaml_scalar(answers.role)}"
    for key, part in CREDENTIALS[answers.method]:
        yield f"    {key}: {yaml_scalar(answers.file(part))}"
    if answers.auth_mount and METHODS[answers.method].logs_in:
        yield f"    mount: {yaml_scalar(answers.auth_mount)}"
    if answers.secret_id_ttl and answers.method == "approle":
        yield f"    secret_id_ttl: {yaml_scalar(answers.secret_id_ttl)}   # 0s: no expiry"
    off = "" if answers.databases else "# "
    yield f"  {off}custody: {{}}             # for database roles: each lease gets its own token"
    yield "  status:                   # write each rotation's result to Vault, for `wait`"
    yield f"    mount: {yaml_scalar(answers.mount)}"
    yield "    prefix: bridge-status"
    yield "    # annotate: false       # true: also write it to each KV path's custom metadata"
    requests = inline({"mount": answers.mount, "prefix": "bridge-requests"})
    yield f"  # requests: {requests}   # approve, pause, resume and retry through Vault"
    yield "  # max_rps: 50             # maximum requests per second to Vault"


def _docker_lines(answers: Answers) -> Iterator[str]:
    yield "docker:"
    host = PROXY_ADDRESS if answers.stack else answers.docker_host
    why = "the filtering proxy's socket" if answers.stack else "a swarm manager"
    yield f"  host: {yaml_scalar(host)}   # {why}"
    if not answers.stack:
        yield from (f"  {key}: {yaml_scalar(file)}" for key, file in answers.docker_tls.items())


def _secret_lines(answers: Answers) -> Iterator[str]:
    if not (answers.secrets or answers.databases):
        yield _EXAMPLE.format(mount=yaml_scalar(answers.mount))
        return
    yield "secrets:                    # NAME becomes the Docker secrets NAME_v1, NAME_v2, ..."
    for secret in answers.secrets:
        field = f", field: {yaml_scalar(secret.field)}" if secret.field else ""
        source = (
            f"mount: {yaml_scalar(answers.mount)}, path: {yaml_scalar(secret.vault_path)}{field}"
        )
        yield f"  {yaml_scalar(secret.name)}:"
        yield f"    kv: {{{source}}}"
        if not secret.field:
            yield "    format: json            # all fields as one JSON object; or dotenv"
        yield from _alias_and_service_lines(secret, answers)
    for secret in answers.databases:
        source = (
            f"mount: {yaml_scalar(answers.database_mount)}, role: {yaml_scalar(secret.vault_path)}"
        )
        yield f"  {yaml_scalar(secret.name)}:"
        yield f"    database: {{{source}}}   # each rotation creates a new database user"
        yield "    # lease: {rotate_before: 33%, grace: 30s}"
        yield '    format: json            # {"password": ..., "username": ...}; or a template'
        yield from _alias_and_service_lines(secret, answers)


def _alias_and_service_lines(secret: InitialSecret, answers: Answers) -> Iterator[str]:
    # Not in `defaults`: that would reach the bridge's own credential, once somebody adds it.
    if answers.has_alias(secret):
        yield "    alias: true             # keep a Docker secret NAME up to date, for stack files"
    if not secret.services:
        yield "    services: {}            # unlisted services that use it are updated too"
        return
    yield "    services:               # {} keeps the service's target, uid, gid and mode; a new"
    yield '                            # file gets {target: NAME, uid: "0", gid: "0", mode: "0444"}'
    for service in secret.services:
        yield f"      {yaml_scalar(service)}: {{}}"


LOOPBACK_ADVICE = (
    "in a container this is the container itself. Use an address of the machine; `vault server"
    " -dev` listens there only with `-dev-listen-address=ADDRESS:8200`. If Vault is a service of"
    " the swarm, use its name, and `init --network`"
)


def reaches_only_own_container(host: str) -> bool:
    """Return whether a task that connects to a host reaches only itself."""
    return is_loopback(host) or host in ("0.0.0.0", "::")  # noqa: S104 - nothing is bound
