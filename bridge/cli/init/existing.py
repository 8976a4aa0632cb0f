"""`init --existing`: writes what is missing beside an existing configuration.

It never changes the configuration, since that has its own comments and order.
"""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import click
from click.core import ParameterSource

if TYPE_CHECKING:
    from bridge.config import Configuration
    from bridge.model.configuration.settings import Auth
    from bridge.report.setup.first_config import Answers

_WRITTEN_THERE = (
    *("address", "namespace", "auth", "auth_mount", "role", "instance"),
    *("mount", "secrets", "database_mount", "databases", "secret_id_ttl"),
)
"""Options for what the configuration already defines."""


def refuse_answers(config: str) -> None:
    """Refuse options that would change the configuration. Raises ``click.UsageError``."""
    context = click.get_current_context()
    for option in context.command.params:
        name = option.name or ""
        source = context.get_parameter_source(name)
        if name in _WRITTEN_THERE and source == ParameterSource.COMMANDLINE:
            raise click.UsageError(
                f"{option.opts[0]} is not taken with --existing: {config} says it, and is not"
                " written. Add what is missing there by hand"
            )


def answers_of(
    configuration: Configuration, *, run_as: str | None, ca: str, docker_host: str
) -> Answers:
    """Return the answers that a configuration contains.

    Args:
        run_as: ``stack`` or ``machine``; None to derive it from the configuration.
        ca: The CA's file on this machine; if it is needed and empty, ``FILE`` is printed instead.
        docker_host: The engine's address for this command; empty for the usual one.

    Raises:
        click.UsageError: The bridge shall run as the stack, but the configuration names files or an
        engine that the stack does not have.
    """
    from bridge.report.setup.first_config import PROXY, Answers

    vault, host = configuration.settings.vault, configuration.settings.docker.host
    stack = run_as == "stack" if run_as else host == PROXY
    method, files = _files(vault.auth)
    answers = Answers(
        address=vault.address,
        namespace=vault.namespace,
        method=method,
        auth_mount=getattr(vault.auth, "mount", ""),
        instance=configuration.desired.instance,
        policy=vault.policy,
        stack=stack,
        ca=(ca or ("FILE" if stack else vault.ca_file)) if vault.ca_file else "",
        docker_host=docker_host or (Answers(address="").docker_host if stack else host),
    )
    if stack:
        expected = [(f"vault.auth.{key}", file, answers.file(what)) for key, what, file in files]
        expected += [("docker.host", host, PROXY)]
        expected += [("vault.ca_file", vault.ca_file, answers.file("vault_ca"))] * bool(answers.ca)
        _must_be(expected)
    return answers


def _must_be(expected: list[tuple[str, str, str]]) -> None:
    wrong = [
        f"{key} is {found}, and {there} there" for key, found, there in expected if found != there
    ]
    if wrong:
        raise click.UsageError(
            f"the configuration is not for the stack: {'; '.join(wrong)}. Change it, or take"
            " --run-as machine"
        )


def credential_files(auth: Auth) -> dict[str, Path]:
    """Return the files with the bridge's credential, by their purpose."""
    return {what: Path(file) for _, what, file in _files(auth)[1]}


def _files(auth: Auth) -> tuple[str, tuple[tuple[str, str, str], ...]]:
    """Return the method of login, and the key, purpose and name of each of its files."""
    from bridge.model.configuration.settings import AppRole, CertLogin, JwtLogin
    from bridge.report.setup.first_config import CREDENTIALS

    names = {AppRole: "approle", JwtLogin: "jwt", CertLogin: "cert"}
    method = names.get(type(auth), "token")
    return method, tuple((key, what, str(getattr(auth, key))) for key, what in CREDENTIALS[method])
