"""Requests to engines that give leases: for credentials, their leases, and their custody.

Each credential is issued with a token of its own, its custody, since a lease ends with the token
that created it. The token is used for that one request and forgotten; only its accessor is kept.
"""

from __future__ import annotations

import re
from contextlib import suppress
from dataclasses import dataclass, field
from typing import NoReturn
from urllib.parse import quote

import requests

from bridge.errors import VaultError, VaultRefused, VaultUnreachable
from bridge.model.configuration.settings import Custody
from bridge.model.reasons import Reason
from bridge.model.stored.leased import RoleDocument
from bridge.model.versions.source import Source
from bridge.servers.vault.http import CATCH_UP, FORCED_TOKEN, Answer, Json
from bridge.servers.vault.roles import VAULTS_OWN_MAX, Roles
from bridge.servers.vault.session import Session, data_of, missing, remedy
from bridge.sources.database.source import DatabaseRole

__all__ = ["VAULTS_OWN_MAX", "Issued", "Leases", "refused_statement"]

LONGEST = "87600h"
"""Increment for a custody token. Vault cuts it to its own maximum, which is then the hard end."""


_REFUSED_STATEMENT = re.compile(
    r"ERROR: .*? \(SQLSTATE (?!08|53|57|58)\w{5}\)|Error \d+ \((?!08)\w{5}\): .*?(?=\)?$)"
)
"""A database's answer to a statement, as the PostgreSQL and MySQL plugins return it with a 500.

It excludes the error classes for a lost connection, a full server, and a shutdown.
"""


def refused_statement(text: str) -> str:
    """Return the database's message in Vault's answer; empty if it refused no statement."""
    found = _REFUSED_STATEMENT.search(text)
    return found[0] if found else ""


@dataclass(frozen=True, slots=True)
class Issued:
    """A fresh credential.

    Attributes:
        fields: The engine's data; for the database engine ``username`` and ``password``.
        issued: Vault's ``issue_time`` of the lease.
    """

    lease: str = field(repr=False)
    accessor: str = field(repr=False)
    fields: Json = field(repr=False)
    issued: str


class Leases:
    """Leases of the database engine.

    Every method raises ``VaultUnreachable`` if Vault gives no usable answer, ``LoginRefused`` if it
    does not accept the bridge's credential, and ``VaultRefused`` if it refuses only this request.

    Args:
        custody: How custody tokens are created; without it, each is a login of its own.
        login: API path of these logins.

    Attributes:
        held: Lease ids and accessors of existing generations; ``let_go`` spares them.
    """

    def __init__(self, session: Session, custody: Custody | None, login: str) -> None:
        self._session = session
        self._custody = custody
        self._login = login
        self.roles = Roles(session)
        self.has_token_role = custody is not None
        self.held: frozenset[str] = frozenset()

    # --- roles -----------------------------------------------------------------------------------

    def role(self, role: DatabaseRole, *, patient: bool = True) -> RoleDocument:
        """Read the lease durations of a dynamic role; by default they are the mount's, or Vault's.

        Raises ``VaultRefused`` with ``RoleMissing``, ``PermissionDenied`` and ``MountMissing``.
        """
        return self.roles.lifetimes(role, patient=patient)

    # --- a new credential ------------------------------------------------------------------------

    def issue(self, role: Source, meta: dict[str, str]) -> Issued:
        """Have a credential created by an engine that gives leases.

        It is held by a custody token that is still provisional.

        No request is retried. If no answer comes, whatever was created ends by itself, since nobody
        makes its custody permanent.

        Args:
            meta: Metadata of the custody token.
        """
        self._session.token()  # its answer shows whether there is a proxy
        if self._session.http.replaces_tokens():
            message = f"no custody token can hold a lease of {role}"
            raise VaultRefused(Reason.CUSTODY_REFUSED, message, hint=FORCED_TOKEN)
        custody = self._custody_token(role, meta)
        token, accessor = str(custody.get("client_token")), str(custody.get("accessor") or "")
        if not accessor or custody.get("token_type") == "batch":
            raise VaultRefused(
                Reason.CUSTODY_REFUSED,
                "Vault gives us batch tokens, which have no accessor to keep a lease alive by",
                hint="set `token_type=service` on the role; `vault-bridge policy` prints it",
            )
        if custody.get("orphan") is False:
            self._session.login.has_children = True
        try:
            issued = self._issued(role, token, accessor)
        except BaseException:
            self.let_go(accessor)
            raise
        if self._session.http.proxied:
            self._session.login.provisional.add(accessor)
        return issued

    def let_go(self, accessor: str) -> None:
        """Revoke a custody that nothing needs; if that fails, it ends by itself."""
        if accessor not in self.held:
            with suppress(VaultError):
                self.revoke_token(accessor)

    def _custody_token(self, role: Source, meta: dict[str, str]) -> Json:
        custody = self._custody
        if custody is None:
            return self._session.aside(self._session.login.another)
        place = f"auth/token/create/{quote(custody.token_role)}"
        body = {
            "ttl": f"{custody.provisional_ttl:.0f}s",
            "meta": meta,
            "display_name": "vault-bridge",
        }
        try:
            answer = self._session.write(place, body)["auth"]
        except Answer as error:
            raise VaultRefused(
                Reason.CUSTODY_REFUSED,
                f"Vault makes no custody token for {role} with the token role"
                f" {custody.token_role} ({error.text})",
                hint=_custody_hint(error),
            ) from None
        except (KeyError, TypeError):
            raise VaultUnreachable("Vault's answer is not understood") from None
        if not isinstance(answer, dict):
            raise VaultUnreachable("Vault's answer is not understood")
        return answer

    def _issued(self, role: Source, token: str, accessor: str) -> Issued:
        place = quote(f"{role.mount}/{role.place}")
        try:
            answer = self._session.http.get(place, token, write=True)
            lease, fields = str(answer["lease_id"]), answer["data"]
        except Answer as error:
            raise _not_issued(error, role) from None
        except (KeyError, TypeError):
            raise VaultUnreachable("Vault's answer is not understood") from None
        if not lease.startswith(role.lease_prefix) or not isinstance(fields, dict):
            raise VaultUnreachable(f"Vault's answer for {role} is not understood")
        for pause in (*CATCH_UP, 0.0):  # a standby may not have the lease yet
            if found := self.lease(lease):
                return Issued(lease, accessor, fields, str(found["issue_time"]))
            self._session.http.cancellation.sleep(pause)
        raise VaultUnreachable(
            f"Vault does not find the lease that it has just issued for {role}",
            hint="a standby may be far behind; point `vault.address` at the active node",
        )

    def token_role(self) -> Json | None:
        """Read the token role for custody tokens; None if there is no role of that name.

        Raises ``VaultRefused`` with ``PermissionDenied``.
        """
        assert self._custody  # noqa: S101 - asked about only where it is configured
        place = f"auth/token/roles/{quote(self._custody.token_role)}"
        try:
            return data_of(self._session.read(place))
        except Answer as error:
            if error.status == requests.codes.not_found and not error.errors:
                return None
            if error.forbidden:
                raise VaultRefused(
                    Reason.PERMISSION_DENIED,
                    f"the bridge's token may not read the token role {self._custody.token_role}",
                ) from None
            raise VaultRefused(
                Reason.VAULT_REFUSED, f"Vault answered {error.text} at {place}"
            ) from None

    # --- leases ----------------------------------------------------------------------------------

    def lease(self, lease: str) -> Json | None:
        """Look up a lease; None if Vault does not know it, or not any more."""
        return self._look("sys/leases/lookup", {"lease_id": lease}, "invalid lease")

    def renew(self, lease: str) -> None:
        """Renew a lease for as long as its role permits."""
        self._say("sys/leases/renew", {"lease_id": lease})

    def shorten(self, lease: str, seconds: float) -> None:
        """Shorten a lease to these seconds. Vault then ends it, even if the bridge is gone."""
        self._say("sys/leases/renew", {"lease_id": lease, "increment": max(1, int(seconds))})

    def revoke(self, lease: str) -> None:
        """End a lease; Vault retries if its database does not answer."""
        self._say("sys/leases/revoke", {"lease_id": lease, "sync": False})

    # --- custody ---------------------------------------------------------------------------------

    def token(self, accessor: str) -> Json | None:
        """Look up a custody token; None if Vault does not know it, or not any more."""
        place, body = "auth/token/lookup-accessor", {"accessor": accessor}
        # "bad token" is a 403, for a token that has expired and is still being revoked.
        found = self._look(place, body, "invalid accessor|bad token")
        if found and accessor in self._session.login.provisional:
            found.pop("last_renewal", None)  # a proxy's renewal does not make it permanent
        return found

    def is_ours(self, token: Json, meta: dict[str, str]) -> bool:
        """Return whether a token is one of the bridge's custody tokens, by its metadata."""
        if self._custody is None:
            return token.get("path") == self._login and bool(token.get("orphan"))
        marked = token.get("meta") or {}
        return token.get("role") == self._custody.token_role and meta.items() <= marked.items()

    def renew_token(self, accessor: str) -> None:
        """Renew a custody token for as long as Vault permits."""
        body = {"accessor": accessor, "increment": LONGEST}
        self._say("auth/token/renew-accessor", body)
        self._session.login.provisional.discard(accessor)

    def revoke_token(self, accessor: str) -> None:
        """End a custody token, and with it any lease that belongs to it."""
        self._say("auth/token/revoke-accessor", {"accessor": accessor})

    # --- requests --------------------------------------------------------------------------------

    def _look(self, place: str, body: Json, unknown: str) -> Json | None:
        try:
            return data_of(self._session.ask(place, body))
        except Answer as error:
            if re.search(unknown, error.text):
                return None
            self._refuse(place, error)

    def _say(self, place: str, body: Json) -> None:
        try:
            self._session.write(place, body)
        except Answer as error:
            self._refuse(place, error)

    def _refuse(self, place: str, error: Answer) -> NoReturn:
        if error.forbidden:
            raise VaultRefused(
                Reason.PERMISSION_DENIED,
                f"the bridge's token may not use {place}",
                hint=f'grant `update` on "{place}"',
            ) from None
        message = f"Vault answered {error.text} at {place}"
        raise VaultRefused(Reason.VAULT_REFUSED, message, hint=remedy(error)) from None


def _not_issued(error: Answer, role: Source) -> VaultError:
    reason, message = Reason.VAULT_REFUSED, f"Vault answered {error.text} for {role}"
    hint = remedy(error)
    if error.forbidden:
        reason, hint = Reason.CUSTODY_REFUSED, "the custody's policy must grant `read` on it"
        if "invalid token" in error.text:
            hint = "the custody token expired meanwhile: raise `vault.custody.provisional_ttl`"
    elif not hint and (refused := refused_statement(error.text)):
        message = f"the database refuses a creation statement of {role}: {refused}"
        hint = "correct the role's `creation_statements`"
    return missing(error, role) or VaultRefused(reason, message, hint=hint)


_OUR_LOGIN = "on the role that the bridge logs in with; `vault-bridge policy` prints it"


def _custody_hint(error: Answer) -> str:
    """Return what to do if Vault creates no custody token; the phrases are Vault's."""
    if "batch token" in error.text:
        return f"set `token_type=service` {_OUR_LOGIN}"
    if "restricted use token" in error.text:
        return f"set `token_num_uses=0` {_OUR_LOGIN}"
    return "`vault-bridge policy` prints the role and what the bridge's token needs for it"
