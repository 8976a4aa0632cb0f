"""Vault's JWT method."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from bridge.model.configuration.auth.method import AuthMethod


@dataclass(frozen=True, slots=True)
class JwtLogin(AuthMethod):
    """Log in with a JWT; its file is read again at each login."""

    key: ClassVar[str] = "jwt"
    display_name: ClassVar[str] = "JWT"
    file_keys: ClassVar[tuple[str, ...]] = ("jwt_file",)
    takes_role: ClassVar[bool] = True

    role: str
    jwt_file: str
    mount: str = "jwt"

    @property
    def signed_claims_file(self) -> str:
        """The JWT's file."""
        return self.jwt_file

    def login_body(self, texts: Sequence[str], /) -> dict[str, str]:
        """Return the body of the login request: the role, and the JWT from its file."""
        (jwt,) = texts
        return {"role": self.role, "jwt": jwt}

    def role_path(self, _default_role: str, /) -> str:
        """Return the path of the configured role."""
        return f"auth/{self.mount}/role/{self.role}"

    @property
    def role_fields(self) -> dict[str, str]:
        """The role's type and claims; the administrator fills in audience and subject."""
        return {
            "role_type": "jwt",
            "user_claim": "sub",
            "bound_audiences": "...",
            "bound_subject": "...",
        }
