"""Takes the answers for `init` that the variables of ``vault`` and ``bao`` give."""

from __future__ import annotations

import os
from collections.abc import Iterator
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

import click

from bridge.cli.init.questions import (
    STACK,
    InitOptions,
    absolute_path_or_empty,
    ask_for_address_auth_and_run_as,
)
from bridge.cli.output import say

if TYPE_CHECKING:
    from bridge.keys.vault_variables import VaultVariables


def _read_vault_variables() -> VaultVariables:
    from bridge.keys.vault_variables import VaultVariables

    return VaultVariables.of_operator(os.environ, prefer_agent=False)


def with_environment_answers(given: InitOptions) -> InitOptions:
    """Return the options with the first answers, and name the variables that have no effect."""
    from bridge.keys.vault_variables import TOKEN, warning_if_http_proxy_is_ignored

    variables = _read_vault_variables()
    settings = variables.settings
    ca = settings.get("ca_file", "")
    if given.existing:
        # The configuration has the other answers, and loading it names what is ignored.
        return given if Path(ca).is_dir() else replace(given, ca=given.ca or ca)
    options = {"address": given.address, "namespace": given.namespace, "ca_file": given.ca}
    answered = {key for key, value in options.items() if value}
    if not given.apply or given.has_token_option:
        answered.add(TOKEN)
    messages = list(variables.ignored_variable_warnings(answered))
    address = given.address or settings.get("address", "")
    namespace = given.namespace or settings.get("namespace", "")
    given = ask_for_address_auth_and_run_as(replace(given, address=address, namespace=namespace))
    if ca and not given.ca:
        if given.run_as == STACK and Path(ca).is_dir():
            why = "a stack gets its CA as one Docker secret, so give a file with --ca"
            messages.append(f"${variables.variable_for('ca_file')} is ignored: {why}")
        else:
            given = replace(given, ca=ca)
    messages += _missing_tls_file_messages(variables, answered)
    for message in filter(
        None, (*messages, warning_if_http_proxy_is_ignored(variables, given.address))
    ):
        say(f"Note: {message}.", err=True)
    return given


def _missing_tls_file_messages(variables: VaultVariables, answered: set[str]) -> Iterator[str]:
    for key in ("ca_file", "cert_file", "key_file"):
        file = variables.settings.get(key)
        if file and key not in answered and not os.path.lexists(file):
            variable = variables.variable_for(key)
            advice = "in a container, mount it with -v"
            yield f"${variable} names {file}, which is not here: {advice}"


def server_name_and_proxy_settings() -> dict[str, str]:
    """Return the server name and the proxy as keys below ``vault``. Raises ``click.UsageError``."""
    variables = _read_vault_variables()
    settings = variables.settings
    if "@" in settings.get("proxy", ""):
        variable = variables.variable_for("proxy")
        raise click.UsageError(f"${variable} has a password, which `init` does not store")
    return {key: settings[key] for key in ("tls_server_name", "proxy") if key in settings}


def environment_names_other_vault_address(address: str) -> bool:
    """Return whether the operator's variables name an address, and not this one."""
    return _read_vault_variables().settings.get("address", address).rstrip("/") != address.rstrip(
        "/"
    )


def operator_token(address: str) -> str:
    """Return the token that ``vault`` would send to this address. Raises ``click.UsageError``."""
    from bridge.cli.wait.environment import find_token, with_sudo_hint
    from bridge.errors import LoginRefused

    variables = _read_vault_variables()
    options = "--admin-token-env NAME or --admin-token-file FILE"
    variable = variables.variable_for("address")
    # The token belongs to the environment's server. Any other one could use it there.
    refusal = f"--apply needs an administrator's token for {address}. Your own is not sent there"
    if variable is None:
        advice = f"Export that address and log in, or name a token with {options}"
        raise click.UsageError(
            f"{refusal}, since $VAULT_ADDR is not set. {with_sudo_hint(advice, os.environ)}"
        )
    if environment_names_other_vault_address(address):
        raise click.UsageError(
            f"{refusal}, since ${variable} names another address. Name a token with {options}."
            " If that is Vault's address inside the swarm, name its network with --network instead"
        )
    try:
        return find_token(variables.environment_under_vault_names, variables.tool)
    except LoginRefused as error:
        raise click.UsageError(
            f"--apply needs an administrator's token: {error}. Or name one with {options}"
        ) from None


def environment_without_unused_agent_address() -> dict[str, str]:
    """Return the environment without an agent's address, if it has the server's too."""
    unused = _read_vault_variables().unused_address
    return {name: value for name, value in os.environ.items() if name != unused}


def client_certificate_settings() -> dict[str, str]:
    """Return the files of the operator's client certificate as keys below ``vault``."""
    settings = _read_vault_variables().settings
    return {
        key: absolute_path_or_empty(settings[key])
        for key in ("cert_file", "key_file")
        if key in settings
    }
