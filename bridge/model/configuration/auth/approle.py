"""Vault's AppRole method."""

import math
import re
from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from bridge.model.configuration.auth.method import AuthMethod, SecretIdFile


@dataclass(frozen=True, slots=True)
class AppRole(AuthMethod):
    """Log in with a role id and a secret id; both files are read again at each login.

    Attributes:
        secret_id_wrapped: Whether ``secret_id_file`` holds a wrapping token instead.
        secret_id_ttl: Seconds for which the role issues secret ids; 0 for no expiry.
    """

    key: ClassVar[str] = "approle"
    display_name: ClassVar[str] = "AppRole"
    file_keys: ClassVar[tuple[str, ...]] = ("role_id_file", "secret_id_file")

    role_id_file: str
    secret_id_file: str
    mount: str = "approle"
    secret_id_wrapped: bool = False
    secret_id_ttl: float = 32 * 86400.0

    @property
    def bearer_file(self) -> str | None:
        """The file whose text is sent to Vault as a token; None if there is no such file.

        That is ``secret_id_file``, if it holds a wrapping token in place of the secret id.
        """
        return self.secret_id_file if self.secret_id_wrapped else None

    @property
    def secret_id(self) -> SecretIdFile:
        """The secret id's file and settings."""
        return SecretIdFile(
            path=self.secret_id_file, wrapped=self.secret_id_wrapped, ttl=self.secret_id_ttl
        )

    def login_body(self, texts: Sequence[str], /) -> dict[str, str]:
        """Return the body of the login request, given the contents of the two files.

        If the secret id is wrapped, the caller unwraps it.
        """
        role_id, secret_id = texts
        return {"role_id": role_id, "secret_id": secret_id}

    def refusal_hint(self, *, forbidden: bool) -> str | None:
        """Return a hint that Vault may have locked the role after too many failed logins.

        Vault reports such a lockout only as a 403.
        """
        if forbidden:
            return "a role that was refused five times is locked out for 15 minutes"
        return None

    def counts_towards_lockout(self, error_text: str, /) -> bool:
        """Return whether Vault's error says that the role id or the secret id is wrong.

        Vault may count such a login towards locking the role.
        """
        return bool(re.search(r"invalid (role|secret|credentials)", error_text))

    def role_path(self, default_role: str, /) -> str:
        """Return the API path of the AppRole named ``default_role``.

        The name must be given, since a role id does not reveal it.
        """
        return f"auth/{self.mount}/role/{default_role}"

    @property
    def role_fields(self) -> dict[str, str]:
        """The role's field ``secret_id_ttl``, which sets the lifetime of new secret ids."""
        seconds = math.ceil(self.secret_id_ttl)  # rounded up, since 0 means no expiry
        hours, rest = divmod(seconds, 3600)
        return {"secret_id_ttl": f"{hours}h" if hours and not rest else f"{seconds}s"}
