"""`init --network`: the bridge and the operator may reach Vault by different ways."""

from __future__ import annotations

import os
import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING
from urllib.parse import urlsplit

import click

from bridge.cli.init import environment
from bridge.cli.init.questions import on_terminal
from bridge.cli.output import say
from bridge.errors import ConfigError, VaultUnreachable

if TYPE_CHECKING:
    from bridge.cli.init.questions import InitOptions
    from bridge.model.configuration.settings import VaultSettings
    from bridge.setup.first_config import Answers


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
        from bridge.sidecar.stack_file import read_stack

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
    from bridge.setup.first_config import LOOPBACK_ADVICE, reaches_only_own_container

    if answers.stack and reaches_only_own_container(urlsplit(answers.address).hostname or ""):
        say(f"Warning: the bridge will not reach {answers.address}: {LOOPBACK_ADVICE}.", err=True)


def vault_settings_for_operator(
    vault: VaultSettings, answers: Answers, given: InitOptions
) -> VaultSettings:
    """Return the settings with which `init` itself reaches Vault, after asking if it must."""
    from bridge.keys.vault_variables import vault_from_environment

    vault = replace(vault, ca_file=answers.ca)
    if not answers.stack:
        return vault
    certificate = environment.client_certificate_settings()  # the bridge's exists only in its tasks
    cert, key = certificate.get("cert_file", ""), certificate.get("key_file", "")
    vault = replace(vault, cert_file=cert, key_file=key)
    if not (given.networks and environment.environment_names_other_vault_address(answers.address)):
        return vault
    own = vault_from_environment(environment.environment_without_unused_agent_address())
    say(f"Vault: reached at {own.address}; the bridge will use {vault.address}", err=True)
    if given.has_token_option and not given.yes:
        _confirm_destination_of_token(own.address, answers.address)
    if own.ca_file and Path(own.ca_file).exists():
        vault = replace(vault, ca_file=own.ca_file)
    return replace(vault, address=own.address, proxy=own.proxy, tls_server_name=own.tls_server_name)


def _confirm_destination_of_token(destination: str, address: str) -> None:
    """Ask before a named token goes to the environment's Vault, which may be another one.

    Raises ``click.Abort`` on a no, and ``click.UsageError`` if nobody can be asked.
    """
    if not on_terminal():
        raise click.UsageError(
            f"the administrator's token would go to {destination}, which your environment names,"
            f" and not to {address}. If both are the same Vault, add --yes. Otherwise correct or"
            " unset $VAULT_ADDR and $BAO_ADDR. The token was not sent"
        )
    question = f"Is {destination} the same Vault as {address}, and may it get the token?"
    click.confirm(question, abort=True, err=True)


@contextmanager
def suggest_network_option_on_error(vault: VaultSettings, answers: Answers) -> Iterator[None]:
    """Replace the advice to correct ``vault.address``, which may be right inside the swarm."""
    try:
        yield
    except VaultUnreachable as error:
        if "vault.address" not in error.hint or not answers.stack:
            raise
        if vault.address.rstrip("/") != answers.address.rstrip("/"):
            error.hint = error.hint.replace("`vault.address`", "$VAULT_ADDR")
        else:
            error.hint += (
                ". If Vault is a service of the swarm, name its network with --network, and set"
                " $VAULT_ADDR to its published port"
            )
        raise
