"""The answers of Vault that the bridge decides from. None of them has a secret's value.

They are the metadata of a KV path, the TTLs of a role, the issuer of certificates, the remaining
lifetime of a lease or token, and the error if a read has failed. ``Source`` interprets them.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import StrEnum

from bridge.model.reasons import VAULT_UNAVAILABLE, Reason


class Deletion(StrEnum):
    """The deletion state of a version in Vault."""

    NONE = ""
    DELETED = "deleted"  # by `vault kv delete`, or with its whole path
    DESTROYED = "destroyed"


@dataclass(frozen=True, slots=True)
class KvVersion:
    """The metadata of one version of a KV v2 path.

    Deleting hides a version's data, and ``undelete`` brings it back. Destroying erases it.

    Attributes:
        created: Vault's ``created_time``.
        deletion_time: When it is deleted, seconds since the epoch; None for never. It may lie in
            the future (``delete_version_after``): until then the version can be read.
        destroyed: Whether its data was erased.
        created_by: Its writer, as key-value pairs: ``created_by`` from Vault 1.21, or ``declared``
            if the path's custom metadata has a ``created_by``.
    """

    created: str
    deletion_time: float | None = None
    destroyed: bool = False
    created_by: tuple[tuple[str, str], ...] = ()


UNNAMED_FIELD = ""
"""Stands for each new field without a value, since its name may be a mistyped secret (I6)."""


@dataclass(frozen=True, kw_only=True, slots=True)
class PathFields:
    """What the values of a path with ``files: all`` show. It has no value and no digest.

    Attributes:
        names: The fields of the current version.
        repeated: Ids of the mirrored versions whose field has the same bytes in the current one.
        changed: The fields that a version has replaced, added or removed, by its number, if known.
    """

    names: tuple[str, ...] = ()
    repeated: frozenset[str] = frozenset()
    changed: Mapping[int, frozenset[str]] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class KvDocument:
    """The metadata of a KV v2 path: everything but values.

    Attributes:
        path_created: Vault's ``created_time`` of the path's metadata.
        current: The number of the current version; 0 if none was written yet.
        versions: The versions by number, as far back as Vault keeps them (``max_versions``).
        annotations: The custom metadata that bridges wrote. No decision depends on it.
        fields: None unless the path has ``files: all``, and its current version was read.
    """

    path_created: str
    current: int
    versions: Mapping[int, KvVersion]
    annotations: tuple[tuple[str, str], ...] = ()
    fields: PathFields | None = field(default=None, kw_only=True)

    def repeats(self, version_id: str) -> bool:
        """Return whether the current version has the bytes of this mirrored version of a field."""
        return self.fields is not None and version_id in self.fields.repeated

    def is_known_to_keep(self, name: str, number: int) -> bool:
        """Return whether a version is known to have left a field as it was, or still absent."""
        changed = self.fields.changed.get(number) if self.fields else None
        return changed is not None and name not in changed


@dataclass(frozen=True, slots=True)
class PathList:
    """A recursive listing of a prefix. All paths are relative to the prefix.

    Attributes:
        paths: The paths, sorted.
        denied: Folders that the bridge's token may not list.
        requests: The number of requests that the listing took.
    """

    paths: tuple[str, ...]
    denied: tuple[str, ...] = ()
    requests: int = 1


@dataclass(frozen=True, slots=True)
class Unreadable:
    """The error from reading a path or role.

    Attributes:
        everywhere: Whether it affects all of Vault rather than this path alone.
        hung: Whether the request timed out.
        retry_after: Seconds that Vault asks clients to wait (``Retry-After``).
    """

    reason: Reason
    message: str
    everywhere: bool = False
    hung: bool = False
    retry_after: float = 0.0

    @property
    def is_vault_unavailable(self) -> bool:
        """Whether Vault is unavailable or was not yet queried, so the path's state is unknown."""
        return self.reason in _NOT_QUERIED


@dataclass(frozen=True, slots=True)
class RoleDocument:
    """The TTLs of a dynamic role, in seconds; both 0 if the engine does not report them.

    Attributes:
        default_ttl: A lease's lifetime when it is issued, and after each renewal.
        max_ttl: A lease's maximum lifetime, including all renewals.
        user_location: For a database role: its ``UserLocation``, as in the label; otherwise empty.
    """

    default_ttl: float
    max_ttl: float
    user_location: str = field(default="", kw_only=True)


@dataclass(frozen=True, slots=True)
class IssuerDocument:
    """The issuer that a PKI role currently signs with.

    Attributes:
        issuer: The fingerprint of its certificate.
        expires: The earliest expiry in its chain, seconds since the epoch.
        name: The subject of the certificate with that expiry.
        revoked: The subject of a revoked certificate in its chain; otherwise empty.
        unfit: Why it cannot sign the requested certificate, although it is valid; otherwise empty.
        truncates: Whether Vault shortens a certificate to ``expires``.
        chain: The digest of its ``ca_chain``; empty if that was not read.
        chain_signed: When the newest certificate in it was signed, seconds since the epoch.
        chain_length: How many certificates it has.
    """

    issuer: str
    expires: float
    name: str = field(default="", kw_only=True)
    revoked: str = field(default="", kw_only=True)
    unfit: str = field(default="", kw_only=True)
    truncates: bool = field(default=False, kw_only=True)
    chain: str = field(default="", kw_only=True)
    chain_signed: float = field(default=0.0, kw_only=True)
    chain_length: int = field(default=1, kw_only=True)


NEVER_ROTATED = "0001-01-01T00:00:00Z"
"""The substitute for ``last_vault_rotation``, which Vault omits after ``skip_import_rotation``."""


@dataclass(frozen=True, slots=True)
class StaticRole:
    """A static role of Vault's database engine: one database user, whose password Vault rotates.

    Attributes:
        rotated: Vault's ``last_vault_rotation``, verbatim; or ``NEVER_ROTATED``.
        period: Seconds between Vault's automatic rotations; 0 if the role has a schedule instead.
        scheduled: The next run of its ``rotation_schedule``, seconds since the epoch on this
            machine's clock; None without a schedule. Unlike a period, a schedule is not postponed
            by a rotation.
        user: Its ``username``; empty if the role was not read.
    """

    rotated: str
    period: float
    scheduled: float | None = None
    user: str = ""


@dataclass(frozen=True, slots=True)
class StaticDocument:
    """The static roles of a secret, by name."""

    roles: Mapping[str, StaticRole]


@dataclass(frozen=True, kw_only=True, slots=True)
class Life:
    """The lifetime of a lease or token that exists in Vault. Times are seconds since the epoch.

    The times are on this machine's clock, since Vault reports the remaining time.

    Attributes:
        started: When it was issued.
        expires_at: When it expires unless it is renewed.
        granted: The TTL in seconds that it got when it was issued or last renewed.
        renewed: Whether it was ever renewed.
        period: For a periodic token: the TTL in seconds that each renewal grants; otherwise 0.
        longest: For a token: its ``explicit_max_ttl`` in seconds; 0 if it has none.
        failed: Vault's error if it has expired but could not be revoked; otherwise empty.
        foreign: For a token: whether it lacks the marks of this configuration's custody tokens. The
            bridge never renews or revokes such a token, so its leases expire with it.
        renewable: Whether Vault extends or shortens its lifetime on request.
        revoked_issuer: For a certificate: the subject of a revoked issuer in its chain, if any.
    """

    started: float
    expires_at: float
    granted: float
    renewed: bool
    period: float = 0.0
    longest: float = 0.0
    failed: str = ""
    foreign: bool = False
    renewable: bool = True
    revoked_issuer: str = ""

    def shifted(self, by: float) -> Life:
        """Return a copy with ``by`` seconds added to all times, after the clock has jumped."""
        return replace(self, started=self.started + by, expires_at=self.expires_at + by)


@dataclass(frozen=True, slots=True)
class Unknown:
    """A lease or token in an unknown state: Vault gave no answer, or somebody else owns it.

    Attributes:
        foreign: Whether somebody else owns it, in which case it is never touched.
        expires_at: A lease's expiry as of the last answer, unless it is renewed; 0 if there was
            none.
    """

    reason: Reason
    message: str
    foreign: bool = False
    expires_at: float = 0.0

    @property
    def is_vault_unavailable(self) -> bool:
        """Whether Vault could not be reached."""
        return self.reason == Reason.VAULT_UNREACHABLE


@dataclass(frozen=True, slots=True)
class CredentialState:
    """The state of a credential that has no lease: a static role's password, or a certificate.

    Attributes:
        life: Its lifetime if it is known to be valid; otherwise None.
        max_expiry: The maximum expiry, which nothing can postpone, in seconds since the epoch; None
            for never.
        is_invalid: Whether it has expired, or Vault has revoked or rotated it.
        unknown: Why its state is unknown; None if it is known.
        outdated: Why it must be replaced now although it is valid; otherwise empty.
        final: Why a replacement would expire no later than this credential; otherwise empty.
        rejected: Why clients reject it although it has not expired or been revoked; otherwise
            empty.
        revoked_issuer: The subject of a revoked issuer in its chain; otherwise empty.
    """

    life: Life | None
    max_expiry: float | None = None
    is_invalid: bool = False
    unknown: Unknown | None = None
    outdated: str = field(default="", kw_only=True)
    final: str = field(default="", kw_only=True)
    rejected: str = field(default="", kw_only=True)
    revoked_issuer: str = field(default="", kw_only=True)


_NOT_QUERIED = VAULT_UNAVAILABLE | {Reason.LOOKING_AGAIN}

Document = KvDocument | RoleDocument | StaticDocument | IssuerDocument | PathList
