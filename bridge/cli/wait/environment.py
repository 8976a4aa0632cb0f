"""Finds Vault and a token as the ``vault`` and ``bao`` commands do."""

import re
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import click

from bridge.cli.output import say
from bridge.errors import LoginRefused, VaultUnreachable
from bridge.keys.vault_variables import (
    VaultVariables,
    has_bao_token,
    headers_from_environment,
    vault_from_environment,
    warning_if_http_proxy_is_ignored,
)
from bridge.runtime.text_files import read_text
from bridge.servers.vault import Vault

_HELPER = re.compile(r'^[\s{]*"?token_helper"?\s*[=:]\s*"([^"]+)"', re.MULTILINE)


class _NoToken(LoginRefused):
    """The user has stored no token."""


@contextmanager
def open_vault_with_user_token(environ: Mapping[str, str]) -> Iterator[Vault]:
    """Open a session with the user's token; without one, rely on an agent's or proxy's token."""
    variables = VaultVariables.of_operator(environ, prefer_agent=True)
    address_variable = variables.variable_for("address")
    if address_variable is None:
        raise click.UsageError(with_sudo_hint("set $VAULT_ADDR to Vault's address", environ))
    settings = replace(vault_from_environment(environ), headers=headers_from_environment(variables))
    for message in filter(
        None,
        (
            *variables.ignored_variable_warnings(answered=[variables.headers_variable]),
            warning_if_http_proxy_is_ignored(variables, settings.address),
        ),
    ):
        say(f"Note: {message}.", err=True)
    no_token = None
    try:
        vault = Vault.with_token(
            settings, find_token(variables.environment_under_vault_names, variables.tool)
        )
    except _NoToken as error:
        # Any address may be that of an agent or a proxy with `use_auto_auth_token`.
        vault, no_token = Vault.with_token(settings, ""), error
    vault.is_urgent = True  # its first few requests need not be spaced
    try:
        yield vault
    except LoginRefused as error:
        raise no_token or error from None
    except VaultUnreachable as error:
        if error.setting or not error.hint:  # this command reads no configuration
            error.hint = f"check Vault, ${address_variable} and ${variables.tool.upper()}_CACERT"
        raise
    finally:
        vault.close()


def find_token(environ: Mapping[str, str], tool: str = "vault") -> str:
    """Return ``$VAULT_TOKEN``, else the token helper's token, else that in the token file."""
    origin, token = "$VAULT_TOKEN", environ.get("VAULT_TOKEN", "").strip()
    if not token:
        origin, token = _read_token_stored_by_login(environ, tool)
    if re.fullmatch(r"[!-~]+", token):
        return token
    hint = f"run `{tool} login`, or set ${tool.upper()}_TOKEN"
    if tool == "vault" and has_bao_token(environ):
        hint += "; $BAO_TOKEN and $BAO_TOKEN_PATH count only with $BAO_ADDR and without $VAULT_ADDR"
    if token:  # a damaged token is an error, and no reason to act with an agent's rights
        raise LoginRefused(f"no token in {origin}", hint=hint)
    raise _NoToken(f"no token in {origin}", hint=with_sudo_hint(hint, environ))


def with_sudo_hint(advice: str, environ: Mapping[str, str]) -> str:
    """Return the advice on a missing variable, with its likely cause under ``sudo``."""
    if not environ.get("SUDO_USER"):
        return advice
    # Not `--preserve-env=VAULT_TOKEN`, which writes the token to sudo's log.
    return (
        f"{advice}. `sudo` drops your VAULT_* and BAO_* variables: use `sudo -E`, or set them in a"
        " root shell (`sudo -i`)"
    )


def _read_token_stored_by_login(environ: Mapping[str, str], tool: str) -> tuple[str, str]:
    """Return the file or helper in which ``login`` stores the token, and the stored text."""
    home = Path(environ.get("HOME") or Path.home())
    config = environ.get("VAULT_CONFIG_PATH") or f"~/.{tool}"
    if config.startswith("~/"):
        config = str(home / config.removeprefix("~/"))
    if helper := _HELPER.search(_read_optional_file(config)):
        if tool == "bao":  # `bao` passes the address, as a helper may keep a token per server
            address = environ.get("VAULT_AGENT_ADDR") or environ.get("VAULT_ADDR", "")
            environ = {**environ, "BAO_ADDR": address, "VAULT_ADDR": address}
        try:
            answer = subprocess.check_output(  # noqa: S603 - the user's own helper
                [Path(helper[1]).absolute(), "get"], env=environ, timeout=60
            )
        except OSError, ValueError, subprocess.SubprocessError:
            raise LoginRefused(
                f"the token helper {helper[1]} failed", hint="fix it, or set $VAULT_TOKEN"
            ) from None
        return helper[1], answer.decode(errors="replace").strip()
    file = str(home / ".vault-token")
    # Only `bao` knows the variable. Its users may have `VAULT_ADDR`, and then no other file.
    if environ.get("VAULT_TOKEN_PATH") and (tool == "bao" or not _read_optional_file(file)):
        file = environ["VAULT_TOKEN_PATH"]
    return file, _read_optional_file(file).strip()


def _read_optional_file(file: str | Path) -> str:
    try:
        return read_text(file)
    except FileNotFoundError, IsADirectoryError:
        return ""
    except OSError as error:
        raise LoginRefused(f"{file} cannot be read ({error.strerror})") from None
