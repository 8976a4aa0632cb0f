"""Requests for static roles: database users whose passwords Vault rotates."""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from math import inf
from urllib.parse import quote

from bridge.errors import VaultError, VaultRefused, VaultUnreachable
from bridge.model.reasons import Reason
from bridge.model.text.times import parse_nanoseconds
from bridge.model.versions.documents import NEVER_ROTATED, StaticDocument, StaticRole
from bridge.model.versions.source import RoleSet
from bridge.runtime.clock import Clock
from bridge.servers.vault.answers import HttpError, Json
from bridge.servers.vault.session import Session, data_of, error_for_response, missing_mount_error


@dataclass(frozen=True, slots=True)
class Password:
    """The current password of a static role.

    Attributes:
        fields: ``username`` and ``password``.
        rotated: Vault's ``last_vault_rotation``.
    """

    fields: Json = field(repr=False)
    rotated: str


class StaticRoleClient:
    """Static roles of the database engine.

    Every method raises ``VaultUnreachable`` if Vault gives no usable answer, ``LoginRefused`` if it
    does not accept the bridge's credential, and ``VaultRefused`` if it refuses only this role.
    """

    def __init__(self, session: Session) -> None:
        self._session = session
        self._clock = Clock()
        self._deadlines: dict[tuple[str, str], tuple[Json, float]] = {}
        """By mount and role: the role's last definition, and its next scheduled rotation."""

    def roles(self, source: RoleSet, *, with_retries: bool = True) -> StaticDocument:
        """Read when each role was rotated."""
        return StaticDocument(
            {role: self.role(source, role, with_retries=with_retries) for role in source.roles}
        )

    def role(self, source: RoleSet, role: str, *, with_retries: bool = True) -> StaticRole:
        """Read when one role was rotated, and when Vault rotates it by itself."""
        data = self.definition(source, role, with_retries=with_retries)
        try:
            scheduled = self._next_scheduled_rotation(source, role, data, retry=with_retries)
            return StaticRole(
                _last_rotation_time(data),
                float(data.get("rotation_period") or 0),
                scheduled,
                user=str(data.get("username") or ""),
            )
        except (KeyError, TypeError, ValueError):
            raise VaultUnreachable(f"Vault's answer on the role {role} is not understood") from None

    def definition(self, source: RoleSet, role: str, *, with_retries: bool = True) -> Json:
        """Read a role as it was written, with its statements."""
        return self._read(source, "static-roles", role, retry=with_retries)

    def _next_scheduled_rotation(
        self, source: RoleSet, role: str, data: Json, *, retry: bool
    ) -> float | None:
        """Return the time of a role's next scheduled rotation; None without a schedule.

        Vault gives the ``ttl`` only with the password, so it is read again only when the role
        changes. A time in the past is kept: Vault retries until ``rotation_window`` closes, while
        its ``ttl`` already counts down to the following rotation.
        """
        if not data.get("rotation_schedule"):
            return None
        if self._clock.resynchronize():
            self._deadlines.clear()
        cached, deadline = self._deadlines.get((source.mount, role), (None, 0.0))
        now = self._clock()
        if cached != data or now > deadline + (data.get("rotation_window") or inf):
            deadline = now + float(self._read(source, "static-creds", role, retry=retry)["ttl"])
            self._deadlines[source.mount, role] = data, deadline
        return deadline

    def _read(self, source: RoleSet, endpoint: str, role: str, *, retry: bool = True) -> Json:
        api_path = f"{source.mount}/{endpoint}/{role}"
        try:
            return data_of(self._session.read(quote(api_path), with_retries=retry))
        except HttpError as error:
            raise _error_for_static_role_request(error, source, role, api_path) from None

    def rotate(self, source: RoleSet, role: str) -> None:
        """Give a role a new password; the former one is refused at once.

        If the database is unreachable, Vault answers with a 500 and rotates the role some time
        later. So an error never means that it was not rotated.
        """
        api_path = f"{source.mount}/rotate-role/{role}"
        try:
            self._session.write(quote(api_path), {})
        except HttpError as error:
            raise _error_for_static_role_request(error, source, role, api_path, "update") from None

    def password(self, source: RoleSet, role: str) -> Password:
        """Read a role's current password."""
        data = self._read(source, "static-creds", role)
        try:
            rotated = _last_rotation_time(data)
            if rotated != NEVER_ROTATED:
                return Password({key: data[key] for key in ("username", "password")}, rotated)
        except (KeyError, TypeError, ValueError):
            raise VaultUnreachable(f"Vault's answer on the role {role} is not understood") from None
        raise VaultRefused(Reason.VAULT_REFUSED, source.never_rotated(role))


def _last_rotation_time(data: Json) -> str:
    """Return when a role was rotated. Raises ``ValueError`` if the answer describes no role."""
    rotated = str(data.get("last_vault_rotation") or (NEVER_ROTATED if "username" in data else ""))
    parse_nanoseconds(rotated)
    return rotated


_UNKNOWN_ROLE = re.compile("no static role|unknown role")
"""Phrases of the 400 with which Vault answers for a missing static role."""


def _error_for_static_role_request(
    error: HttpError, source: RoleSet, role: str, api_path: str, capability: str = "read"
) -> VaultError:
    message = f"there is no static role {role} in {source.mount}/"
    absent = VaultRefused(Reason.ROLE_MISSING, message)
    if _UNKNOWN_ROLE.search(error.text) and not error.forbidden:
        return missing_mount_error(error, source) or absent
    return error_for_response(error, source, api_path, capability, absent=absent, requested=role)
