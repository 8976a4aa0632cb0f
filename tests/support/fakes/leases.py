"""Vault's database engine in memory, with its leases, the tokens that hold them, and the database.

Expiries are applied lazily, at the next call.
"""

import itertools
from collections.abc import Callable
from dataclasses import dataclass
from datetime import UTC, datetime

from bridge.errors import VaultError, VaultRefused, VaultUnreachable
from bridge.model.configuration.settings import Custody
from bridge.model.reasons import Reason
from bridge.model.versions.documents import RoleDocument
from bridge.servers.vault.leases import IssuedCredential
from bridge.servers.vault.roles import VAULT_DEFAULT_MAX_TTL
from bridge.sources.database.source import DatabaseRole
from tests.support.fakes.store import Clock, Json

VALID_AFTER = 5.0
"""Seconds for which a user outlives its lease if the database is unreachable at expiry."""


@dataclass(slots=True)
class _Life:
    """A lease or a token.

    Attributes:
        renewed: When it was renewed last; None if it never was.
    """

    started: float
    ends: float
    renewed: float | None = None

    def text(self, now: float) -> Json:
        """Return the times as Vault's lookups report them."""
        times: Json = {
            "issue_time": text_of(self.started),
            "expire_time": text_of(self.ends),
            "ttl": int(max(0.0, self.ends - now)),
        }
        return times


@dataclass(slots=True)
class Token(_Life):
    """A custody token."""

    accessor: str = ""
    said: Json | None = None


@dataclass(slots=True)
class Lease(_Life):
    """A lease.

    Attributes:
        over: Whether it is being revoked, which waits for the database.
        by: The cause of its end: ``bridge``, ``people``, ``its time`` or ``its custody``.
        longest: The lowest ``max_ttl`` of its role since it was issued or renewed last.
        user_lost: Whether the database has lost its user without Vault's knowledge.
        loss_reported: When a renewal first answered that; None until then.
    """

    id: str = ""
    role: str = ""
    accessor: str = ""
    username: str = ""
    over: bool = False
    by: str = ""
    longest: float = 0.0
    user_lost: bool = False
    loss_reported: float | None = None

    @property
    def granted(self) -> float:
        """The TTL of its issue or latest renewal, in seconds."""
        return self.ends - (self.started if self.renewed is None else self.renewed)


class FakeLeases:
    """A fake of ``Vault.leases``, over a manual clock.

    Attributes:
        login_ttl: TTL of a login in seconds, if logins serve as custody tokens.
        away: Whether Vault does not answer at all.
        database_away: Whether its database is unreachable: nothing is issued or renewed, and
            revocations have to wait.
        forbidden: API paths that the bridge's token may not use.
        custody_forbidden: Whether custody tokens may not read credentials.
        batch: Whether tokens are batch tokens, which have no accessor.
        trouble: Called before and after each write with its description; may raise.
        seen_end: Called before the bridge revokes or shortens a lease.
        leases, tokens: The existing ones, by id and by accessor.
        history: All leases that ever were, by id.
        passwords: Passwords for the next users, taken from the end; else they are generated.
        reported_user: The ``username`` in every new credential, if not one of its own.
        shows_overdue_ttl: Whether a lease that waits for its revocation has a negative TTL.
        count: The number of writes, by description.
    """

    def __init__(
        self, clock: Clock, custody: Custody | None = Custody("bridge", 20.0), mount: str = "db"
    ) -> None:
        self._clock = clock
        self._custody = custody
        self._mount = mount
        self._numbers = itertools.count(1)
        self._roles: dict[str, RoleDocument] = {}
        self.login_ttl = 20.0
        self.away = False
        self.database_away = False
        self.forbidden: set[str] = set()
        self.custody_forbidden = False
        self.batch = False
        self.trouble: Callable[[str, bool], None] = lambda _what, _after: None
        self.seen_end: Callable[[Lease], None] = lambda _lease: None
        self.leases: dict[str, Lease] = {}
        self.tokens: dict[str, Token] = {}
        self.history: dict[str, Lease] = {}
        self.passwords: list[str] = []
        self.reported_user: str | None = None
        self.shows_overdue_ttl = False
        self.users: dict[str, str] = {}
        self.count: dict[str, int] = {}

    # --- what the bridge calls -------------------------------------------------------------------

    def role(self, role: DatabaseRole, *, with_retries: bool = True) -> RoleDocument:
        self._authorize(f"{role.mount}/roles/{role.role}")
        if role.mount != self._mount:
            message = f"nothing is mounted at {role.mount}/"
            raise VaultRefused(Reason.MOUNT_MISSING, message)
        if role.role not in self._roles:
            message = f"there is no role {role.role} in {role.mount}/"
            raise VaultRefused(Reason.ROLE_MISSING, message)
        return self._roles[role.role]

    def issue(self, role: DatabaseRole, meta: dict[str, str]) -> IssuedCredential:
        """Create a custody token, then the credential; revoke the token if that fails."""
        token = self.write("custody", lambda: self._custody_token(meta))
        if self.batch:
            raise VaultRefused(
                Reason.CUSTODY_REFUSED,
                "Vault gives us batch tokens, which have no accessor to keep a lease alive by",
            )
        try:
            return self.write("issue", lambda: self._issue(role, token))
        except VaultError:
            self.revoke_token_unless_held(token.accessor)
            raise

    def revoke_token_unless_held(self, accessor: str) -> None:
        try:
            self.revoke_token(accessor)
        except VaultError:
            return

    def discard(self, lease: str, accessor: str) -> bool:
        self.revoke_token_unless_held(accessor)
        return lease not in self.leases

    def lease(self, lease: str) -> Json | None:
        self._authorize("sys/leases/lookup")
        entry = self.leases.get(lease)
        if entry is None:
            return None
        now = self._clock()
        renewed = text_of(entry.renewed) if entry.renewed is not None else None
        overdue = {"ttl": int(entry.ends - now)} if self.shows_overdue_ttl else {}
        return {
            **entry.text(now),
            **overdue,
            "id": lease,
            "last_renewal": renewed,
            "renewable": True,
        }

    def renew(self, lease: str, *, user: str = "") -> None:
        self.write("renew lease", lambda: self._renew(lease, None, user))

    def shorten(self, lease: str, seconds: float) -> None:
        """Renew a lease with a smaller increment."""
        self.write("shorten lease", lambda: self._renew(lease, max(1, int(seconds))))

    def revoke(self, lease: str) -> None:
        """Revoke a lease; an unknown one counts as a success, as in Vault."""

        def act() -> None:
            self._authorize("sys/leases/revoke")
            entry = self.leases.get(lease)
            if entry:
                self.seen_end(entry)
                self._end_lease(entry, "bridge")
                self._settle()

        self.write("revoke lease", act)

    def token(self, accessor: str) -> Json | None:
        self._authorize("auth/token/lookup-accessor")
        token = self.tokens.get(accessor)
        if token is None:
            return None
        answer = {**token.text(self._clock()), **(token.said or {}), "accessor": accessor}
        if token.renewed is not None:
            answer["last_renewal"] = text_of(token.renewed)
        return answer

    def is_ours(self, token: Json, meta: dict[str, str]) -> bool:
        if self._custody is None:
            return str(token.get("path", "")).startswith("auth/") and bool(token.get("orphan"))
        properties = token.get("meta") or {}
        return token.get("role") == self._custody.token_role and meta.items() <= properties.items()

    def renew_token(self, accessor: str) -> None:
        """Extend a token to Vault's maximum TTL, counted from its creation."""

        def act() -> None:
            self._authorize("auth/token/renew-accessor")
            token = self._token(accessor, "renew-accessor")
            token.ends, token.renewed = token.started + VAULT_DEFAULT_MAX_TTL, self._clock()

        self.write("renew custody", act)

    def revoke_token(self, accessor: str) -> None:
        """Revoke a token with its leases, which go as soon as the database is reachable."""

        def act() -> None:
            self._authorize("auth/token/revoke-accessor")
            for lease in self._leases_of_token(accessor):
                self.seen_end(lease)
            self._drop_token(accessor, "bridge")
            self._settle()

        self.write("revoke custody", act)

    # --- what people do, and time ----------------------------------------------------------------

    def set_role(
        self, name: str, default_ttl: float, max_ttl: float, *, user_place: str = ""
    ) -> None:
        """Create or change a role; it applies to leases from their next renewal."""
        self._roles[name] = RoleDocument(
            min(default_ttl, max_ttl), max_ttl, user_location=user_place
        )
        for lease in self.leases.values():
            if lease.role == name:
                lease.longest = min(lease.longest, max_ttl)

    def drop_role(self, name: str) -> None:
        """Remove a role."""
        self._roles.pop(name, None)

    def has_role(self, name: str) -> bool:
        """Return whether a role exists, without which its leases cannot be renewed."""
        return name in self._roles

    def drop_user(self, lease: str) -> None:
        """Drop a lease's user in the database; the role's revocation statements tolerate that."""
        self.history[lease].user_lost = True

    def revoke_as_admin(self, lease: str) -> None:
        """Revoke a lease as an administrator does."""
        if lease in self.leases:
            self._end_lease(self.leases[lease], "people")
            self._settle()

    def revoke_token_as_admin(self, accessor: str) -> None:
        """Revoke a custody token as an administrator does."""
        self._drop_token(accessor, "people")
        self._settle()

    def valid(self, username: str) -> bool:
        """Return whether a user may log in, whether or not the database answers just now."""
        self._settle()
        lease = next((x for x in self.leases.values() if x.username == username), None)
        if lease is None or lease.user_lost:
            return False
        return self._clock() < lease.ends + VALID_AFTER

    def users_of(self, role: str) -> list[str]:
        """Return the users of a role that may log in."""
        usernames = [lease.username for lease in self.leases.values() if lease.role == role]
        return [username for username in usernames if self.valid(username)]

    # --- inside ----------------------------------------------------------------------------------

    def write[T](self, what: str, act: Callable[[], T]) -> T:
        """Carry out a write of the bridge, with any injected fault."""
        self.trouble(what, False)
        self.raise_if_away()
        done = act()
        self.count[what] = self.count.get(what, 0) + 1
        self.trouble(what, True)
        return done

    def raise_if_away(self) -> None:
        """Raise if Vault is away."""
        if self.away:
            raise VaultUnreachable("no answer", everywhere=True)
        self._settle()

    def _authorize(self, api_path: str) -> None:
        self.raise_if_away()
        if api_path in self.forbidden:
            raise VaultRefused(
                Reason.PERMISSION_DENIED, f"the bridge's token may not use {api_path}"
            )

    def _custody_token(self, meta: dict[str, str]) -> Token:
        now, accessor = self._clock(), f"accessor-{next(self._numbers)}"
        properties: Json
        if self._custody:
            if f"auth/token/create/{self._custody.token_role}" in self.forbidden:
                message = f"Vault makes no custody token with {self._custody.token_role}"
                raise VaultRefused(Reason.CUSTODY_REFUSED, message)
            role, ttl = self._custody.token_role, self._custody.provisional_ttl
            properties = {"path": f"auth/token/create/{role}", "role": role, "meta": dict(meta)}
        else:
            ttl, properties = (
                self.login_ttl,
                {"path": "auth/approle/login", "meta": {"role_name": "bridge"}},
            )
        properties |= {"orphan": True, "explicit_max_ttl": 0, "type": "service"}
        token = Token(now, now + ttl, None, accessor, properties)
        if not self.batch:
            self.tokens[accessor] = token
        return token

    def _issue(self, role: DatabaseRole, token: Token) -> IssuedCredential:
        if self.custody_forbidden:
            raise VaultRefused(Reason.CUSTODY_REFUSED, f"Vault answered a 403 for {role}")
        if role.mount != self._mount or role.role not in self._roles:
            raise VaultRefused(Reason.VAULT_REFUSED, f"Vault answered unknown role for {role}")
        if self.database_away:
            raise VaultUnreachable("Vault's database is away")
        now, number = self._clock(), next(self._numbers)
        username = f"v-{role.role}-{number}"
        ends = now + self._roles[role.role].default_ttl
        lease = Lease(
            *(now, ends, None, f"{role.lease_prefix}{number}", role.role, token.accessor, username)
        )
        self.leases[lease.id] = lease
        lease.longest = self._roles[role.role].max_ttl
        self.history[lease.id] = lease
        self.users[username] = self.passwords.pop() if self.passwords else f"password-{number}"
        fields = {"username": self.reported_user or username, "password": self.users[username]}
        return IssuedCredential(lease.id, token.accessor, fields, text_of(now), ttl=int(ends - now))

    def _renew(self, lease_id: str, increment: float | None, user: str = "") -> None:
        self._authorize("sys/leases/renew")
        lease, now = self.leases.get(lease_id), self._clock()
        if lease is None or lease.over:
            error = "lease not found" if lease is None else "lease is expired"
            raise VaultRefused(Reason.VAULT_REFUSED, f"Vault answered {error} at sys/leases/renew")
        if self.database_away:
            raise VaultUnreachable("Vault's database engine is not ready (connection refused)")
        role = self._roles.get(lease.role)
        if role is None:
            message = "Vault answered could not find role at sys/leases/renew"
            raise VaultRefused(Reason.VAULT_REFUSED, message)
        if lease.user_lost and user == lease.username:
            lease.loss_reported = lease.loss_reported or now
            raise VaultRefused(Reason.LEASE_VANISHED, "the user does not exist")
        if lease.user_lost:
            message = 'Vault answered role "..." does not exist at sys/leases/renew'
            raise VaultRefused(Reason.VAULT_REFUSED, message)
        wanted = role.default_ttl if increment is None else increment
        if increment is not None:
            self.seen_end(lease)
        lease.longest = role.max_ttl
        lease.ends, lease.renewed = min(now + wanted, lease.started + role.max_ttl), now

    def _token(self, accessor: str, api_path: str) -> Token:
        token = self.tokens.get(accessor)
        if token is None:
            message = f"Vault answered invalid accessor at auth/token/{api_path}"
            raise VaultRefused(Reason.VAULT_REFUSED, message)
        return token

    def _leases_of_token(self, accessor: str) -> list[Lease]:
        return [x for x in self.leases.values() if x.accessor == accessor and not x.over]

    def _drop_token(self, accessor: str, by: str) -> None:
        if self.tokens.pop(accessor, None):
            for lease in self._leases_of_token(accessor):
                self._end_lease(lease, by)

    def _end_lease(self, lease: Lease, by: str) -> None:
        if not lease.over:
            lease.over, lease.by, lease.ends = True, by, min(lease.ends, self._clock())

    def _settle(self) -> None:
        """Expire the tokens and leases that are due."""
        now = self._clock()
        for accessor in [a for a, token in self.tokens.items() if token.ends <= now]:
            self._drop_token(accessor, "its custody")
        for lease in list(self.leases.values()):
            if lease.ends <= now:
                self._end_lease(lease, "its time")
            if lease.over and not self.database_away:
                del self.leases[lease.id]
                del self.users[lease.username]


def text_of(seconds: float) -> str:
    """Write a time as Vault does, to the microsecond."""
    return datetime.fromtimestamp(seconds, UTC).isoformat(timespec="microseconds")[:-6] + "Z"
