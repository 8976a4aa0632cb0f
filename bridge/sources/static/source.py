"""Static roles, taken in turn: each generation is the password of one of them."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar

from bridge.model.reasons import Reason
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.documents import (
    CredentialState,
    Document,
    Life,
    StaticDocument,
    StaticRole,
    Unknown,
    Unreadable,
)
from bridge.model.versions.source import Identity, RoleSet, StoredLease, StoredVersion

_NEVER = 10 * 365 * 86400.0
"""A lifetime in seconds that stands for "no expiry"."""


@dataclass(frozen=True, slots=True, eq=False)
class StaticRoles(RoleSet):
    """Static roles of Vault's database engine; each generation is the password of one of them.

    Two objects with the same roles are equal, whatever their order.

    Attributes:
        roles: One role, or two that take turns so that both passwords are valid together.
    """

    key: ClassVar[str] = "static"
    leased: ClassVar[bool] = True
    not_remade: ClassVar[str] = (
        "a password belongs to one generation, and revoking it rotates its static role"
    )
    has_lease: ClassVar[bool] = False

    namespace: str
    mount: str
    roles: tuple[str, ...]

    def __eq__(self, other: object) -> bool:
        return isinstance(other, StaticRoles) and self._key == other._key

    def __hash__(self) -> int:
        return hash(self._key)

    @property
    def _key(self) -> tuple[str, str, frozenset[str]]:
        return self.namespace, self.mount, frozenset(self.roles)

    @property
    def vault_path(self) -> str:
        """A pseudo path below the mount that names the roles."""
        return f"static-roles/{' and '.join(self.roles)}"

    @property
    def ui_page(self) -> tuple[str, str]:
        """The list of roles, since there may be two of them."""
        return "list", "tab=role"

    @property
    def label(self) -> Mapping[str, object]:
        """The label fields that identify this source."""
        return {"roles": list(self.roles)}

    @classmethod
    def from_label(cls, namespace: str, mount: str, label: Mapping[str, Any]) -> StaticRoles | None:
        """Parse the fields written by ``label``; None if they describe another kind."""
        if "roles" not in label:
            return None
        return cls(namespace, mount, tuple(str(role) for role in label["roles"]))

    def inferred(
        self, mirrored: Sequence[StoredVersion], refused: Identity | None
    ) -> Document | Unreadable | None:
        """Infer the roles' state, assuming that none was rotated since it was mirrored."""
        roles: dict[str, StaticRole] = {}
        for version in mirrored:  # the newest first
            if version.leased:
                roles.setdefault(version.leased.role, StaticRole(version.identity.created, 0.0))
        return StaticDocument(roles)

    def state_of(
        self,
        version: StoredVersion,
        document: Document | Unreadable | None,
        started: float,
        *,
        is_document_fresh: bool,
    ) -> CredentialState:
        """Return the state of a password, which is revoked once its role is rotated again.

        Vault also rotates a role on its own, by period or schedule. With a second role to switch
        to, that time is a hard expiry, before which services must be rolled.
        """
        leased, unknown = version.leased, None
        name = leased.role if leased else ""
        role = document.roles.get(name) if isinstance(document, StaticDocument) else None
        if role is None:  # the roles cannot be read, or this one has left the configuration
            unknown = Unknown(Reason.UNMAPPED, f"{name} is not in the configuration")
            if isinstance(document, Unreadable):
                unknown = Unknown(document.reason, document.message)
            return CredentialState(None, unknown=unknown)
        rotated = parse_nanoseconds(role.rotated)
        created = parse_nanoseconds(version.identity.created)
        # An earlier rotation than the password's own means a stale read, or a restored Vault.
        if rotated < created and not is_document_fresh:
            unknown = Unknown(Reason.LOOKING_AGAIN, "Vault was last read before it was issued")
        elif rotated < created:
            message = f"Vault says that {name} was last rotated before {version.docker_name}"
            unknown = Unknown(Reason.VERSION_WENT_BACK, f"{message}: was it restored?")
        deadline = started + role.period if role.period else role.scheduled
        expires_at = deadline or started + _NEVER
        life = Life(
            started=started, expires_at=expires_at, granted=expires_at - started, renewed=True
        )
        revoked = rotated > created
        hard_expiry = deadline if len(self.roles) > 1 else None
        return CredentialState(None if revoked else life, hard_expiry, revoked, unknown)

    def holds_role(self, role: str) -> bool:
        """Return whether a role belongs to this source."""
        return role in self.roles

    def vanished(self, docker_name: str, leased: StoredLease | None) -> str:
        """Describe a password that became invalid without the bridge rotating its role."""
        role = leased.role if leased else ""
        return f"Vault has rotated the static role {role}, so {docker_name} is no longer valid"

    @property
    def is_renewed_by_vault(self) -> bool:
        """Whether there is only one role, which Vault rotates on its own schedule."""
        return len(self.roles) == 1

    def next_role(
        self, newest: StoredLease | None, in_use: StoredLease | None, *, vanished: bool
    ) -> tuple[str, bool]:
        """Return the static role of the next generation, and whether to rotate it first."""
        if newest is None:
            # The first generation takes the current password, which may already be in use.
            return self.roles[0], False
        if vanished:
            # Vault has rotated this role on its own; mirroring its new password is fastest.
            return newest.role, False
        used = in_use or newest
        others = [role for role in self.roles if role != used.role]
        return (others or list(self.roles))[0], True  # the roles take turns
