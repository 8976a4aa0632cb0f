"""Collects the answers for `init` from its options, from prompts, or from a configuration."""

import os
import sys
from dataclasses import dataclass, replace
from pathlib import Path

import click
from click.core import ParameterSource

from bridge.cli.output import say
from bridge.config import Configuration
from bridge.model.configuration.auth import METHODS, Auth
from bridge.setup.first_config import CREDENTIALS, PROXY_ADDRESS, Answers, InitialSecret
lazy from bridge.cli.wait.environment import with_sudo_hint

STACK = "stack"


@dataclass(frozen=True, kw_only=True, slots=True)
class InitOptions:
    """The options of ``init``; empty if one is not given."""

    address: str
    namespace: str
    ca: str
    auth: str
    auth_mount: str
    role: str
    run_as: str
    instance: str
    docker_host: str
    mount: str
    secrets: tuple[InitialSecret, ...]
    database_mount: str
    databases: tuple[InitialSecret, ...]
    docker_prefix: str
    write_stack: bool
    force: bool
    apply: bool
    admin_token_file: str
    admin_token_env: str
    to_docker_secrets: bool
    yes: bool
    existing: bool
    secret_id_ttl: str = "0s"  # noqa: S105 - a duration
    publish: int | None = None
    image: str = ""
    stack_name: str = ""
    networks: tuple[str, ...] = ()

    @property
    def has_token_option(self) -> bool:
        """Whether an option says where the administrator's token is."""
        return bool(self.admin_token_file or self.admin_token_env)

    @property
    def writes_stack(self) -> bool:
        """Whether an option asks for the stack's files."""
        return bool(self.write_stack or self.publish)


def ask_for_address_and_auth(given: InitOptions) -> InitOptions:
    """Return the options with Vault's address and the login. It runs as a stack by default.

    Raises ``click.UsageError`` if there is no terminal to ask on, and the address is missing.
    """
    if not (given.address or on_terminal()):
        message = "--address is needed, as in https://vault.example.net:8200"
        raise click.UsageError(with_sudo_hint(message, os.environ))
    address = given.address or click.prompt("Address of Vault", err=True)
    method = _ask(given.auth, "How the bridge logs in", next(iter(METHODS)), tuple(METHODS))
    return replace(given, address=address, auth=method, run_as=given.run_as or STACK)


def _ask(value: str | None, question: str, default: str, choices: tuple[str, ...] = ()) -> str:
    """Return an option's value, or else the answer on a terminal, or else the default."""
    if value or not on_terminal():
        return value or default
    kind = click.Choice(choices) if choices else str
    return str(click.prompt(question, default=default, type=kind, err=True))


def collect_answers(given: InitOptions, folder: Path) -> Answers:
    """Return the answers, after ``ask_for_address_and_auth``; ask for the rest on a terminal."""
    # If the options name any secret, prompt neither for the mount nor for more secrets.
    has_secrets = given.secrets or given.databases
    mount = given.mount or (
        "secret" if has_secrets else _ask("", "Where the KV engine is mounted", "secret")
    )
    secrets = given.secrets
    while on_terminal() and not has_secrets:
        line = click.prompt(
            "A secret, as NAME=PATH:FIELD@SERVICE (empty: no more)",
            default="",
            show_default=False,
            err=True,
        )
        if not line:
            break
        try:
            secrets += (InitialSecret.read(line),)
        except ValueError as error:
            say(str(error), err=True)
    defaults = Answers(address="")
    return Answers(
        address=given.address,
        namespace=given.namespace,
        method=given.auth,
        auth_mount=given.auth_mount,
        role=given.role,
        ca=absolute_path_or_empty(given.ca),
        instance=given.instance or defaults.instance,
        stack=given.run_as == STACK,
        folder=str(folder),
        docker_host=given.docker_host or defaults.docker_host,
        mount=mount,
        secrets=secrets,
        database_mount=given.database_mount or defaults.database_mount,
        databases=given.databases,
        secret_id_ttl=given.secret_id_ttl,
    )


def on_terminal() -> bool:
    """Return whether stdin is a terminal, so that the user can be prompted."""
    return sys.stdin.isatty()


def absolute_path_or_empty(file: str) -> str:
    """Return a file's absolute path; empty if there is no file."""
    return str(Path(file).absolute()) if file else ""


# `init --existing` writes the missing files next to an existing configuration.
# It never changes the configuration, since that has its own comments and order.


_DEFINED_BY_CONFIGURATION = (
    *("address", "namespace", "auth", "auth_mount", "role", "instance"),
    *("mount", "secrets", "database_mount", "databases", "secret_id_ttl"),
)
"""Options that an existing configuration already answers."""


def refuse_conflicting_options(config: str) -> None:
    """Refuse options that would change the configuration. Raises ``click.UsageError``."""
    context = click.get_current_context()
    for option in context.command.params:
        name = option.name or ""
        source = context.get_parameter_source(name)
        if name in _DEFINED_BY_CONFIGURATION and source == ParameterSource.COMMANDLINE:
            raise click.UsageError(
                f"{option.opts[0]} is not taken with --existing: {config} says it, and is not"
                " written. Add what is missing there by hand"
            )


def answers_from_configuration(
    configuration: Configuration, *, run_as: str | None, ca: str, docker_host: str
) -> Answers:
    """Return the answers that a configuration contains.

    Args:
        run_as: ``stack`` or ``machine``; None to derive it from the configuration.
        ca: The CA's file on this machine; if it is needed and empty, ``FILE`` is printed instead.
        docker_host: The engine's address for this command; empty for the default.

    Raises:
        click.UsageError: The bridge is to run as the stack, but the configuration names files or
            an engine that the stack does not have.
    """
    vault, host = configuration.settings.vault, configuration.settings.docker.host
    stack = run_as == "stack" if run_as else host == PROXY_ADDRESS
    answers = Answers(
        address=vault.address,
        namespace=vault.namespace,
        method=vault.auth.key,
        auth_mount=vault.auth.mount,
        instance=configuration.desired.instance,
        policy=vault.policy,
        stack=stack,
        ca=(ca or ("FILE" if stack else vault.ca_file)) if vault.ca_file else "",
        docker_host=docker_host or (Answers(address="").docker_host if stack else host),
    )
    if stack:
        expected = [
            (f"vault.auth.{key}", str(getattr(vault.auth, key)), answers.file(purpose))
            for key, purpose in CREDENTIALS[vault.auth.key]
        ]
        expected += [("docker.host", host, PROXY_ADDRESS)]
        expected += [("vault.ca_file", vault.ca_file, answers.file("vault_ca"))] * bool(answers.ca)
        mismatches = [
            f"{key} is {actual}, and {in_stack} there"
            for key, actual, in_stack in expected
            if actual != in_stack
        ]
        if mismatches:
            raise click.UsageError(
                f"the configuration is not for the stack: {'; '.join(mismatches)}. Change it, or"
                " use --run-as machine"
            )
    return answers


def credential_files(auth: Auth) -> dict[str, Path]:
    """Return the files with the bridge's credential, by their purpose."""
    return {key.removesuffix("_file"): Path(getattr(auth, key)) for key in auth.file_keys}
