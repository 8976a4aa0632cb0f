"""A token that another program keeps in a file."""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar

from bridge.model.configuration.auth.method import AuthMethod


@dataclass(frozen=True, slots=True)
class TokenFile(AuthMethod):
    """Use the token in a file, which something else renews, as Vault Agent does."""

    key: ClassVar[str] = "token"
    display_name: ClassVar[str] = "token"
    file_keys: ClassVar[tuple[str, ...]] = ("token_file",)
    logs_in: ClassVar[bool] = False

    token_file: str

    @property
    def bearer_file(self) -> str:
        """The token file."""
        return self.token_file

    def login_body(self, _texts: Sequence[str], /) -> dict[str, str]:
        """Raise ``AssertionError``, since a token needs no login. Callers check ``logs_in``."""
        raise AssertionError("a token needs no login")

    def role_path(self, _default_role: str, /) -> str:
        """Return an empty path, since a token has no role."""
        return ""
