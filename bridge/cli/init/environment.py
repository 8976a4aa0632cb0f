"""Takes the answers for `init` from the variables of ``vault`` and ``bao``.

With ``--network``, the bridge and the operator may reach Vault by different ways.
"""

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from urllib.parse import urlsplit

import click

from bridge.cli.init.questions import (
    STACK,
    InitOptions,
    absolute_path_or_empty,
    ask_for_address_and_auth,
    on_terminal,
)
from bridge.cli.output import say
from bridge.errors import ConfigError, LoginRefused, VaultUnreachable
from bridge.keys.vault_variables import (
    TOKEN,
    VaultVariables,
    vault_from_environment,
    warning_if_http_proxy_is_ignored,
)
from bridge.model.configuration.settings import VaultSettings
from bridge.setup.first_config import LOOPBACK_ADVICE, Answers, reaches_only_own_container
lazy from bridge.cli.wait.environment import find_token, with_sudo_hint
lazy from bridge.sidecar.stack_file import read_stack


def _read_vault_variables() -> VaultVariables:
    return VaultVariables.of_operator(os.environ, prefer_agent=False)


def with_environment_answers(given: InitOptions) -> InitOptions:
    """Return the options with the first answers, and name the variables that have no effect."""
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
    given = ask_for_address_and_auth(replace(given, address=address, namespace=namespace))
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


def client_certificate_settings() -> dict[str, str]:
    """Return the files of the operator's client certificate as keys below ``vault``."""
    settings = _read_vault_variables().settings
    return {
        key: absolute_path_or_empty(settings[key])
        for key in ("cert_file", "key_file")
        if key in settings
    }


def with_external_networks(given: InitOptions, answers: Answers, stack_file: Path) -> InitOptions:
    """Return the options with all external networks of the bridge. Raises ``click.UsageError``."""
    if not answers.stack:
        if given.networks:
            raise click.UsageError("--network needs --run-as stack")
        return given
    for name in given.networks:
        if name in ("host", "none", "bridge", "ingress") or not _NAME.fullmatch(name):
            raise click.UsageError(
                f"--network: {name!r} is no overlay network for services; see `docker network ls`"
            )
    present: tuple[str, ...] = ()
    if given.existing and stack_file.exists():
        # A stack that is written again, as for --publish, must not lose its way to Vault.
        with suppress(ConfigError):  # `init` is also the way to replace a broken file
            stack = read_stack(stack_file, {**os.environ, "BRIDGE_IMAGE": "any"})
            present = stack.networking.external
        if set(given.networks) - set(present) and not (given.force and given.writes_stack):
            raise click.UsageError(
                f"--network rewrites {stack_file}: save your edits, and add --write-stack --force"
            )
    return replace(given, networks=tuple(dict.fromkeys((*present, *given.networks))))


_NAME = re.compile(r"[a-zA-Z0-9][\w.-]*", re.ASCII)


def warn_of_loopback_vault_address(answers: Answers) -> None:
    """Warn of an address that works for `init`, and that `deploy` will refuse."""
    if answers.stack and reaches_only_own_container(urlsplit(answers.address).hostname or ""):
        say(f"Warning: the bridge will not reach {answers.address}: {LOOPBACK_ADVICE}.", err=True)


def vault_settings_for_operator(
    vault: VaultSettings, answers: Answers, given: InitOptions
) -> VaultSettings:
    """Return the settings with which `init` itself reaches Vault, after asking if it must."""
    vault = replace(vault, ca_file=answers.ca)
    if not answers.stack:
        return vault
    certificate = client_certificate_settings()  # the bridge's exists only in its tasks
    cert, key = certificate.get("cert_file", ""), certificate.get("key_file", "")
    vault = replace(vault, cert_file=cert, key_file=key)
    if not (given.networks and environment_names_other_vault_address(answers.address)):
        return vault
    # An agent's address is left out, if the environment has the server's too.
    unused = _read_vault_variables().unused_address
    environ = {name: value for name, value in os.environ.items() if name != unused}
    own = vault_from_environment(environ)
    say(f"Vault: reached at {own.address}; the bridge will use {vault.address}", err=True)
    if given.has_token_option and not given.yes:
        # A named token would go to the environment's Vault, which may be another one.
        if not on_terminal():
            raise click.UsageError(
                f"the administrator's token would go to {own.address}, which your environment"
                f" names, and not to {answers.address}. If both are the same Vault, add --yes."
                " Otherwise correct or unset $VAULT_ADDR and $BAO_ADDR. The token was not sent"
            )
        question = (
            f"Is {own.address} the same Vault as {answers.address}, and may it get the token?"
        )
        click.confirm(question, abort=True, err=True)
    if own.ca_file and Path(own.ca_file).exists():
        vault = replace(vault, ca_file=own.ca_file)
    return replace(vault, address=own.address, proxy=own.proxy, tls_server_name=own.tls_server_name)


@contextmanager
def suggest_options_on_error(vault: VaultSettings, answers: Answers) -> Iterator[None]:
    """Advise the options of `init` where an error names a key of the configuration."""
    try:
        yield
    except VaultUnreachable as error:
        is_same_address = vault.address.rstrip("/") == answers.address.rstrip("/")
        if error.setting == "ca_file":
            error.hint = "give the file of its CA with --ca"
            if answers.ca:
                error.hint += f"; {answers.ca} does not hold that CA"
        elif error.setting == "address" and not is_same_address:
            error.hint += ". With --network, `init` takes that address from $VAULT_ADDR"
        elif error.setting == "address" and answers.stack:
            error.hint += (
                ". If Vault is a service of the swarm, name its network with --network, and set"
                " $VAULT_ADDR to its published port"
            )
        raise
