"""Requests to engines that issue leases: for credentials, their leases, and custody tokens.

Each credential is issued with a custody token of its own, since a lease is revoked with the token
that created it. The token is used for that one request and forgotten; only its accessor is kept.
"""

import json
import re
from contextlib import suppress
from dataclasses import dataclass, field
from http import HTTPStatus
from typing import Any
from urllib.parse import quote, urlencode

from bridge.errors import PARSE_ERRORS, LeaseNotRevoked, VaultError, VaultRefused
from bridge.model.configuration.settings import Custody
from bridge.model.reasons import Reason
from bridge.model.text.masking import MASK
from bridge.model.versions.documents import RoleDocument
from bridge.model.versions.source import Source
from bridge.runtime.retries import repeat_until_true
from bridge.servers.vault.answers import HttpError, Json, data_of
from bridge.servers.vault.http import PROXY_REPLACES_TOKENS_HINT, STANDBY_RETRY_PAUSES
from bridge.servers.vault.roles import Roles
from bridge.servers.vault.session import (
    Session,
    missing_mount_error,
    refusal_remedy,
    translating_post_errors,
)

CUSTODY_RENEWAL_INCREMENT = "87600h"
"""Renewal increment for a custody token. Vault caps it at its maximum, which sets the expiry."""

_REVOCATION_PENDING = -1

_REVOCATION_POLL_PAUSES = (0.05, 0.2, 0.75, 2.0)
"""Seconds before each lookup of a discarded lease; Vault revokes it in the background."""

_OMITTED_TOKEN_PARAMETERS: Json = dict.fromkeys(
    ("no_parent", "no_default_policy", "renewable", "num_uses")
)
"""Token parameters to omit: hvac would send its defaults, which a policy may deny."""

_REFUSED_STATEMENT = re.compile(
    r"ERROR: .*? \(SQLSTATE (?!08|53|57|58)\w{5}\)|Error \d+ \((?!08)\w{5}\): .*?(?=\)?$)"
)
"""A database's answer to a statement, as the PostgreSQL and MySQL plugins return it with a 500.

It excludes the error classes for a lost connection, a full server, and a shutdown.
"""


def database_error_in_answer(text: str) -> str:
    """Return the database's message in Vault's answer; empty if it refused no statement."""
    match = _REFUSED_STATEMENT.search(text)
    return match[0] if match else ""


@dataclass(frozen=True, slots=True)
class IssuedCredential:
    """A newly issued credential.

    Attributes:
        fields: The engine's data; for the database engine ``username`` and ``password``.
        issued: Vault's ``issue_time`` of the lease.
        ttl: The lease's duration in seconds.
    """

    lease: str = field(repr=False)
    accessor: str = field(repr=False)
    fields: Json = field(repr=False)
    issued: str
    ttl: int = field(default=0, kw_only=True)
    renewable: bool = field(default=True, kw_only=True)


class Leases:
    """Leases of any engine.

    Every method raises ``VaultUnreachable`` if Vault gives no usable answer, ``LoginRefused`` if it
    does not accept the bridge's credential, and ``VaultRefused`` if it refuses only this request.

    Args:
        custody: How custody tokens are created; without it, each is a login of its own.
        login: API path of these logins.

    Attributes:
        held: Lease ids and accessors of existing generations; ``revoke_token_unless_held`` spares
            them.
    """

    def __init__(self, session: Session, custody: Custody | None, login: str) -> None:
        self._session = session
        self._custody = custody
        self._login_path = login
        self.roles = Roles(session)
        self.has_token_role = custody is not None
        self.held: frozenset[str] = frozenset()

    # --- roles -----------------------------------------------------------------------------------

    def role(self, role: Source, *, with_retries: bool = True) -> RoleDocument:
        """Read the lease durations of a dynamic role; by default they are the mount's, or Vault's.

        Raises ``VaultRefused`` with ``RoleMissing``, ``PermissionDenied`` and ``MountMissing``.
        """
        return self.roles.lifetimes(role, with_retries=with_retries)

    # --- a new credential ------------------------------------------------------------------------

    def issue(self, role: Source, meta: dict[str, str]) -> IssuedCredential:
        """Issue a leased credential under a new, still provisional custody token.

        No request is retried. If no answer comes, whatever was created expires on its own, since
        its custody token is never made permanent.

        Args:
            meta: Metadata of the custody token.
        """
        self._session.token()  # its answer shows whether there is a proxy
        if self._session.http.does_proxy_replace_tokens():
            message = f"no custody token can hold a lease of {role}"
            raise VaultRefused(Reason.CUSTODY_REFUSED, message, hint=PROXY_REPLACES_TOKENS_HINT)
        custody = self._create_custody_token(role, meta)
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
            issued = self._issue_with_custody_token(role, token, accessor)
        except BaseException:
            self.revoke_token_unless_held(accessor)
            raise
        if self._session.http.proxied:
            self._session.login.provisional.add(accessor)
        return issued

    def revoke_token_unless_held(self, accessor: str) -> None:
        """Revoke a custody token unless a generation holds it; if that fails, it expires."""
        if accessor not in self.held:
            with suppress(VaultError):
                self.revoke_token(accessor)

    def discard(self, lease: str, accessor: str) -> bool:
        """Revoke a new credential that cannot be used; return whether its lease is seen to be gone.

        Its custody token alone does not take a lease of another namespace with it.
        """
        self.revoke_token_unless_held(accessor)
        if lease in self.held:
            return True  # a cache has repeated an answer, so there is no new credential
        with suppress(VaultError):
            self.revoke(lease)
        with suppress(VaultError):
            first, *pauses = _REVOCATION_POLL_PAUSES
            sleep = self._session.http.cancellation.sleep
            sleep(first)  # Vault revokes in the background
            return bool(repeat_until_true(lambda: self.lease(lease) is None, pauses, sleep))
        return False

    def _create_custody_token(self, role: Source, meta: dict[str, str]) -> Json:
        custody = self._custody
        if custody is None:
            return self._session.run_cancellable(self._session.login.log_in_for_extra_token)
        try:
            answer = self._session.writes.tokens.create(
                role_name=quote(custody.token_role),
                ttl=f"{custody.provisional_ttl:.0f}s",
                meta=meta,
                display_name="vault-bridge",
                **_OMITTED_TOKEN_PARAMETERS,
            )
        except HttpError as error:
            hint = error.with_login_hint(
                "`vault-bridge policy` prints the role and what the bridge's token needs for it"
            )
            if "batch token" in error.text:
                hint = f"set `token_type=service` {_ON_LOGIN_ROLE}"
            elif "restricted use token" in error.text:
                hint = f"set `token_num_uses=0` {_ON_LOGIN_ROLE}"
            raise VaultRefused(
                Reason.CUSTODY_REFUSED,
                f"Vault makes no custody token for {role} with the token role"
                f" {custody.token_role} ({error.text})",
                hint=hint,
            ) from None
        return data_of(answer, "auth")

    def _issue_with_custody_token(
        self, role: Source, token: str, accessor: str
    ) -> IssuedCredential:
        try:
            answer = self._request_credential(role, token) or {"lease_id": ""}
            lease = str(answer["lease_id"] or "")
        except HttpError as error:
            raise _error_for_failed_issuing(error, role) from None
        except PARSE_ERRORS as error:
            raise LeaseNotRevoked(error) from None  # without its id, no lookup confirms its end
        if not lease:
            hint = "name a path that creates credentials, as in rabbitmq/creds/ROLE"
            raise VaultRefused(Reason.VAULT_REFUSED, f"{role} answers without a lease", hint=hint)

        fields = answer.get("data")
        user = fields.get("username") if isinstance(fields, dict) else None
        lookup = None
        try:
            lookup = self._look_up_new_lease(lease, role)
            return _validated_credential(role, answer, lookup, accessor)
        except VaultRefused as error:
            is_gone = self.discard(lease, accessor)
            if is_gone and lookup:  # missing a lease that was never found proves nothing
                raise
            raise LeaseNotRevoked(error, user) from None

    def _look_up_new_lease(self, lease: str, role: Source) -> Json:
        sleep = self._session.http.cancellation.sleep  # a standby may not have the lease yet
        if lookup := repeat_until_true(lambda: self.lease(lease), STANDBY_RETRY_PAUSES, sleep):
            return lookup
        raise VaultRefused(
            Reason.VAULT_REFUSED,
            f"Vault does not find the lease that it has just issued for {role}",
            hint="a standby may be far behind; point `vault.address` at the active node",
        )

    def _request_credential(self, role: Source, token: str) -> Any:
        http, (method, data) = self._session.http, role.request
        # It may be of any engine, so no method of hvac's fits.
        api_path = quote(f"{role.mount}/{role.vault_path}")
        if method != "GET":
            return http.post(api_path, token, dict(data), write=True)
        query = {k: v if isinstance(v, str) else json.dumps(v) for k, v in data.items()}
        return http.get(f"{api_path}?{urlencode(query)}" if data else api_path, token, write=True)

    def token_role(self) -> Json | None:
        """Read the token role for custody tokens; None if there is no role of that name.

        Raises ``VaultRefused`` with ``PermissionDenied``.
        """
        assert self._custody  # noqa: S101 - called only if custody is configured
        try:
            return data_of(self._session.reads.tokens.read_role(quote(self._custody.token_role)))
        except HttpError as error:
            if error.not_found and not error.errors:
                return None
            if error.forbidden:
                denied = (
                    f"the bridge's token may not read the token role {self._custody.token_role}"
                )
                raise VaultRefused(Reason.PERMISSION_DENIED, denied) from None
            message = f"Vault answered {error.text} at {error.api_path}"
            raise VaultRefused(Reason.VAULT_REFUSED, message) from None

    # --- leases ----------------------------------------------------------------------------------

    def lease(self, lease: str) -> Json | None:
        """Look up a lease; None if it is unknown, expired or revoked."""
        with translating_post_errors(ignore="invalid lease"):
            return data_of(self._session.reads.leases.read_lease(lease))
        return None

    def renew(self, lease: str, *, user: str = "") -> None:
        """Renew a lease for as long as its role permits.

        Raises ``VaultRefused`` with ``LeaseVanished`` if the database does not have ``user``.
        """
        with translating_post_errors():
            try:
                self._session.writes.leases.renew_lease(lease)
            except HttpError as error:
                # The error must name this user, and not a group or a table. PostgreSQL translates
                # its messages, so its code for an undefined object counts too.
                name = rf"(?<![\w-]){re.escape(user)}(?![\w-])"
                missing = rf"{name}(\W+does not exist|.*SQLSTATE 42704)"
                if user and any(re.search(missing, text, re.IGNORECASE) for text in error.errors):
                    message = "the database answers its renewal that the user does not exist"
                    raise VaultRefused(Reason.LEASE_VANISHED, message) from None
                raise

    def shorten(self, lease: str, seconds: float) -> None:
        """Shorten a lease to these seconds. Vault then revokes it, even if the bridge is gone."""
        with translating_post_errors():
            self._session.writes.leases.renew_lease(lease, max(1, int(seconds)))

    def revoke(self, lease: str) -> None:
        """Revoke a lease asynchronously; Vault retries if its database does not answer."""
        with translating_post_errors():  # hvac has no `sync`, and would wait for the database
            self._session.write("sys/leases/revoke", {"lease_id": lease, "sync": False})

    # --- custody ---------------------------------------------------------------------------------

    def token(self, accessor: str) -> Json | None:
        """Look up a custody token; None if it is unknown, expired or revoked."""
        token = None
        # "bad token" is a 403, for a token that has expired and is still being revoked.
        with translating_post_errors(ignore="invalid accessor|bad token"):
            token = data_of(self._session.reads.tokens.lookup_accessor(accessor))
        if token and token.get("num_uses") == _REVOCATION_PENDING:
            # If a seal or a restart cuts its revocation short, Vault shows it until it expires.
            # Nobody can use, renew or revoke it any more.
            return None
        if token and accessor in self._session.login.provisional:
            token.pop("last_renewal", None)  # a proxy's renewal does not make it permanent
        return token

    def is_ours(self, token: Json, meta: dict[str, str]) -> bool:
        """Return whether a token is one of the bridge's custody tokens, by its metadata."""
        if self._custody is None:
            return token.get("path") == self._login_path and bool(token.get("orphan"))
        token_meta = token.get("meta") or {}
        return token.get("role") == self._custody.token_role and meta.items() <= token_meta.items()

    def renew_token(self, accessor: str) -> None:
        """Renew a custody token for as long as Vault permits."""
        with translating_post_errors():
            self._session.writes.tokens.renew_accessor(accessor, CUSTODY_RENEWAL_INCREMENT)
        self._session.login.provisional.discard(accessor)

    def revoke_token(self, accessor: str) -> None:
        """Revoke a custody token, and with it any lease that it owns."""
        with translating_post_errors():
            self._session.writes.tokens.revoke_accessor(accessor)


def _validated_credential(
    role: Source, answer: Json, lookup: Json, accessor: str
) -> IssuedCredential:
    """Return the credential in an answer. Raises ``VaultRefused`` if the bridge cannot hold it."""
    lease = str(answer["lease_id"])
    if not lease.startswith(role.lease_prefix):
        raise VaultRefused(
            Reason.VAULT_REFUSED,
            f"{role} answers with the lease of another path",
            hint="name the path as Vault has it, without a namespace or a gateway's alias",
        )
    try:
        return IssuedCredential(
            lease,
            accessor,
            {**answer["data"]},
            str(lookup["issue_time"]),
            ttl=int(answer.get("lease_duration") or 0),
            renewable=bool(answer.get("renewable")),
        )
    except PARSE_ERRORS:
        message = f"Vault's answer for {role} is not understood"
        raise VaultRefused(Reason.VAULT_REFUSED, message) from None


def _error_for_failed_issuing(error: HttpError, role: Source) -> VaultError:
    reason, message = Reason.VAULT_REFUSED, f"Vault answered {error.text} for {role}"
    hint = refusal_remedy(error)
    if error.forbidden:
        capability = "read" if role.request[0] == "GET" else "update"
        reason = Reason.CUSTODY_REFUSED
        hint = f"the custody's policy must grant `{capability}` on it"
        if "invalid token" in error.text:
            hint = "the custody token expired meanwhile: raise `vault.custody.provisional_ttl`"
    elif error.status == HTTPStatus.METHOD_NOT_ALLOWED:
        hint = "correct `method`"
    elif not hint and (refused := database_error_in_answer(error.text)):
        message = f"the database refuses a creation statement of {role}: {refused}"
        hint = "correct the role's `creation_statements`"
        if MASK in refused:
            hint += "; `vault read` of that path shows the masked part"
    return missing_mount_error(error, role) or VaultRefused(reason, message, hint=hint)


_ON_LOGIN_ROLE = "on the role that the bridge logs in with; `vault-bridge policy` prints it"
