"""Vault requests with an administrator's token, for the one-time setup before the first start.

The running bridge has no such token, and does not use this module.
"""

import os
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from functools import partial
from urllib.parse import quote

import requests

from bridge.errors import VaultRefused, VaultUnreachable
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import VaultSettings
from bridge.model.content.payload import Concealed
from bridge.model.reasons import Reason
from bridge.runtime.clock import boot_clock
from bridge.servers.vault.answers import HttpError, Json, data_or_empty
from bridge.servers.vault.documents import find_mount
from bridge.servers.vault.http import Http, RateLimit

_AUTH_METHODS = "sys/auth"


@dataclass(frozen=True, slots=True)
class SecretId:
    """A new secret id of an AppRole, and the accessor by which it can be destroyed."""

    value: Concealed
    accessor: str = field(repr=False)


class VaultAdminClient:
    """Reads and writes with an administrator's token.

    Every method raises ``VaultUnreachable`` if Vault gives no usable answer, and ``VaultRefused``
    if it does not permit the request.
    """

    def __init__(self, settings: VaultSettings, token: str) -> None:
        # The listener may require a certificate, but the login's certificate may be missing here.
        files = settings.auth.client_certificate
        has_login_certificate = files and all(os.access(file, os.R_OK) for file in files)
        if settings.cert_file or not has_login_certificate:
            settings = replace(settings, auth=TokenFile(""))
        self._http = Http(settings, RateLimit(settings.max_rps, boot_clock, retries=True))
        self._token = token
        self._in_namespace = bool(settings.namespace)

    def close(self) -> None:
        """Close the connections."""
        self._http.close()

    def find(self, path: str) -> Json | None:
        """Return the ``data`` at an API path; None if the path does not exist."""
        if not path.startswith(f"{_AUTH_METHODS}/"):
            return self._read_or_none(path)
        # Most administrators may list the auth methods, and only some may read a single one.
        try:
            methods = self._read_or_none(_AUTH_METHODS) or {}
        except VaultRefused as refused_list:
            try:
                return self._read_or_none(path)
            except VaultRefused:
                raise refused_list from None
        return methods.get(f"{path.removeprefix(f'{_AUTH_METHODS}/')}/")

    def mount_of(self, path: str) -> tuple[str, str]:
        """Return the mount that serves a path, and its engine type; empty if Vault hides it."""
        read = partial(self._http.get, token=self._token)
        return find_mount(read, path, in_namespace=self._in_namespace)

    def _read_or_none(self, path: str) -> Json | None:
        try:
            return data_or_empty(self._http.get(quote(path), self._token))
        except HttpError as error:
            if error.not_found and "namespace not found" not in error.text:
                return None
            if path.startswith("sys/auth/") and error.status == requests.codes.bad_request:
                return None  # Vault's answer for an auth method that is not enabled
            raise _admin_request_error(error, path, "read") from None

    def write(self, path: str, fields: Mapping[str, str]) -> Json:
        """Write fields to an API path and return the answer's ``data``."""
        try:
            return data_or_empty(
                self._http.post(quote(path), self._token, dict(fields), write=True)
            )
        except HttpError as error:
            raise _admin_request_error(error, path, "update") from None

    def role_id(self, role: str) -> str:
        """Return the id of the AppRole at a path; empty if there is no such role."""
        data = self.find(f"{role}/role-id") or {}
        return str(data.get("role_id", ""))

    def new_secret_id(self, role: str) -> SecretId:
        """Create a secret id for the AppRole at a path."""
        data = self.write(f"{role}/secret-id", {})
        try:
            value = Concealed(str(data["secret_id"]).encode())
            return SecretId(value, str(data["secret_id_accessor"]))
        except KeyError:
            raise VaultUnreachable("Vault's answer is not understood") from None

    def destroy_secret_id(self, role: str, secret_id: SecretId) -> None:
        """Destroy an unused secret id."""
        self.write(f"{role}/secret-id-accessor/destroy", {"secret_id_accessor": secret_id.accessor})


def _admin_request_error(error: HttpError, path: str, capability: str) -> VaultRefused:
    if error.forbidden:
        needed = f"`{capability}`"
        if capability == "update" and path.startswith(f"{_AUTH_METHODS}/"):
            needed += " and `sudo`"
        return VaultRefused(
            Reason.PERMISSION_DENIED,
            f"Vault refuses the administrator's token at {path}",
            hint=f'it is dead, has no {needed} on "{path}", belongs to another namespace, or'
            " is bound to other addresses (`token_bound_cidrs`). docs/reference/vault-rights.md"
            " lists what it needs",
        )
    return VaultRefused(
        Reason.VAULT_REFUSED, f"Vault refuses {capability} of {path} ({error.text})"
    )
