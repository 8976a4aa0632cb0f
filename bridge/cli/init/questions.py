"""Collects the answers for `init`: from its options, and on a terminal by asking."""

from __future__ import annotations

import sys
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

import click

from bridge.cli.output import say

if TYPE_CHECKING:
    from bridge.report.setup.first_config import Answers, FirstSecret

METHODS = ("approle", "token", "jwt", "cert")
STACK, MACHINE = "stack", "machine"


@dataclass(frozen=True, kw_only=True, slots=True)
class Given:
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
    secrets: tuple[FirstSecret, ...]
    database_mount: str
    databases: tuple[FirstSecret, ...]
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


def answers_to(given: Given, folder: Path) -> Answers:
    """Return the answers; ask for missing ones on a terminal.

    Raises ``click.UsageError`` if there is no terminal, and an answer without a default is missing.
    """
    from bridge.report.setup.first_config import Answers, FirstSecret

    terminal = on_terminal()

    def ask(value: str | None, question: str, default: str, choices: tuple[str, ...] = ()) -> str:
        if value or not terminal:
            return value or default
        kind = click.Choice(choices) if choices else str
        return str(click.prompt(question, default=default, type=kind, err=True))

    if not (given.address or terminal):
        raise click.UsageError("--address is needed, as in https://vault.example.net:8200")
    address = given.address or click.prompt("Address of Vault", err=True)
    method = ask(given.auth, "How the bridge logs in", METHODS[0], METHODS)
    run_as = ask(given.run_as, "How it runs", STACK, (STACK, MACHINE))
    # With any option that says what goes where, nothing more is asked about that.
    known = given.secrets or given.databases
    mount = given.mount or (
        "secret" if known else ask("", "Where the KV engine is mounted", "secret")
    )
    secrets = given.secrets
    while terminal and not known:
        line = click.prompt(
            "A secret, as NAME=PATH:FIELD@SERVICE (empty: no more)",
            default="",
            show_default=False,
            err=True,
        )
        if not line:
            break
        try:
            secrets += (FirstSecret.read(line),)
        except ValueError as error:
            say(str(error), err=True)
    defaults = Answers(address=address)
    return replace(
        defaults,
        namespace=given.namespace,
        method=method,
        auth_mount=given.auth_mount,
        role=given.role or defaults.role,
        ca=absolute(given.ca),
        instance=given.instance or defaults.instance,
        stack=run_as == STACK,
        folder=str(folder),
        docker_host=given.docker_host or defaults.docker_host,
        mount=mount,
        secrets=secrets,
        database_mount=given.database_mount or defaults.database_mount,
        databases=given.databases,
        secret_id_ttl=given.secret_id_ttl,
    )


def on_terminal() -> bool:
    """Return whether there is somebody to ask."""
    return sys.stdin.isatty()


def absolute(file: str) -> str:
    """Return a file's absolute path; empty if there is no file."""
    return str(Path(file).absolute()) if file else ""
