"""The sources of a secret's content, and the identity of each version.

Each kind of source has a folder in ``bridge.sources``. Its source type (``Kind.source_type``) is a
frozen dataclass that derives from ``Source``. It gives decisions the facts that they need about the
kind, and makes no request to Vault. There are two families:

- A *versioned* source: Vault keeps versions, and each becomes a Docker secret (KV v2).
- A *leased* source: its versions are *generations* of a credential, each issued at the bridge's
  request. Its ``ending`` says how a generation becomes invalid.
"""

# ruff: noqa: ARG002 - the default methods ignore arguments that some kinds of source need

from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from enum import StrEnum
from functools import lru_cache, total_ordering
from typing import Any, ClassVar, Protocol

from bridge.model.reasons import Reason
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.documents import CredentialState, Deletion, Document, Unreadable

_KINDS: list[type[Source]] = []


class InvalidatedBy(StrEnum):
    """How a credential becomes invalid: its lease ends, its role is rotated, or it expires.

    The status shows the member's value as the credential's type.
    """

    LEASE = "lease"
    """The credential's lease, which a custody token owns, expires or is revoked."""
    ROTATION = "static"
    """The credential's role, which has one password at a time, is rotated."""
    EXPIRY = "certificate"
    """The credential's fixed expiry passes, or its serial number is revoked earlier."""


class StoredLease(Protocol):
    """The part of ``Leased``, a credential's labels, that a ``Source`` may read."""

    @property
    def role(self) -> str: ...  # noqa: D102
    @property
    def lease(self) -> str: ...  # noqa: D102
    @property
    def expires(self) -> str: ...  # noqa: D102
    @property
    def issuer(self) -> str: ...  # noqa: D102
    @property
    def chain_expires(self) -> str: ...  # noqa: D102


class StoredVersion(Protocol):
    """The part of ``SecretVersion`` that a ``Source`` may read."""

    @property
    def docker_name(self) -> str: ...  # noqa: D102
    @property
    def identity(self) -> Identity: ...  # noqa: D102
    @property
    def is_lost_in_restore(self) -> bool: ...  # noqa: D102
    @property
    def leased(self) -> StoredLease | None: ...  # noqa: D102


class Source(ABC):
    """A location in Vault that secrets come from. Equal sources are read only once.

    Attributes:
        namespace: Empty for the root namespace.
        mount: The engine's mount, without leading or trailing slashes.
    """

    __slots__ = ()

    namespace: str
    mount: str

    key: ClassVar[str]
    """The configuration key that selects this kind of source, such as ``kv``."""

    leased: ClassVar[bool] = False
    """Whether its versions are generations of a credential issued at the bridge's request."""

    has_lease: ClassVar[bool] = True
    """Whether its credentials have a lease, which is renewed and limits their lifetime.

    For a versioned source: whether a version may name the lease of a credential.
    """

    has_fixed_expiry: ClassVar[bool] = False
    """Whether its credentials carry their own expiry, as certificates do."""

    layout: ClassVar[int] = 1
    """The label layout that its Docker secrets need: see ``NEWEST_KNOWN_LAYOUT``."""

    paired_fields: ClassVar[frozenset[str] | None] = frozenset()
    """The fields that must come from one credential, such as ``username`` and ``password``.

    None if that may be true of any field.
    """

    not_remade: ClassVar[str] = ""
    """Why the command ``resync`` cannot recreate this source's versions; empty if it can."""
    ready_after: float = 0.0
    """Seconds that a new credential needs before it works; no service gets it earlier."""

    def __init_subclass__(cls, **kwargs: Any) -> None:
        super().__init_subclass__(**kwargs)
        # ``dataclass(slots=True)`` creates the class a second time; keep only the second one.
        _KINDS[:] = [kind for kind in _KINDS if repr(kind) != repr(cls)]
        _KINDS.append(cls)

    def __str__(self) -> str:
        path = self.full_path
        return f"{path} (namespace {self.namespace})" if self.namespace else path

    @property
    def full_path(self) -> str:
        """The source as ``MOUNT/PATH``, without its namespace."""
        return f"{self.mount}/{self.vault_path}"

    @property
    @abstractmethod
    def vault_path(self) -> str:
        """The source's path below the mount, for messages, as Vault's own commands write it.

        For a source that issues leases, this is the API path that issues a credential.
        """

    # --- the label of its Docker secrets ----------------------------------------------------------

    @property
    @abstractmethod
    def label(self) -> Mapping[str, object]:
        """The JSON values that identify this source in the label ``source`` of a Docker secret.

        The namespace and the mount are stored in addition. The label does not name the type of
        source, so at least one key must be unique to this type. Empty values are omitted.
        """

    @classmethod
    @abstractmethod
    def from_label(cls, namespace: str, mount: str, label: Mapping[str, Any]) -> Source | None:
        """Build a source from the JSON in its ``source`` label; None if that is of another type."""

    # --- its versions in Vault --------------------------------------------------------------------

    def current(
        self, document: Document, now: float
    ) -> tuple[int | None, Identity | tuple[Reason, str] | None]:
        """Return the number and the identity of the current version in Vault.

        If that version cannot be used, the second result is a reason and a message instead.

        A leased source has no versions in Vault, so it returns no number. It may return why no
        credential can be issued.
        """
        return None, None

    def versions(self, document: Document, now: float) -> tuple[Identity, ...]:
        """Return the readable versions in Vault, newest first.

        Empty for leased sources: Vault returns a credential only when issuing it.
        """
        return ()

    def deletion_of(
        self, document: Document | Unreadable, version: Identity, now: float
    ) -> Deletion | None:
        """Return a mirrored version's deletion state; None if Vault does not report it."""
        return None

    def inferred(
        self, mirrored: Sequence[StoredVersion], refused: Identity | None
    ) -> Document | Unreadable | None:
        """Reconstruct the source's metadata from the swarm's versions, without reading Vault.

        The result is what Vault would return if nothing has changed since they were mirrored.

        Args:
            mirrored: The versions of one secret, newest first.
            refused: A version that has no Docker secret because its content was refused.

        Returns:
            None if the swarm has no information.
        """
        return None

    # --- the credential behind a version ----------------------------------------------------------

    @property
    def invalidation(self) -> InvalidatedBy:
        """How its credentials become invalid: by the end of a lease, a rotation or an expiry."""
        if self.has_fixed_expiry:
            return InvalidatedBy.EXPIRY
        return InvalidatedBy.LEASE if self.has_lease else InvalidatedBy.ROTATION

    @property
    def is_issued_once(self) -> bool:
        """Whether Vault returns a credential's value only when issuing it, and never again."""
        return self.leased and self.invalidation != InvalidatedBy.ROTATION

    @property
    def revokes(self) -> bool:
        """Whether the bridge revokes former credentials, instead of letting them expire."""
        return True

    @property
    def lease_prefix(self) -> str:
        """The prefix of its lease ids, empty if it issues none. No other lease is touched."""
        return f"{self.mount}/{self.vault_path}/" if self.leased and self.has_lease else ""

    @property
    def role_name(self) -> str:
        """The name of the role that issues its credentials; empty if it has none of its own."""
        return ""

    @property
    def request(self) -> tuple[str, Mapping[str, Any]]:
        """The HTTP method and parameters of the request to Vault that issues a credential."""
        return "GET", {}

    def lease_role(self, leased: StoredLease) -> Source | None:
        """Return the Vault role that issued a generation's lease, as a ``Source``.

        Return None if the lease is not from this source's role. The bridge then neither renews nor
        revokes it.
        """
        prefix = self.lease_prefix
        return self if prefix and leased.lease.startswith(prefix) else None

    def state_of(
        self,
        version: StoredVersion,
        document: Document | Unreadable | None,
        started: float,
        *,
        is_document_fresh: bool,
    ) -> CredentialState:
        """Return the state of a credential that has no lease.

        Args:
            started: When it was issued, seconds since the epoch by this machine's clock.
            is_document_fresh: Whether ``document`` was read after the version ``version`` was
                created.
        """
        raise NotImplementedError

    def holds_role(self, role: str) -> bool:
        """Return whether this source's generations come from the given role."""
        return role == self.role_name

    # --- messages ---------------------------------------------------------------------------------

    def vanished(self, docker_name: str, leased: StoredLease | None) -> str:
        """Return the message for a credential that expired, or that others revoked or rotated."""
        return f"the lease of {docker_name} was revoked in Vault, or expired"

    @property
    def ui_page(self) -> tuple[str, str]:
        """The source's page in Vault's web UI: the path below the mount's page, and the query.

        The path is not percent-encoded, and is empty if there is no such page.
        """
        return "", ""

    # --- the next generation ----------------------------------------------------------------------

    @property
    def is_renewed_by_vault(self) -> bool:
        """Whether Vault rotates the credential itself, and the bridge only mirrors the result."""
        return False

    def next_role(
        self, newest: StoredLease | None, in_use: StoredLease | None, *, vanished: bool
    ) -> tuple[str, bool]:
        """Return the role of the next generation, and whether to rotate that role first.

        Args:
            newest: The newest generation; None if there is none yet.
            in_use: The generation that services use, if it is still valid.
            vanished: Whether somebody else invalidated the newest generation.
        """
        return "", False


class Prefix(Source):
    """A KV folder in Vault whose paths each become a secret: see ``Tree``."""

    __slots__ = ()

    @abstractmethod
    def below(self, path: str) -> Source:
        """Return the source at a path relative to this prefix."""

    @abstractmethod
    def path_of(self, source: Source) -> str | None:
        """Return a source's path relative to this prefix; None if it lies outside."""


class RoleSet(Source):
    """Static roles of one engine, whose passwords Vault rotates."""

    __slots__ = ()

    roles: tuple[str, ...]

    def never_rotated(self, role: str) -> str:
        """Return the error message and remedy for a role that was imported without a rotation."""
        return (
            f"Vault has never rotated {role}, so its password is not one of Vault's:"
            f" `vault write -f {self.mount}/rotate-role/{role}` sets one, and locks out whatever"
            " still uses the present one"
        )


def source_type(key: str) -> type[Source] | None:
    """Return the type of source that a configuration key selects; None for an unknown key."""
    return next((kind for kind in _KINDS if getattr(kind, "key", None) == key), None)


@lru_cache(maxsize=256)
def _shared(text: str) -> str:
    """Return one object for equal texts: thousands of versions name the same few mounts."""
    return text


def source_from_label(label: Mapping[str, Any]) -> Source:
    """Return the source that a label describes.

    Raises:
        KeyError: The label has no mount, or matches no known kind.
    """
    namespace, mount = _shared(str(label.get("namespace", ""))), _shared(str(label["mount"]))
    for kind in _KINDS:
        source = kind.from_label(namespace, mount, label)
        if source is not None:
            return source
    raise KeyError("kind")


@total_ordering
@dataclass(frozen=True, slots=True)
class Identity:
    """The identity of one version of a KV v2 path, or of one generation of a credential.

    A path counts its versions from 1 again each time its metadata is deleted. So a number alone
    does not identify a value, and two versions must never be confused (I12). Identities are ordered
    by the path's creation time, then by number.

    Attributes:
        path_created: Vault's ``created_time`` of the path, verbatim. ``ROLE_PATH_CREATED`` for a
            generation, since generation numbers never restart.
        version: The KV v2 version number or the generation number; ``HAND_MADE_VERSION`` for an
            adopted Docker secret that equals no Vault version.
        created: Vault's ``created_time`` of the version, verbatim. For a generation: the
            ``issue_time`` of its lease, or the ``last_vault_rotation`` of its static role.
    """

    source: Source
    path_created: str
    version: int
    created: str

    def __lt__(self, other: Identity) -> bool:
        return self.order < other.order

    @property
    def is_hand_made(self) -> bool:
        """Whether this is an adopted Docker secret whose value is in no Vault version."""
        return self.version == HAND_MADE_VERSION

    @property
    def order(self) -> tuple[int, int, int]:
        """The sort key. It includes ``created``, since a restored Vault may reuse a number."""
        return parse_nanoseconds(self.path_created), self.version, parse_nanoseconds(self.created)


ROLE_PATH_CREATED = "1970-01-01T00:00:00Z"
"""The ``path_created`` of every generation; constant, since generation numbers never restart."""

HAND_MADE_VERSION = 0
"""The version number of hand-made content. Vault and the bridge count from 1."""


def hand_made_identity(source: Source, created: float) -> Identity:
    """Return the identity of an adopted Docker secret that equals no Vault version.

    It sorts before every version of its source. Hand-made secrets sort by creation time.

    Args:
        created: When the engine created it, seconds since the epoch.
    """
    exact = datetime.fromtimestamp(created, UTC).isoformat(timespec="microseconds")
    return Identity(source, ROLE_PATH_CREATED, HAND_MADE_VERSION, exact.replace("+00:00", "Z"))
