"""Vault's TLS certificate method."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from bridge.model.configuration.auth.method import AuthMethod


@dataclass(frozen=True, slots=True)
class CertLogin(AuthMethod):
    """Log in with a client certificate; its files are read again at each login."""

    key: ClassVar[str] = "cert"
    display_name: ClassVar[str] = "certificate"
    file_keys: ClassVar[tuple[str, ...]] = ("cert_file", "key_file")
    takes_role: ClassVar[bool] = True

    role: str
    cert_file: str
    key_file: str
    mount: str = "cert"

    @property
    def client_certificate(self) -> tuple[str, str]:
        """The certificate file and key file for the login, used instead of ``vault.cert_file``."""
        return (self.cert_file, self.key_file)

    def login_body(self, _texts: Sequence[str], /) -> dict[str, str]:
        """Return the body of the login request, which names only the role.

        The TLS handshake presents the certificate.
        """
        return {"name": self.role}

    def refusal_hint(self, *, forbidden: bool) -> str:
        """Return a hint that a proxy may end the TLS connection, so Vault sees no certificate."""
        del forbidden
        return "the certificate does not pass a proxy or agent that terminates TLS"

    def role_path(self, _default_role: str, /) -> str:
        """Return the path of the configured role."""
        return f"auth/{self.mount}/certs/{self.role}"

    @property
    def role_fields(self) -> dict[str, str]:
        """The field that names the trusted CA when the role is created in Vault.

        The administrator supplies the CA's file.
        """
        return {"certificate": "@ca.pem"}
