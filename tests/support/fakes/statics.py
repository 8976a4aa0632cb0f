"""Static roles of Vault's database engine in memory.

A rotation that fails while the database is away is dropped; the real server may still make it.
"""

from collections.abc import Callable

from bridge.errors import VaultUnreachable
from bridge.model.versions.documents import StaticDocument, StaticRole
from bridge.servers.vault.roles import Password
from bridge.sources.static.source import StaticRoles
from tests.support.fakes.leases import FakeLeases, Lease
from tests.support.fakes.store import Clock


class FakeStaticRoles:
    """A fake of ``Vault.statics``; it shares outages and hooks with the leases.

    Attributes:
        history: The life of each password that ever was, by its ``last_vault_rotation``.
    """

    def __init__(self, clock: Clock, leases: FakeLeases, stamp: Callable[[], str]) -> None:
        self._clock = clock
        self._leases = leases
        self._stamp = stamp
        self._current: dict[str, Lease] = {}
        self._passwords: dict[str, str] = {}
        self.history: dict[str, Lease] = {}

    def roles(self, source: StaticRoles, *, with_retries: bool = True) -> StaticDocument:
        return StaticDocument({role: self.role(source, role) for role in source.roles})

    def role(self, _source: StaticRoles, role: str, *, with_retries: bool = True) -> StaticRole:
        self._leases.raise_if_away()
        self.settle()
        return StaticRole(self._current[role].id, self._current[role].longest)

    def password(self, source: StaticRoles, role: str) -> Password:
        rotated = self.role(source, role).rotated
        return Password({"username": role, "password": self._passwords[role]}, rotated)

    def rotate(self, _source: StaticRoles, role: str) -> None:
        """Rotate a role; the former password is invalid at once."""

        def act() -> None:
            if self._leases.database_away:
                raise VaultUnreachable("Vault's database is away")
            self._leases.seen_end(self._current[role])
            self.rotated(role, "bridge")

        self._leases.write("rotate role", act)

    def set_role(self, role: str, period: float) -> None:
        """Make a role, which gets a password at once; or change its period."""
        if role not in self._current:
            self._new_password(role, period)
        life = self._current[role]
        life.longest, life.ends = period, life.started + period

    def rotated(self, role: str, by: str) -> None:
        """Give a role a new password; see ``Lease.by``."""
        life = self._current[role]
        life.over, life.by, life.ends = True, by, self._clock()
        self._new_password(role, life.longest)

    def settle(self) -> None:
        """Rotate the roles whose period has passed."""
        for role, life in list(self._current.items()):
            if life.ends <= self._clock() and not self._leases.database_away:
                self.rotated(role, "its time")

    def _new_password(self, role: str, period: float) -> None:
        now, planned = self._clock(), self._leases.passwords
        rotated = self._stamp()
        life = Lease(now, now + period, id=rotated, role=role, longest=period)
        self._current[role] = self.history[rotated] = life
        self._passwords[role] = planned.pop() if planned else f"password-s{len(self.history)}"
