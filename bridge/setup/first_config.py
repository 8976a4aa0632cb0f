"""Writes a first configuration, with comments, and the bridge's own stack from a few answers."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from dataclasses import field as made_by

from jinja2 import Environment, PackageLoader, StrictUndefined

from bridge import encode
from bridge.encode.yaml import escape_dollars, inline
from bridge.model.configuration.auth import METHODS
from bridge.model.configuration.settings import is_loopback, vault_policy_and_role_name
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


def config_text(answers: Answers) -> str:
    """Return the whole file. The parser decides whether the answers are valid."""
    return render_template(
        "configuration",
        answers=answers,
        method=METHODS[answers.method],
        credentials=CREDENTIALS[answers.method],
        ca_file=answers.file("vault_ca") if answers.stack else answers.ca,
        proxy_address=PROXY_ADDRESS,
        http_line=HTTP_CONFIG_LINE,
        requests=inline({"mount": answers.mount, "prefix": "bridge-requests"}),
        trigger=inline({"mount": answers.mount, "path": "bridge-trigger"}),
    )


LOOPBACK_ADVICE = (
    "in a container this is the container itself. Use an address of the machine; `vault server"
    " -dev` listens there only with `-dev-listen-address=ADDRESS:8200`. If Vault is a service of"
    " the swarm, use its name, and `init --network`"
)


def reaches_only_own_container(host: str) -> bool:
    """Return whether a task that connects to a host reaches only itself."""
    return is_loopback(host) or host in ("0.0.0.0", "::")  # noqa: S104 - nothing is bound


def render_template(name: str, **values: object) -> str:
    """Return the text of a file in ``templates``, with these values filled in."""
    environment = Environment(
        loader=PackageLoader("bridge.setup", "templates"),
        # Swarm's own templates, which the stack uses, have Jinja's usual braces.
        block_start_string="[%",
        block_end_string="%]",
        variable_start_string="[[",
        variable_end_string="]]",
        comment_start_string="[#",
        comment_end_string="#]",
        trim_blocks=True,
        lstrip_blocks=True,
        keep_trailing_newline=True,
        undefined=StrictUndefined,
        autoescape=False,  # noqa: S701 - YAML; callers quote their values
    )
    environment.filters["scalar"] = yaml_scalar
    return environment.get_template(f"{name}.yml.j2").render(values)


PREFIX = "vault_"
"""Default prefix of the names of the bridge's own Docker secrets."""


def documented_stack_text() -> str:
    """Return the stack as it is documented: for a login with AppRole, and a private CA."""
    return stack_text(Answers(address="", method="approle", ca="ca.pem"))


def login_secret_names_by_purpose(answers: Answers, prefix: str = PREFIX) -> dict[str, str]:
    """Return the bridge's own Docker secrets: the purpose of each, and its name in the swarm."""
    parts = [purpose for _, purpose in CREDENTIALS[answers.method]]
    if answers.ca:
        parts.append("ca")
    return {purpose: answers.names_in_stack.get(purpose, f"{prefix}{purpose}") for purpose in parts}


def stack_text(
    answers: Answers,
    prefix: str = PREFIX,
    config: str = "bridge.yaml",
    *,
    port: int | None = None,
    networks: Sequence[str] = (),
) -> str:
    """Return the stack for these answers.

    Args:
        prefix: Prefix of the names of the bridge's own Docker secrets.
        config: Name of the configuration file, which is in the same folder as the stack's.
        port: Where each manager publishes the status page; None if it is not published.
        networks: Names of existing networks that the bridges join.
    """
    names = login_secret_names_by_purpose(answers, prefix)
    instance = "" if answers.instance == "default" else f"{answers.instance}_"
    # An entry needs the field `name` only where its key is not its name in the swarm.
    network_entries = {}
    for network in networks:
        if network in ("vault", "nowhere"):  # the keys of the stack's own networks
            network_entries[f"_{network}"] = f", name: {network}"
        else:
            network_entries[inline(network)] = ""
    secret_entries = dict.fromkeys(names, "")
    for purpose, name in names.items():
        if name != f"{PREFIX}{purpose}":
            secret_entries[purpose] = f", name: {inline(escape_dollars(name))}"
    return render_template(
        "stack",
        secrets=secret_entries,
        config_file=inline(escape_dollars(f"./{config}")),
        config_prefix=f"vault-bridge_{instance}",
        port=port,
        networks=network_entries,
    )


def commands_to_create_login_secrets(answers: Answers, prefix: str = PREFIX) -> tuple[str, ...]:
    """Return the commands that create the bridge's own Docker secrets, without any value."""
    name = answers.policy or vault_policy_and_role_name(answers.instance)
    role = f"auth/{answers.auth_mount or 'approle'}/role/{name}"
    piped = {
        "role_id": encode.shell("vault", "read", "-field=role_id", f"{role}/role-id"),
        "secret_id": encode.shell("vault", "write", "-f", "-field=secret_id", f"{role}/secret-id"),
    }
    return tuple(
        f"{piped[purpose]} | {encode.shell('docker', 'secret', 'create', secret, '-')}"
        if purpose in piped
        else encode.shell(
            "docker", "secret", "create", secret, answers.ca if purpose == "ca" else "FILE"
        )
        for purpose, secret in login_secret_names_by_purpose(answers, prefix).items()
    )
