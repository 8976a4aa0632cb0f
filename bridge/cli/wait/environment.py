"""Finds Vault and a token as the ``vault`` and ``bao`` commands do."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path

import click

from bridge.config.load import vault_from_environment
from bridge.errors import LoginRefused, VaultUnreachable
from bridge.runtime.text_files import read_text
from bridge.servers.vault import Vault

_HELPER = re.compile(r'^[\s{]*"?token_helper"?\s*[=:]\s*"([^"]+)"', re.MULTILINE)


@contextmanager
def connect(environ: Mapping[str, str]) -> Iterator[Vault]:
    """Open a session on the user's own token."""
    # One family of variables, so that no token goes to the other product's server.
    tool = "bao" if environ.get("BAO_ADDR") and not environ.get("VAULT_ADDR") else "vault"
    if tool == "bao":
        bao = {f"VAULT_{key[4:]}": text for key, text in environ.items() if key.startswith("BAO_")}
        environ = {**environ, **bao}
    if not environ.get("VAULT_ADDR"):
        raise click.UsageError("set $VAULT_ADDR to Vault's address")
    vault = Vault.with_token(vault_from_environment(environ), find_token(environ, tool))
    try:
        yield vault
    except VaultUnreachable as error:  # its hint names keys of the configuration
        hint = "check Vault, $VAULT_ADDR and $VAULT_CACERT"
        raise VaultUnreachable(error.message, hint=hint) from None
    finally:
        vault.close()


def find_token(environ: Mapping[str, str], tool: str = "vault") -> str:
    """Return ``$VAULT_TOKEN``, else the token helper's token, else that in ``~/.vault-token``."""
    origin, token = "$VAULT_TOKEN", environ.get("VAULT_TOKEN", "").strip()
    if not token:
        home = Path(environ.get("HOME") or Path.home())
        helper = _HELPER.search(_text(environ.get("VAULT_CONFIG_PATH") or home / f".{tool}"))
        origin = helper[1] if helper else str(home / ".vault-token")
        token = (_ask(origin, environ) if helper else _text(origin)).strip()
    if not re.fullmatch(r"[!-~]+", token):
        raise LoginRefused(f"no token in {origin}", hint=f"run `{tool} login`, or set $VAULT_TOKEN")
    return token


def _text(file: str | Path) -> str:
    try:
        return read_text(file)
    except (FileNotFoundError, IsADirectoryError):
        return ""
    except OSError as error:
        raise LoginRefused(f"{file} cannot be read ({error.strerror})") from None


def _ask(helper: str, environ: Mapping[str, str]) -> str:
    try:
        answer = subprocess.check_output(  # noqa: S603 - the user's own helper
            [Path(helper).absolute(), "get"], env=environ, timeout=60
        )
    except (OSError, ValueError, subprocess.SubprocessError):
        raise LoginRefused(
            f"the token helper {helper} failed", hint="fix it, or set $VAULT_TOKEN"
        ) from None
    return answer.decode(errors="replace")
