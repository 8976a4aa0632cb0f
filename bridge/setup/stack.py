"""Builds the bridge's own stack from the files in ``templates``, for a first configuration."""

from __future__ import annotations

from collections.abc import Sequence

from bridge import encode
from bridge.encode.yaml import escape_dollars, inline
from bridge.model.configuration.settings import vault_policy_and_role_name
from bridge.setup.first_config import CREDENTIALS, Answers, render_template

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
