"""Unwraps a response-wrapped secret id, after verifying where the wrapping token came from."""

from __future__ import annotations

import re

from bridge.errors import LoginRefused, VaultUnreachable
from bridge.servers.vault.answers import HttpError
from bridge.servers.vault.http import PROXY_REPLACES_TOKENS_HINT, Http


def unwrap_secret_id(http: Http, token: str, *, mount: str, file: str) -> str:
    """Return the secret id in a wrapping token, which this uses up.

    Args:
        mount: The auth mount that must have issued the secret id.
        file: The token's file, for messages.

    Raises:
        LoginRefused: The token is invalid, wraps something else, or cannot pass the proxy.
        VaultUnreachable: Vault gives no usable answer.
    """
    # Look up the API path whose answer the token wraps. That does not use the token up.
    try:  # hvac has no method for it
        path = str(http.post("sys/wrapping/lookup", "", {"token": token})["data"]["creation_path"])
    except HttpError as error:
        raise _unwrap_error(file, error) from None
    except (KeyError, TypeError):
        raise VaultUnreachable("Vault's answer is not understood") from None
    if not re.fullmatch(rf"auth/{re.escape(mount)}/role/[^/]+/secret-id", path):
        raise LoginRefused(
            f"{file} wraps something else than a secret id of auth/{mount}",
            hint="somebody may have put it there: find out who, and make a fresh one",
        )
    if http.does_proxy_replace_tokens():
        raise LoginRefused(f"the secret id cannot be unwrapped: {PROXY_REPLACES_TOKENS_HINT}")
    try:
        return str(http.api(token).wrapping.unwrap()["data"]["secret_id"])
    except HttpError as error:
        raise _unwrap_error(file, error) from None
    except (KeyError, TypeError):
        raise VaultUnreachable("the unwrapped answer is not understood") from None


def _unwrap_error(file: str, error: HttpError) -> LoginRefused:
    if "wrapping token is not valid" not in error.text:
        return LoginRefused(f"Vault does not unwrap {file} ({error.text})")
    return LoginRefused(
        f"the wrapped secret id in {file} was opened before, or has expired",
        hint="a wrapped one serves a single start of the bridge; if this is the first, somebody"
        " else has it: revoke it, and make a fresh one",
    )
