"""Validates paths and addresses. Each error shows the expected form and never quotes the input.

It needs no pydantic, so that a command without a configuration starts quickly.
"""

import os
import re
from collections.abc import Sequence
from pathlib import Path
from urllib.parse import SplitResult, urlsplit

HTTP = ("https", "http")


def resolve_path_in_folder(folder: Path, path: str | None) -> str:
    """Resolve a path relative to a folder, expanding ``~``. An empty path stays empty."""
    # Path.expanduser raises if the home directory does not exist.
    return str(folder / os.path.expanduser(path)) if path else ""  # noqa: PTH111


def vault_path(value: str) -> str:
    """Validate a path in Vault, and return it without its outer slashes."""
    path = value.strip().strip("/")  # Vault lists mounts as `secret/`
    if not path or any(part in {"", ".", ".."} for part in path.split("/")):
        raise ValueError("a path is needed as in apps/shop/db, with no `/` doubled and no `..`")
    if not path.isprintable():
        raise ValueError("a path has no control characters")
    return path


def split_url(value: str, example: str, schemes: Sequence[str], no_user_reason: str) -> SplitResult:
    """Validate and split a server URL, which must not contain a user name.

    Args:
        example: A valid URL for the error message.
        schemes: The allowed schemes.
        no_user_reason: The end of the error message for a URL with a user name.

    Raises:
        ValueError: The URL is invalid.
    """
    try:
        parts = urlsplit(value)
        port_is_valid = parts.port != 0
    except ValueError:
        raise url_error(example) from None
    if parts.scheme not in schemes:
        prefixes = " or ".join(f"{scheme}://" for scheme in schemes)
        raise url_error(example, f"it begins with {prefixes}")
    if not parts.hostname or not port_is_valid:
        raise url_error(example)
    if parts.username is not None:
        raise url_error(example, f"leave out the user before the `@`, {no_user_reason}")
    return parts


def url_error(example: str, why: str = "") -> ValueError:
    """Return the error for an invalid URL, given a valid one."""
    return ValueError(f"a URL is needed as in {example}" + (f": {why}" if why else ""))


def http_address(value: str) -> str:
    """Validate the URL of a Vault, which may have a path prefix."""
    address, example = value.strip().rstrip("/"), "https://vault.example.net:8200"
    parts = split_url(address, example, HTTP, "since `vault.auth` has the login")
    if own_path := _VAULTS_OWN_PATH.search(parts.path):
        why = f"leave out the path from `/{own_path[1]}` on, which the bridge adds by itself"
        raise url_error(example, why)
    if "?" in address or "#" in address:
        raise url_error(example, "leave out the `?` or `#`, and all that follows it")
    if parts.path and not _PATH_PREFIX.fullmatch(parts.path):
        raise url_error(f"{example}/vault", "a path prefix has no space, `//` or `..`")
    return address


_VAULTS_OWN_PATH = re.compile(r"/(ui(?=/|$)|v1(?=$|/(?:sys|auth|secret)$|/[^/]+/))")
"""A pasted URL of Vault's UI or API. A gateway's prefix such as ``/api/v1/vault`` is neither."""

_PATH_PREFIX = re.compile(r"(/(?!\.\.?(/|$))[^/\s]+)+")


def vault_address(value: str) -> str:
    """Validate the URL of a Vault, or of a Unix socket."""
    address = value.strip()
    if not address.startswith("unix:"):
        return http_address(value)
    if not re.fullmatch(r"unix:///[^\0]+", address):
        raise url_error("unix:///run/vault/proxy.sock", "give the socket's absolute path")
    return address


def proxy_url(value: str) -> str:
    """Validate the URL of an outbound proxy, which may contain a password."""
    url, example = value.strip().rstrip("/"), "http://proxy.example.net:3128"
    parts = split_url(re.sub(r"//[^/?#]*@", "//", url, count=1), example, HTTP, "")
    if parts.path or parts.query or parts.fragment:
        raise url_error(example, "leave out the path, and percent-encode a password")
    return url


def server_name(value: str) -> str:
    """Validate a host name or IP address for TLS."""
    if not re.fullmatch(r"([\w-]{1,63}\.)*[\w-]{1,63}\.?|[0-9a-fA-F:]+", value, re.ASCII):
        raise ValueError("a host name is needed as in vault.example.net, without scheme or port")
    return value
