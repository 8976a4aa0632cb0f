"""Generations of a leased credential: their labels, and their state in Vault.

Vault revokes a lease together with the token that requested it, so each generation has its own
*custody* token. That token is provisional, with a short TTL, until a Docker secret records its
accessor; then it is made permanent. The token itself is discarded at once, and only the lease id
and the accessor are stored. With those, any later login can look up, renew and revoke the
generation, but nobody can log in with them.
"""

import hashlib
import json
from collections.abc import Iterable, Mapping
from dataclasses import asdict, dataclass, field
from typing import Any

from bridge.errors import ContentRefused
from bridge.model.configuration.desired import Content
from bridge.model.content.fields import string_field_value
from bridge.model.reasons import Reason
from bridge.model.text.statements import Dialect
from bridge.model.text.times import timestamp
from bridge.model.versions.documents import (
    Document,
    Life,
    RoleDocument,
    Unknown,
    Unreadable,
)
from bridge.model.versions.labels import (
    ACCESSOR,
    CHAIN,
    CHAIN_EXPIRES,
    CRASHES,
    DEAD,
    EXPIRED_OR_REVOKED,
    EXPIRES,
    ISSUER,
    LEASE,
    PREFIX,
    REQUESTS_AFTER,
    RETIRING,
    REVOKE_AT_ONCE,
    ROLE,
    SERIAL,
    TRIES,
    TTL,
    UNREVOCABLE,
    USER,
    VANISHED,
    none_if_damaged,
)

REVOCATION_FAILED = f"{PREFIX}revocation_failed"

REVOKE_BEFORE_ROLLOUT = "first"
REVOKE_WITHOUT_GRACE = "now"
"""Values of ``Leased.at_once``: revoke before the rollout (first), or without grace (now)."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Leased:
    """The credential of a generation, as stored in the labels of its Docker secret.

    Three labels record how it ends. The first row that applies gives its state:

    ============ ===================================================================================
    ``gone_at``  Its end is confirmed, whoever caused it. Nothing is left to renew or revoke.
    ``retiring`` The bridge renews it no more, and revokes it or lets it expire.
    ``dead``     It does not work, as after a refused login, though Vault may still have it. It is
                 replaced, and then retired.
    none         It counts as valid until Vault answers otherwise.
    ============ ===================================================================================

    A lease that somebody else revokes has none of them until the bridge has confirmed its end.
    The next generation records that loss in ``earlier_losses``.

    Attributes:
        role: The name of its Vault role.
        lease: The lease id; empty without a lease. It is never shown, since the id is all that
            someone who may revoke leases needs.
        accessor: The accessor of the custody token; empty without a lease.
        retiring: When its retirement began and renewals stopped, RFC 3339; empty until then.
        gone_at: When lease and custody token were confirmed gone, RFC 3339; empty until then.
        at_once: ``now`` to revoke without ``grace``, ``first`` to revoke even while services use
            it; otherwise empty.
        tries: The number of generations issued since the last good one, including this one.
        earlier_losses: When leases of earlier generations were found to be gone although the
            bridge had not revoked them; only the recent times. It says nothing about this one.
        user: The database user name, which is not secret; empty if unknown.
        ttl: The lease's initial TTL in seconds; 0 if only the role has it.
        serial: For a certificate: its serial number.
        expires: For a certificate: its expiry, RFC 3339.
        issuer: For a certificate: the fingerprint of its issuer.
        chain_expires: For a certificate: the expiry of its chain if that is earlier, RFC 3339.
        unrevocable: For a certificate: when Vault reported that it cannot revoke it, RFC 3339.
        dead: Why the bridge knows that the credential no longer works, although Vault may still
            have it; otherwise empty.
        crashes: How many generations in a row, including this one, were issued because tasks
            crashed on the previous generation.
        requests_after: For a static password: Vault's time of the last write to ``rotate_on`` that
            this generation fulfils, RFC 3339; empty if that path was not read when it was mirrored.
        chain: For a certificate: the digest of its chain; empty if an earlier release issued it.
        user_location: For a database user: the ``UserLocation`` of its role when it was issued.
        user_left: Why the user may have outlived its lease; empty if nothing suggests that.
        unconfirmed_users: The users of this and earlier generations whose lease Vault has revoked
            by statements that may have kept them, or their sessions.
        revocation_failed: Since when its revocation is known to fail, RFC 3339; otherwise empty.
    """

    role: str
    lease: str = field(repr=False)
    accessor: str = field(repr=False)
    retiring: str = ""
    gone_at: str = ""
    at_once: str = ""
    tries: int = 1
    earlier_losses: tuple[str, ...] = ()
    user: str = ""
    ttl: int = 0
    serial: str = ""
    expires: str = ""
    issuer: str = ""
    chain_expires: str = ""
    unrevocable: str = ""
    dead: str = ""
    crashes: int = 0
    requests_after: str = ""
    chain: str = ""
    user_location: str = ""
    user_left: str = ""
    unconfirmed_users: tuple[UnconfirmedUser, ...] = ()
    revocation_failed: str = ""

    @property
    def is_tracked(self) -> bool:
        """Whether the credential may still be valid, and its lease id or serial number is stored.

        Without these labels the bridge could neither check nor revoke the credential.
        """
        return bool(self.lease or self.serial) and not self.gone_at

    @property
    def is_retiring_or_invalid(self) -> bool:
        """Whether the credential no longer works, is being retired, has expired or was revoked."""
        return bool(self.dead or self.retiring or self.gone_at)

    @classmethod
    def read(cls, labels: Mapping[str, str]) -> Leased | None:
        """Parse a Docker secret's labels; return None if it is not a generation."""
        lease, accessor = labels.get(LEASE, ""), labels.get(ACCESSOR, "")
        if not labels.get(ROLE) or bool(lease) != bool(accessor):
            return None
        tries, ttl = labels.get(TRIES, ""), labels.get(TTL, "")
        crashes = labels.get(CRASHES, "")
        return cls(
            role=labels[ROLE],
            lease=lease,
            accessor=accessor,
            retiring=labels.get(RETIRING, ""),
            gone_at=labels.get(EXPIRED_OR_REVOKED, ""),
            at_once=labels.get(REVOKE_AT_ONCE, ""),
            tries=int(tries) if tries.isdecimal() else 1,
            earlier_losses=tuple(labels[VANISHED].split(",")) if labels.get(VANISHED) else (),
            user=labels.get(USER, ""),
            ttl=int(ttl) if ttl.isdecimal() else 0,
            serial=labels.get(SERIAL, ""),
            expires=labels.get(EXPIRES, ""),
            issuer=labels.get(ISSUER, ""),
            chain_expires=labels.get(CHAIN_EXPIRES, ""),
            unrevocable=labels.get(UNREVOCABLE, ""),
            dead=labels.get(DEAD, ""),
            crashes=int(crashes) if crashes.isdecimal() else 0,
            requests_after=labels.get(REQUESTS_AFTER, ""),
            chain=labels.get(CHAIN, ""),
            user_location=labels.get(USER_LOCATION, ""),
            user_left=labels.get(USER_LEFT, ""),
            unconfirmed_users=read_unconfirmed_users(labels),
            revocation_failed=labels.get(REVOCATION_FAILED, ""),
        )


def lease_digest(text: str) -> str:
    """Return the SHA-256 digest of a lease id or accessor; a digest is returned unchanged."""
    if text.startswith("sha256:"):
        return text
    return f"sha256:{hashlib.sha256(text.encode()).hexdigest()}"


def lease_labels(lease: str, accessor: str, role: str) -> dict[str, str]:
    """Return the labels that tie a Docker secret to its lease."""
    return {LEASE: lease, ACCESSOR: accessor, ROLE: role}


def certificate_labels(role: str, serial: str, expires: float, issuer: str) -> dict[str, str]:
    """Return the labels that tie a Docker secret to its certificate."""
    return {ROLE: role, SERIAL: serial, EXPIRES: timestamp(expires), ISSUER: issuer}


def split_content_and_lease(
    fields: Mapping[str, Any], rules: Content
) -> tuple[Mapping[str, Any], dict[str, str]]:
    """Split the fields of a KV version into its content and the lease that it names.

    Returns:
        The fields without those of the lease, and the labels that tie the Docker secret to it.

    Raises:
        ContentRefused: A field is missing, or the lease belongs to another role. A writer of the
            path must not be able to get arbitrary leases revoked.
    """
    lease = rules.lease
    if lease is None:
        return fields, {}
    lease_id, accessor = (
        string_field_value(fields, key) for key in (lease.id_field, lease.accessor_field)
    )
    prefix = lease.role.lease_prefix
    if (
        not lease_id.startswith(prefix)
        or "/" in lease_id.removeprefix(prefix)
        or lease_id == prefix
    ):
        raise ContentRefused(
            Reason.FOREIGN_LEASE,
            f"the field {lease.id_field!r} names no lease of {lease.role}, and no other is touched",
        )
    if not accessor:
        raise ContentRefused(Reason.FIELD_MISSING, f"the field {lease.accessor_field!r} is empty")
    lease_fields = (lease.id_field, lease.accessor_field)
    content = {key: value for key, value in fields.items() if key not in lease_fields}
    return content, {
        **lease_labels(lease_id, accessor, lease.role.role_name),
        **user_label(content),
    }


def user_label(fields: Mapping[str, Any]) -> dict[str, str]:
    """Return the label with the database user name, if the credential's fields include one."""
    user = fields.get("username")
    return {USER: user} if isinstance(user, str) and user else {}


def custody_token_metadata(instance: str, secret: str) -> dict[str, str]:
    """Return the Vault token metadata that marks a secret's custody tokens.

    The bridge never renews or revokes a token that lacks this metadata.
    """
    return {"bridge": instance, "secret": secret}


# --- the state in Vault --------------------------------------------------------------------------


@dataclass(frozen=True, slots=True)
class Gone:
    """Vault does not know the lease or token: it expired, was revoked, or never existed."""


LookupResult = Life | Gone | Unknown
"""The result of looking up a lease or token: alive, gone or unknown."""


@dataclass(frozen=True, slots=True)
class GenerationView:
    """The result of looking up one generation's lease and custody token in Vault.

    A certificate has no lease or token, so ``lease`` and ``custody`` both say whether it is valid.

    Attributes:
        as_of: When the lookup started, seconds since the epoch.
    """

    as_of: float
    lease: LookupResult
    custody: LookupResult

    @property
    def lease_and_token_alive(self) -> bool:
        """Whether Vault still has both the lease and the custody token.

        If not, they are looked up again at the next read.
        """
        return isinstance(self.lease, Life) and isinstance(self.custody, Life)

    def shifted(self, by: float) -> GenerationView:
        """Return a copy with ``by`` seconds added to all times, after the clock has jumped."""
        lease, custody = (
            lookup_result.shifted(by) if isinstance(lookup_result, Life) else lookup_result
            for lookup_result in (self.lease, self.custody)
        )
        return GenerationView(self.as_of + by, lease, custody)

    def is_outdated(self, now: float) -> bool:
        """Return whether the lease needs a new lookup, because its known expiry has passed.

        The result is False while the last lookup is less than a second old.
        """
        if not isinstance(self.lease, Life):
            return False
        return self.lease.expires_at <= now and now >= self.as_of + 1.0


# --- database users that may outlive their lease --------------------------------------------------


USER_LOCATION = f"{PREFIX}user_place"
USER_LEFT = f"{PREFIX}user_left"
UNCONFIRMED_USERS = f"{PREFIX}unconfirmed_users"


@dataclass(frozen=True, slots=True)
class UserLocation:
    """The connection and databases in which a Vault database role creates and drops its users.

    Vault revokes a lease with the role's settings at that time, and reports no error if it does not
    find the user. So a user may outlive its lease if the two places differ.

    Attributes:
        connection: The role's ``db_name``.
        created_in, dropped_in: For MongoDB: the ``db`` of its creation and revocation statements.
        may_keep_users: Whether its revocation statements appear to neither drop nor lock a user.
        keeps_users: Whether that is known.
        keeps_sessions_on: The kind of server, if they are known to leave a user's open sessions.
    """

    connection: str
    created_in: str | None = None
    dropped_in: str | None = None
    may_keep_users: bool = field(default=False, kw_only=True)
    keeps_users: bool = field(default=False, kw_only=True)
    keeps_sessions_on: Dialect | None = field(default=None, kw_only=True)

    @property
    def drops_in_wrong_database(self) -> bool:
        """Whether a MongoDB role creates its users in one database, but drops them in another."""
        return self.created_in != self.dropped_in

    @property
    def correct_revocation_statement(self) -> str:
        """The MongoDB revocation statement that drops users in the database where they are made."""
        return json.dumps({"db": self.created_in})

    def write(self) -> str:
        """Serialise the connection and databases for a label on a generation."""
        items = asdict(self).items()
        return json.dumps({key: value for key, value in items if value not in (None, False)})

    @classmethod
    @none_if_damaged
    def read(cls, text: str) -> UserLocation | None:
        """Parse the connection and databases from a label; None if it is empty or damaged."""
        if not text:
            return None  # as for most leases
        stored = json.loads(text)
        sessions = stored.get("keeps_sessions_on")
        return cls(
            stored["connection"],
            stored.get("created_in"),
            stored.get("dropped_in"),
            may_keep_users=bool(stored.get("may_keep_users")),
            keeps_users=bool(stored.get("keeps_users")),
            keeps_sessions_on=Dialect(sessions) if sessions else None,
        )


def user_location_label(role: Document | Unreadable | None) -> dict[str, str]:
    """Return the label that records where a role creates users; empty unless a database role."""
    if isinstance(role, RoleDocument) and role.user_location:
        return {USER_LOCATION: role.user_location}
    return {}


@dataclass(frozen=True, kw_only=True, slots=True)
class UnconfirmedUser:
    """A database user who may still have access, although Vault has revoked its lease.

    Attributes:
        may_log_in: Whether the statements of the revocation appeared to keep it.
        logs_in: Whether they are known to have kept it.
        sessions_on: The kind of server, if it may have leaked and its sessions were left open.
    """

    name: str
    may_log_in: bool = False
    logs_in: bool = False
    sessions_on: Dialect | None = None

    @property
    def has_access(self) -> bool:
        """Whether the bridge knows that the revocation has not shut the user out."""
        return self.logs_in or self.sessions_on is not None


def unconfirmed_users_label(users: Iterable[UnconfirmedUser]) -> dict[str, str]:
    """Return the label that names the users who may have outlived their lease."""
    return {UNCONFIRMED_USERS: json.dumps([asdict(user) for user in users])}


def read_unconfirmed_users(labels: Mapping[str, str]) -> tuple[UnconfirmedUser, ...]:
    """Return the users in that label; none if it is missing or damaged."""
    try:
        users = json.loads(labels.get(UNCONFIRMED_USERS, "[]"))
        return tuple(map(_read_unconfirmed_user, users)) if isinstance(users, list) else ()
    except KeyError, TypeError, ValueError:
        return ()


def _read_unconfirmed_user(stored: Any) -> UnconfirmedUser:
    if isinstance(stored, str):  # releases up to 0.10.0 stored only the name
        return UnconfirmedUser(name=stored, may_log_in=True)
    return UnconfirmedUser(
        name=str(stored["name"]),
        may_log_in=bool(stored["may_log_in"]),
        logs_in=bool(stored["logs_in"]),
        sessions_on=Dialect(stored["sessions_on"]) if stored["sessions_on"] else None,
    )
