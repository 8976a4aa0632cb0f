"""The bridge's access to Vault: one login, and the requests that use it."""

import time
from collections.abc import Callable
from dataclasses import replace
from urllib.parse import quote

from bridge.errors import NotVault, VaultRefused, VaultUnreachable
from bridge.model.configuration.auth.token_file import TokenFile
from bridge.model.configuration.settings import VaultSettings
from bridge.model.reasons import Reason
from bridge.model.versions.source import Source
from bridge.runtime.cancellation import Cancellation
from bridge.runtime.clock import boot_clock
from bridge.servers.vault.answers import HttpError, Json, data_of, data_or_empty
from bridge.servers.vault.http import Http, RateLimit
from bridge.servers.vault.kv import FolderMetadataLister, KvClient
from bridge.servers.vault.leases import Leases
from bridge.servers.vault.login import Login, login_path
from bridge.servers.vault.login_end import (
    LoginEnd,
    ReplacementWatch,
    read_certificate_end,
    read_login_end,
)
from bridge.servers.vault.roles import StaticRoleClient
from bridge.servers.vault.session import Session, error_for_response
from bridge.servers.vault.token_expiry import TokenExpiry
from bridge.servers.vault.transit import Transit


class Vault:
    """A session with one Vault. It logs in when needed, and stays below ``max_rps``.

    Every method raises ``VaultUnreachable`` if Vault gives no usable answer, ``LoginRefused`` if it
    does not accept the bridge's credential, ``VaultRefused`` if the answer concerns only one path,
    and ``Cancelled`` if no time is left. A session is not thread-safe; ``for_thread`` returns one
    for another thread.

    Args:
        clock: Monotonic seconds.
        shared: The rate limit and the login of the session that created this one.

    Attributes:
        namespace: Namespace of all requests; empty for the root namespace.
        session: Raw requests with this session's token.
        kv: Requests for KV v2 paths.
        folders: Requests for many KV v2 paths at once.
        leases: Requests for dynamic roles and their leases.
        statics: Requests for static roles of the database engine.
    """

    def __init__(
        self,
        settings: VaultSettings,
        clock: Callable[[], float] = boot_clock,
        *,
        shared: tuple[RateLimit, Login] | None = None,
    ) -> None:
        self._settings = settings
        self._limit, self._login = shared or _new_login(settings, clock)
        self._owns_login = shared is None
        self._certificate_watch = ReplacementWatch()
        self._http = Http(settings, self._limit)
        self.namespace = settings.namespace
        self.session = Session(self._http, self._login, settings.namespace)
        self.kv = KvClient(self.session)
        self.folders = FolderMetadataLister(self.session)
        self.leases = Leases(self.session, settings.custody, login_path(settings.auth))
        self.statics = StaticRoleClient(self.session)
        self.transit = Transit(self.session)

    @classmethod
    def for_command(cls, settings: VaultSettings, clock: Callable[[], float] = boot_clock) -> Vault:
        """Return a session that outlasts a rate limit, since a command has no next cycle."""
        vault = cls(settings, clock)
        vault._limit.retries = True
        return vault

    @classmethod
    def with_token(cls, settings: VaultSettings, token: str) -> Vault:
        """Return a session on a user's token, which is never revoked; ``auth`` is ignored.

        An empty token is not sent, so that an agent or a proxy adds its own.
        """
        settings = replace(settings, auth=TokenFile(""))
        return cls(settings, shared=_new_login(settings, boot_clock, token, retries=True))

    @property
    def is_urgent(self) -> bool:
        """Whether this session's requests go before those of the other threads' sessions."""
        return self._http.is_urgent

    @is_urgent.setter
    def is_urgent(self, value: bool) -> None:
        self._http.is_urgent = value

    def close(self) -> None:
        """Close the connections, and revoke the token unless this session is ``for_thread``."""
        self._http.close()
        if self._owns_login:
            self._login.revoke()

    def for_thread(self, cancellation: Cancellation) -> Vault:
        """Return a session for another thread, with its own connections.

        The two sessions share the login and ``max_rps``.
        """
        other = Vault(self._settings, shared=(self._limit, self._login))
        other.set_cancellation(cancellation)
        return other

    def set_cancellation(self, cancellation: Cancellation) -> None:
        """Replace the cancellation that interrupts requests; a session may outlive its user."""
        self._http.cancellation = cancellation

    def take_rate_limited(self) -> list[str]:
        """Return and clear the API paths that were rate-limited in any session."""
        limited = self._limit.limited  # other threads only append to it
        return [limited.popleft() for _ in range(len(limited))]

    def health(self) -> Json:
        """Return ``sys/health``, which needs no token; every state is a valid answer."""
        return self._http.health()

    def is_up(self) -> bool:
        """Return whether Vault as a whole answers and is unsealed, even if it refuses the login."""
        try:
            health = self.health()
        except VaultUnreachable:
            return False
        return bool(health.get("initialized")) and not health.get("sealed")

    def login(self) -> None:
        """Log in, if there is no session yet."""
        self.session.token()

    def renew_token_if_due(self) -> None:
        """Renew or replace the bridge's token if that is due; errors are not reported."""
        if self._login.is_renewal_due():
            self.session.run_cancellable(self._login.renew_if_due)

    @property
    def has_fresh_token(self) -> bool:
        """Whether a token exists and needs no renewal, so ``ensure_fresh_token`` does nothing."""
        return bool(self._login.current_token) and not self._login.is_renewal_due()

    def ensure_fresh_token(self) -> None:
        """Log in, or renew the token if that is due. Any thread may call this; it may block."""
        self._login.token()
        self._login.renew_if_due()

    @property
    def seconds_until_renewal(self) -> float | None:
        """Seconds until the next call of ``renew_token_if_due`` is due; None if none is needed."""
        return self._login.seconds_until_renewal

    @property
    def login_count(self) -> int:
        """Number of logins so far; a fresh token may have more rights than the last one."""
        return self._login.count

    @property
    def role(self) -> str:
        """Name of the AppRole of the login, if Vault has reported it."""
        return self._login.role

    def credential_expiry(self) -> float | None:
        """Return when the login credential expires, in seconds since the epoch; None if unknown."""
        at = self.session.run_cancellable(self._login.credential_expiry)
        certificate = self._client_certificate_end()
        # The caller may keep the answer for an hour, too long to tell whether its program is late.
        if certificate and certificate.needs_program:
            return at
        ends = at, self._certificate_watch.expiry_to_report(certificate, time.time())
        return min(filter(None, ends), default=None)

    def ends_stated_in_files(self) -> list[LoginEnd]:
        """Return the expiry of each certificate or JWT with which the bridge reaches Vault."""
        ends = read_login_end(self._settings.auth), self._client_certificate_end()
        return [end for end in ends if end]

    def _client_certificate_end(self) -> LoginEnd | None:
        """Return the expiry of ``vault.cert_file``, unless the login has its own certificate."""
        file = "" if self._settings.auth.client_certificate else self._settings.cert_file
        return read_certificate_end(file) if file else None

    @property
    def is_token_at_max_ttl(self) -> bool:
        """Whether a renewal of the token in a file was cut short."""
        return self._login.is_token_at_max_ttl

    def token_expiry(self) -> TokenExpiry | None:
        """Return the end of the token in a file, also if an agent seems to replace it."""
        return self.session.run_cancellable(self._login.token_expiry)

    def may_lookup_self(self) -> bool:
        """Return whether ``lookup-self`` is allowed. If not, the token may also be dead."""
        return self.session.run_cancellable(self._login.may_lookup_self)

    def read(self, source: Source, api_path: str, *, with_retries: bool = True) -> Json:
        """Return the ``data`` of an API path, for kinds of sources without a reader of their own.

        Args:
            source: The source to name in errors.
            api_path: The API path without ``v1/``, as in policies.
            with_retries: Whether to retry after transient errors.

        Raises ``VaultRefused`` with ``PathMissing``, ``PermissionDenied``, ``MountMissing``,
        ``NamespaceMissing`` and ``VaultRefused``.
        """
        try:
            return data_of(self.session.read(quote(api_path), with_retries=with_retries))
        except HttpError as error:
            raise error_for_response(error, source, api_path, "read") from None

    def list_keys(self, source: Source, api_path: str) -> list[str]:
        """Return the keys below an API path; otherwise like ``read``."""
        try:
            return list(data_of(self.session.read(f"{quote(api_path)}?list=true"))["keys"])
        except HttpError as error:
            raise error_for_response(error, source, api_path, "list") from None

    def write(self, source: Source, api_path: str, body: Json) -> Json:
        """Post once to an API path; otherwise like ``read``. Returns ``data``, which may be empty.

        If no answer comes, Vault may or may not have carried it out.
        """
        try:
            return data_or_empty(self.session.write(quote(api_path), body))
        except HttpError as error:
            raise error_for_response(error, source, api_path, "update") from None

    def own_token(self) -> Json:
        """Return the ``lookup-self`` data of the bridge's token; empty if that is not allowed."""
        try:
            return data_of(self.session.reads_without_retry.tokens.lookup_self())
        except HttpError, NotVault:
            return {}

    def capabilities(self, paths: list[str]) -> dict[str, list[str]]:
        """Return the capabilities of the bridge's token for API paths."""
        try:
            answer = self._http.api(self.session.token()).capabilities.get_capabilities(paths)
        except HttpError as error:
            raise VaultRefused(
                Reason.PERMISSION_DENIED if error.forbidden else Reason.VAULT_REFUSED,
                f"Vault does not report the capabilities of the bridge's token ({error.text})",
            ) from None
        return {path: list(data_of(answer).get(path) or ()) for path in paths}


def _new_login(
    settings: VaultSettings,
    clock: Callable[[], float],
    token: str | None = None,
    *,
    retries: bool = False,
) -> tuple[RateLimit, Login]:
    """Return a login with its own connection, so that a caller can stop waiting for it."""
    limit = RateLimit(settings.max_rps, clock, retries=retries)
    http = Http(settings, limit)
    http.cancellation = http.cancellation.for_background_thread()
    return limit, Login(http, settings.auth, clock, token)
