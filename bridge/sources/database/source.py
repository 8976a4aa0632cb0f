"""A dynamic role: each generation is a credential of its own, with a lease."""

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, ClassVar

from bridge.model.versions.source import Source


@dataclass(frozen=True, slots=True, order=True)
class DatabaseRole(Source):
    """A dynamic role of Vault's database engine; each generation is a credential with a lease.

    Attributes:
        role: Name of the role.
    """

    key: ClassVar[str] = "database"
    leased: ClassVar[bool] = True
    not_remade: ClassVar[str] = (
        "Vault gives a leased credential out once, and it is in its Docker secret only"
    )
    paired_fields: ClassVar[frozenset[str] | None] = frozenset(("username", "password"))

    namespace: str
    mount: str
    role: str

    @property
    def vault_path(self) -> str:
        """The API path that creates its credentials."""
        return f"creds/{self.role}"

    @property
    def ui_page(self) -> tuple[str, str]:
        """The role's page."""
        return f"show/role/{self.role}", "type=dynamic"

    @property
    def label(self) -> Mapping[str, object]:
        """The label fields that identify this source."""
        return {"role": self.role}

    @classmethod
    def from_label(
        cls, namespace: str, mount: str, label: Mapping[str, Any]
    ) -> DatabaseRole | None:
        """Parse the fields written by ``label``; None if they describe another kind."""
        return cls(namespace, mount, str(label["role"])) if "role" in label else None

    @property
    def role_name(self) -> str:
        """The name of the Vault role."""
        return self.role
