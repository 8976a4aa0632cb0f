"""The interface of a Vault login method.

A method only describes the login. ``servers.vault`` reads the files and logs in.
"""

from abc import ABC, abstractmethod
from collections.abc import Sequence
from dataclasses import dataclass
from typing import ClassVar


@dataclass(frozen=True, kw_only=True, slots=True)
class SecretIdFile:
    """The file that holds the secret id for an AppRole login, and that id's settings.

    A secret id is a credential that Vault issues, and that can be looked up there.

    Attributes:
        wrapped: Whether the file holds a wrapping token instead.
        ttl: Seconds for which the role issues secret ids; 0 for no expiry.
    """

    path: str
    wrapped: bool
    ttl: float


class AuthMethod(ABC):
    """One way for the bridge to get its Vault token.

    Attributes:
        key: The value of ``vault.auth.method``, which is also Vault's type of the auth method.
        display_name: The method's name in messages.
        file_keys: The keys for ``files``, each ending in ``_file``. Its fields have these names.
        takes_role: Whether the configuration has the key ``role``.
        logs_in: Whether the bridge obtains the token by a login, and so may replace and revoke it.
    """

    __slots__ = ()

    key: ClassVar[str]
    display_name: ClassVar[str]
    file_keys: ClassVar[tuple[str, ...]]
    takes_role: ClassVar[bool] = False
    logs_in: ClassVar[bool] = True

    # --- the credential ---------------------------------------------------------------------------

    @property
    def files(self) -> tuple[str, ...]:
        """The paths of the files that hold the credential."""
        return tuple(getattr(self, key) for key in self.file_keys)

    @property
    def bearer_file(self) -> str | None:
        """The file whose text is sent as a Vault token, and so must fit into a header."""
        return None

    @property
    def secret_id(self) -> SecretIdFile | None:
        """The file with the method's secret id; None if the method uses no secret id.

        Only for a method with a secret id can the bridge set up the login by itself.
        """
        return None

    @property
    def client_certificate(self) -> tuple[str, str] | None:
        """The certificate file and key file that the TLS connection must present."""
        return None

    @property
    def signed_claims_file(self) -> str | None:
        """The file with a JWT, whose claims state its expiry."""
        return None

    @property
    def states_its_expiry(self) -> bool:
        """Whether the credential's expiry is in its file, so that Vault need not be asked."""
        return bool(self.client_certificate or self.signed_claims_file)

    # --- the login --------------------------------------------------------------------------------

    @property
    def mount(self) -> str:
        """The mount below ``auth/``; empty without a login."""
        return ""

    @abstractmethod
    def login_body(self, texts: Sequence[str], /) -> dict[str, str]:
        """Return the body of the login request, given the text of each of ``files``."""

    def refusal_hint(self, *, forbidden: bool) -> str | None:
        """Return a possible cause of a refused login that is specific to this method, if any.

        Args:
            forbidden: Whether Vault answered 403, and not 400.
        """
        del forbidden
        return None

    def counts_towards_lockout(self, _error_text: str, /) -> bool:
        """Return whether Vault may count this refused login, and lock the role after several."""
        return False

    # --- the role in Vault ------------------------------------------------------------------------

    @abstractmethod
    def role_path(self, default_role: str, /) -> str:
        """Return the API path of the role that the bridge logs in as; empty without a login.

        Args:
            default_role: The role's name, for a method whose settings do not name one.
        """

    @property
    def role_fields(self) -> dict[str, str]:
        """The fields that this login method needs when its role is created in Vault.

        Some values may be placeholders for the administrator to fill in.
        """
        return {}
