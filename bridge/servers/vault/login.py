"""Maintains the bridge's token: logs in, renews it in time, and logs in again before it expires.

A secret id that Vault refused is not tried again while its files are unchanged, since Vault locks
a role after five refusals, and then refuses the right credential too.

The cycle's thread and the watcher's threads share one token. If there is none, one thread logs in,
and the others wait for it.
"""

import threading
import time
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from math import inf
from urllib.parse import quote

import requests

from bridge.errors import PARSE_ERRORS, LoginRefused, NotVault, VaultError, VaultUnreachable
from bridge.model.configuration.auth import Auth
from bridge.model.text.times import parse_seconds_or_none
from bridge.servers.vault.answers import REFUSED_TOKEN_HINT, HttpError, Json, data_of
from bridge.servers.vault.credential import Files, LoginCredential, decode_and_strip
from bridge.servers.vault.http import Http
from bridge.servers.vault.login_end import LoginEnd, ReplacementWatch, read_login_end
from bridge.servers.vault.token_expiry import (
    TokenExpiry,
    TokenLeftLong,
    find_token_expiry,
    is_renewal_capped_by_max_ttl,
)

LOCKOUT_SECONDS = 960.0
"""Seconds before a refused credential is tried again while its files are unchanged.

Vault counts refusals until 15 minutes pass without one.
"""

MAX_REFUSALS = 4
"""Refusals within ``LOCKOUT_SECONDS`` after which nothing is tried.

The fifth would lock the role.
"""

LOGIN_RETRY_SECONDS = 10.0
"""Seconds before another try after a failure that Vault does not count towards a lockout."""

REVOKE_WAIT = 1.5
"""Maximum seconds by which revoking the token may delay an exit."""

PRESUMED_ALIVE_SECONDS = 60.0
"""Seconds for which a token without ``lookup-self`` is assumed to be alive before each test."""

RENEW_AT = 2 / 3
REPLACE_AT = 0.9
"""Fractions of a token's TTL after which it is renewed, and replaced if that did not help."""

MIN_EXPIRY_MARGIN = 2.0
"""Minimum seconds before expiry at which a token is replaced, however short its last renewal.

Vault reports whole seconds, so the token may expire a second early; the login takes time too.
"""


_MAX_GRANTED_REQUESTS = 10_000

_NEVER = "0001-01-01T00:00:00Z"


@dataclass(frozen=True, kw_only=True, slots=True)
class _Token:
    """A token and its TTL.

    Attributes:
        sent: When it was requested, on this machine's clock.
        ttl: Seconds from ``sent``; 0 if it does not expire.
        initial_ttl: The initial TTL. If a renewal grants less, the token has reached its maximum.
        role: The AppRole's name, if Vault reports it.
        policies: The names of its policies, if it comes from a login.
        is_ttl_unknown: Whether its lookup failed, so that its TTL is unknown.
        has_limited_uses: Whether each request uses it up a little.
        is_cut_short: Whether its latest renewal has reached a maximum TTL.
        increment: The TTL to ask for at each renewal of a token from a file; None for Vault's
            choice. Vault would repeat the last TTL, even that of an interrupted search for the
            token's maximum.
        is_left_long: Whether it may have its maximum TTL, which the next renewal corrects.
    """

    text: str = field(repr=False)
    sent: float
    ttl: float = 0.0
    renewable: bool = False
    initial_ttl: float = 0.0
    role: str = ""
    policies: frozenset[str] = frozenset()
    is_ttl_unknown: bool = False
    has_limited_uses: bool = False
    is_cut_short: bool = False
    increment: int | None = None
    is_left_long: bool = False

    @property
    def renew_at(self) -> float:
        return self.sent if self.is_left_long else self.sent + self.ttl * RENEW_AT

    @property
    def replace_at(self) -> float:
        margin = min(MIN_EXPIRY_MARGIN, self.initial_ttl / 4)  # so a new token is never due
        return self.sent + min(self.ttl * REPLACE_AT, self.ttl - margin)


def login_path(auth: Auth) -> str:
    """Return the API path of the login endpoint; empty if the method has none."""
    return f"auth/{quote(auth.mount)}/login" if auth.logs_in else ""


class Login:
    """The bridge's own token.

    It is thread-safe. A call may block on another thread's requests.

    Args:
        http: A connection of its own.
        clock: Monotonic seconds.
        given: As for ``LoginCredential``.

    Attributes:
        count: Number of logins; a fresh token may have more rights than the last one.
        has_children: Whether credentials would be revoked together with the token.
        denials: The requests that Vault denies to this login.
        provisional: Accessors of custody tokens that a proxy may have renewed, and we have not.
    """

    def __init__(
        self,
        http: Http,
        auth: Auth,
        clock: Callable[[], float],
        given: str | None = None,
    ) -> None:
        self._http = http
        self._auth = auth
        self._clock = clock
        self._token: _Token | None = None
        self._credential = LoginCredential(http, auth, given)
        self._token_files: Files = ()
        self._refused_files: Files | None = None
        self._refusal_times: tuple[float, ...] = ()
        self._last_denial: tuple[Files, float, LoginRefused] | None = None
        self.has_children = False
        self.provisional: set[str] = set()
        self.denials = DeniedRequests()
        self._relogin_obstacle = ""
        self._lookup_forbidden = False
        self._presumed_alive_until = 0.0
        self._granted: set[str] = set()
        """The requests that Vault has granted to a token that may not look itself up."""
        self._unlimited_files: Files | None = None
        """The files whose secret id Vault has reported to have unlimited uses."""
        self._known_end: tuple[Files, LoginEnd] | None = None
        """The expiry of the secret id or token in these files, which Vault forgets with them."""
        self._file_watch = ReplacementWatch()
        self._next_try = 0.0
        self.count = 0
        self._lock = threading.RLock()

    # --- the token -------------------------------------------------------------------------------

    def token(self) -> str:
        """Return the token; log in if there is none.

        Raises:
            LoginRefused: Vault does not accept the bridge's credential, or its file cannot be read.
            VaultUnreachable: Vault gives no usable answer.
        """
        with self._lock:
            if self._token is None:
                self._token = self._log_in()
            return self._token.text

    @property
    def current_token(self) -> str:
        """The current token, without logging in; empty if there is none."""
        token = self._token
        return token.text if token else ""

    def forget(self, dead_token: str) -> None:
        """Forget a token, unless another thread has replaced it already; the next call logs in."""
        with self._lock:
            if self._token and self._token.text == dead_token:
                if self._token.ttl and self._auth.bearer_file:
                    at = time.time() + self._token.sent + self._token.ttl - self._clock()
                    end = LoginEnd(name="token", file=self._auth.bearer_file, at=at)
                    self._known_end = self._token_files, end
                self._token = None

    def revoke(self) -> None:
        """Forget the token, and revoke it unless the user gave it. If that fails, it expires."""
        token, self._token = self._token, None
        if token and self._auth.logs_in and not self.has_children:
            thread = threading.Thread(target=self._revoke, args=(token.text,), daemon=True)
            thread.start()
            thread.join(REVOKE_WAIT)

    def _revoke(self, token: str) -> None:
        api = self._http.api(token).tokens
        with self._lock, suppress(HttpError, VaultError, KeyError, TypeError):
            # A proxy may put its auto-auth token in place of ours, and others depend on that one.
            if not self._http.proxied or api.lookup_self()["data"]["id"] == token:
                api.revoke_self()

    def is_renewal_due(self) -> bool:
        """Return whether ``renew_if_due`` has something to do.

        False while there is no token: it would only wait for a thread that is logging in.
        """
        may_be_due = not self._auth.logs_in or self.seconds_until_renewal == 0.0
        return self._token is not None and may_be_due

    def renew_if_due(self) -> None:
        """Renew or replace the token if that is due; errors are not reported.

        Errors do not matter while the old token is alive, and once it is dead, reads report them.
        """
        with self._lock:
            token, now = self._token, self._clock()
            if token is None:
                return
            if not self._auth.logs_in:
                with suppress(LoginRefused):  # the file is being written
                    if self._credential.read() != self._token_files:
                        self._token = None  # an agent has written a new token
                        # Its TTL is needed now: it may expire before the next read.
                        with suppress(VaultError):
                            self._token = self._log_in()
                        return
                if token.is_ttl_unknown and now >= self._next_try:
                    self._retry_token_lookup(token, now)
            elif token.ttl and now >= token.replace_at:
                if now >= self._next_try:
                    self._next_try = now + token.ttl * (1 - REPLACE_AT) / 2
                    with suppress(VaultError):  # the old token is still valid
                        self._token = self._log_in()
                return
            if token.renewable and now >= max(token.renew_at, self._next_try):
                self._renew(token, now)

    @property
    def seconds_until_renewal(self) -> float | None:
        """Seconds until the next call of ``renew_if_due`` is due; None if none is needed."""
        token = self._token
        if token and token.is_ttl_unknown:
            return max(0.0, self._next_try - self._clock())
        if token is None or not token.ttl or not (self._auth.logs_in or token.renewable):
            return None
        due = token.renew_at if token.renewable else token.replace_at
        return max(0.0, max(due, self._next_try) - self._clock())

    def record_request_granted(self, token: str, request: str) -> None:
        """Record that Vault has not denied a request."""
        self.denials.forget(request)
        if (
            self._lookup_forbidden
            and token == self.current_token
            and len(self._granted) < _MAX_GRANTED_REQUESTS
        ):
            self._granted.add(request)

    @property
    def was_every_request_denied(self) -> bool:
        """Whether Vault has denied each request of the token so far, even its own lookup."""
        return self._lookup_forbidden and not self._granted

    def is_token_invalid(self, token: str, request: str = "") -> bool:
        """Return, after a 403, whether the token is dead. If not, a policy is missing.

        Args:
            token: The token that got the 403; it counts as dead if another has replaced it.
            request: The request that got it, as for ``record_request_granted``.
        """
        with self._lock:
            if self._token is None or self._token.text != token:
                return True
            if not self._lookup_forbidden:
                return not self.may_lookup_self()
            # Its lookup was denied from the start, so only a right that it has lost is evidence.
            if request in self._granted:
                return True
            if self._clock() < self._presumed_alive_until:
                return False
            self._presumed_alive_until = self._clock() + PRESUMED_ALIVE_SECONDS
            if self.may_lookup_self():
                self._lookup_forbidden = False  # the policy was repaired
                return False
            return not self._why_relogin_is_unsafe()  # only a login can tell, if one can be spared

    def may_lookup_self(self) -> bool:
        """Return whether the token may use ``lookup-self``. Raises ``VaultUnreachable``."""
        with self._lock:
            try:
                self._http.api(self.token()).tokens.lookup_self()
            except HttpError as error:
                return not error.forbidden
            return True

    def record_lookup_forbidden(self) -> None:
        """Record that even a new token is denied ``lookup-self``: a 403 there proves nothing.

        Raises:
            LoginRefused: The token was not obtained by a login, so it may really be dead.
        """
        if self._credential.given is not None:
            raise LoginRefused(
                "Vault does not accept the token",
                hint="run `vault login`, or set `$VAULT_TOKEN`; if it is fresh, "
                f"{REFUSED_TOKEN_HINT}",
            )
        if not self._auth.logs_in:
            if end := self._past_end(self._token_files):
                raise LoginRefused(end.text(end.at), hint=end.remedy, everywhere=False)
            raise LoginRefused(
                "Vault does not know the bridge's token",
                hint=f"put a fresh one into its file; if it is fresh, {REFUSED_TOKEN_HINT}",
                everywhere=False,
            )
        self._lookup_forbidden = True

    def replace_token_if_denials_persist(self, token: str, request: str) -> bool:
        """Log in again if a request has been denied for a while; return whether the token is new.

        The present token stays unless the new one has other policies. A failure is no error, since
        that token still serves all other requests.
        """
        with self._lock:
            current = self._token
            if current is None or current.text != token or not self._auth.logs_in:
                return False
            if not self.denials.record(request, self._clock()):
                return False
            try:
                self._relogin_obstacle = self._why_relogin_is_unsafe()
                return not self._relogin_obstacle and self._replace_token_if_policies_differ(
                    current
                )
            except LoginRefused:
                self._relogin_obstacle = "Vault refuses the credential: put a fresh one in place"
            except VaultUnreachable:
                pass  # a later denial tries again
            return False

    def _why_relogin_is_unsafe(self) -> str:
        if self.has_children:
            return "custody tokens would expire with this one: make their token role `orphan`"
        try:
            if self._credential.read() != self._token_files:
                return ""  # somebody has put a fresh credential in place
        except LoginRefused:
            return ""  # the login reports that file
        if self._auth.secret_id is None or self._unlimited_files == self._token_files:
            return ""
        # The next start needs the uses that are left. One without any is not found.
        secret_id = self._look_up_secret_id()
        if secret_id is None:
            return (
                "the secret id may have limited uses, and its lookup is denied:"
                " restart the bridge, or put a fresh one in place"
            )
        if secret_id.get("secret_id_num_uses") != 0:
            return "the secret id has limited uses or has expired: put a fresh one in place"
        return ""

    def _replace_token_if_policies_differ(self, current: _Token) -> bool:
        files = self._read_usable_credential_files()
        fresh = self._request_token(files, self._clock())
        if files == self._token_files and fresh.policies == current.policies:
            self._revoke(fresh.text)
            return False
        self._token = self._start_using_token(fresh, files)
        return True

    @property
    def new_token_hint(self) -> str:
        """The step that gets a further policy into the token; empty if the bridge takes it."""
        if self._credential.given == "":
            step = "restart the agent or proxy"
        elif self._credential.given:
            step = "log in again"
        elif not self._auth.logs_in:
            step = f"put a new token into {self._auth.files[0]}"
        else:
            step = self._relogin_obstacle
        return f"a further policy needs a new login ({step})" if step else ""

    @property
    def role(self) -> str:
        """Name of the AppRole of the login, if Vault has reported it."""
        return self._token.role if self._token else ""

    def credential_expiry(self) -> float | None:
        """Return when the credential in the login's file expires, in seconds since the epoch.

        None if that is unknown, or a program seems to replace the credential in time.

        Raises:
            VaultError: As ``token``, unless the file states the expiry.
        """
        if self._auth.states_its_expiry:
            return self._file_watch.expiry_to_report(read_login_end(self._auth), time.time())
        if not self._auth.logs_in:
            expiry = self.token_expiry()
            return expiry.at if expiry and not expiry.like_an_agents else None
        self.token()
        expiration = str((self._look_up_secret_id() or {}).get("expiration_time", _NEVER))
        at = None if expiration == _NEVER else parse_seconds_or_none(expiration)
        if at and self._auth.secret_id:
            end = LoginEnd(name="secret id", file=self._auth.secret_id.path, at=at)
            self._known_end = self._token_files, end
        return at

    def _past_end(self, files: Files) -> LoginEnd | None:
        """Return the expiry of the credential in ``files``, if it is known and has passed."""
        end = read_login_end(self._auth, has_failed=True)
        if self._known_end and self._known_end[0] == files:
            end = self._known_end[1]
        return end if end and end.at <= time.time() + MIN_EXPIRY_MARGIN else None

    @property
    def is_token_at_max_ttl(self) -> bool:
        """Whether a renewal of the token in a file was cut short. This never blocks."""
        token = self._token
        return token is not None and token.is_cut_short and not self._auth.logs_in

    def token_expiry(self) -> TokenExpiry | None:
        """Return the end of the token in a file; None without one. Raises as ``token``."""
        if self._auth.logs_in:
            return None
        with self._lock:
            text, token = self.token(), self._token
            if token and not token.ttl and not token.is_ttl_unknown:
                return None  # it does not expire
            try:
                may_renew = self._credential.given is None  # a user's token is left as it is
                return find_token_expiry(self._http.api(text), may_renew=may_renew)
            except TokenLeftLong:
                if token:
                    self._token = replace(token, is_left_long=True)
                raise

    def _look_up_secret_id(self) -> Json | None:
        """Return the secret id's data: empty if Vault has none, None if Vault does not say."""
        if self._auth.secret_id is None or not self.role:
            return None
        api = self._http.api(self.token()).approle
        try:
            with self._lock:
                answer = api.read_secret_id(self.role, self._credential.secret_id, self._auth.mount)
                data = dict(answer["data"]) if answer else {}
                if data.get("secret_id_num_uses") == 0:
                    self._unlimited_files = self._token_files
                return data
        except HttpError as error:
            return {} if error.not_found else None
        except NotVault, KeyError, TypeError, ValueError:
            return None

    def log_in_for_extra_token(self) -> Json:
        """Log in for an additional token, such as a custody token; return the answer's ``auth``.

        Raises:
            LoginRefused: Vault does not accept the credential, or the method has no login.
            VaultUnreachable: Vault gives no usable answer.
        """
        if not self._auth.logs_in:
            raise LoginRefused(
                "a token file cannot provide a second token: `vault.custody` is needed"
            )
        with self._lock:
            return self._log_in_and_get_auth_block(self._read_usable_credential_files())

    # --- renewal and login -----------------------------------------------------------------------

    def _renew(self, token: _Token, now: float) -> None:
        """Renew the token. No failure is final: a policy may be repaired, a standby catch up."""
        replaceable = self._auth.logs_in
        try:
            answer = self._http.api(token.text).tokens.renew_self(increment=token.increment)
            if answer.get("wrap_info"):
                granted = float(self._http.api(token.text).tokens.lookup_self()["data"]["ttl"]) + 1
            else:
                granted = float(answer["auth"]["lease_duration"])
        except (HttpError, VaultUnreachable, *PARSE_ERRORS):
            remaining = token.sent + token.ttl - now
            self._next_try = now + (
                max(remaining / 3, 0.5) if remaining > 0 else LOGIN_RETRY_SECONDS
            )
            if replaceable:
                self._next_try = min(self._next_try, token.replace_at)
        else:
            at_max_ttl = granted < (
                token.initial_ttl * REPLACE_AT if replaceable else MIN_EXPIRY_MARGIN
            )
            self._token = replace(
                token,
                sent=now,
                ttl=granted,
                renewable=not at_max_ttl,
                is_cut_short=is_renewal_capped_by_max_ttl(answer),
                is_left_long=False,
            )

    def _retry_token_lookup(self, token: _Token, now: float) -> None:
        self._next_try = now + min(max(1.0, now - token.sent), LOCKOUT_SECONDS)
        with suppress(VaultUnreachable):
            looked_up = self._look_up_token(token.text, now)
            if not looked_up.is_ttl_unknown:
                self._token, self._next_try = looked_up, 0.0

    def _log_in(self) -> _Token:
        files = self._read_usable_credential_files()
        sent = self._clock()
        if self._auth.logs_in:
            token = self._request_token(files, sent)
        else:
            token = self._look_up_token(decode_and_strip(files[0]), sent)
        return self._start_using_token(token, files)

    def _start_using_token(self, token: _Token, files: Files) -> _Token:
        self._token_files, self._refused_files, self._refusal_times = files, None, ()
        self._next_try = token.sent + 1.0 if token.is_ttl_unknown else 0.0
        self._relogin_obstacle = ""
        self._presumed_alive_until = token.sent + PRESUMED_ALIVE_SECONDS
        self._granted = set()
        if self._auth.secret_id and not token.has_limited_uses:
            # Try the lookup now. Finding out after a 403 would take a use of the secret id.
            try:
                self._http.api(token.text).tokens.lookup_self()
                self._lookup_forbidden = False
            except HttpError as error:
                self._lookup_forbidden = error.forbidden
            except VaultUnreachable:
                pass  # assume the same as for the previous token
        self.count += 1
        return token

    def _look_up_token(self, text: str, sent: float) -> _Token:
        """Look up the TTL of a token that was handed to the bridge, if its policy allows that.

        Raises:
            VaultUnreachable: Vault gives no usable answer; without its TTL the token would not be
                renewed.
        """
        try:
            data = self._http.api(text).tokens.lookup_self()["data"]
            ttl = float(data["ttl"])
            return _Token(
                text=text,
                sent=sent,
                ttl=ttl,
                renewable=bool(data.get("renewable")) and ttl > 0,
                initial_ttl=ttl,
                increment=max(int(data.get("creation_ttl") or 0), int(ttl)) or None,
            )
        except HttpError, NotVault, KeyError, TypeError, ValueError:
            return _Token(text=text, sent=sent, is_ttl_unknown=True)

    def _request_token(self, files: Files, sent: float) -> _Token:
        answer = self._log_in_and_get_auth_block(files)
        try:
            ttl = float(answer.get("lease_duration") or 0)
            return _Token(
                text=str(answer["client_token"]),
                sent=sent,
                ttl=ttl,
                renewable=bool(answer.get("renewable")) and ttl > 0,
                initial_ttl=ttl,
                role=str((answer.get("metadata") or {}).get("role_name", "")),
                policies=frozenset(answer.get("policies") or ()),
                has_limited_uses=bool(answer.get("num_uses")),
            )
        except KeyError, TypeError, ValueError, AttributeError:
            raise VaultUnreachable("Vault's answer to the login is not understood") from None

    def _log_in_and_get_auth_block(self, files: Files) -> Json:
        """Send the login request and return the answer's ``auth``. Raises ``VaultError``."""
        try:
            body = self._credential.login_body(files)
        except LoginRefused as error:
            raise self._record_denial(files, error) from None
        try:
            answer = data_of(self._http.post(login_path(self._auth), "", body), "auth")
        except HttpError as error:
            refusal = self._error_for_failed_login(files, error)
            raise self._error_if_expired(files, refusal.message) or refusal from None
        except VaultUnreachable as error:
            # Vault answers an expired certificate with a 500. A sealed Vault stays an outage.
            if not error.status or error.everywhere:
                raise
            failure = f"the login at auth/{self._auth.mount} was answered with {error.status}"
            raise self._error_if_expired(files, failure) or error from None
        if answer.get("mfa_requirement"):
            message = f"the login at auth/{self._auth.mount} requires MFA"
            raise self._record_denial(files, LoginRefused(message, hint="exempt the bridge's role"))
        return answer

    def _error_for_failed_login(self, files: Files, error: HttpError) -> VaultError:
        auth_path = f"auth/{self._auth.mount}"
        if error.status not in (requests.codes.bad_request, requests.codes.forbidden):
            hint = "is anything mounted there?" if error.not_found else ""
            return VaultUnreachable(f"the login at {auth_path} failed ({error.text})", hint=hint)
        hint = f"check {' and '.join(self._auth.files)}"
        if error.forbidden:  # also the answer for a method that is not enabled
            hint += ", `vault.auth.mount` and `vault.namespace`"
        if method_hint := self._auth.refusal_hint(forbidden=error.forbidden):
            hint += f"; {method_hint}"
        message = f"Vault refused the {self._auth.display_name} login at {auth_path} ({error.text})"
        refused = LoginRefused(message, hint=hint)
        if not self._auth.counts_towards_lockout(error.text):
            return self._record_denial(files, refused)
        self._refused_files, self._refusal_times = files, (*self._refusal_times, self._clock())
        return refused

    def _error_if_expired(self, files: Files, failure: str) -> LoginRefused | None:
        """Return the error for a failed login whose credential has expired; otherwise None."""
        end = self._past_end(files)
        if end is None:
            return None
        error = LoginRefused(f"{end.text(end.at)}, and {failure}", hint=end.remedy)
        return self._record_denial(files, error)

    def _record_denial(self, files: Files, error: LoginRefused) -> LoginRefused:
        self._last_denial = files, self._clock() + LOGIN_RETRY_SECONDS, error
        return error

    def _read_usable_credential_files(self) -> Files:
        """Read the files. Raises ``LoginRefused`` if a login with them must wait."""
        files = self._credential.read()
        now = self._clock()
        if self._last_denial:
            denied_files, until, error = self._last_denial
            if denied_files == files and now < until:
                raise LoginRefused(error.message, hint=error.hint)
        if self._refusal_times and self._refusal_times[-1] <= now - LOCKOUT_SECONDS:
            self._refusal_times = ()  # Vault resets its count after this long without a refusal
        if self._refusal_times and self._refused_files == files:
            if end := self._past_end(files):
                raise LoginRefused(end.text(end.at), hint=end.remedy)
            raise LoginRefused(
                "Vault has refused the bridge's credential, and its files have not changed since",
                hint="put a fresh one in place; the same one is not tried again for a while,"
                " because Vault locks roles out",
            )
        if len(self._refusal_times) >= MAX_REFUSALS:
            raise LoginRefused(
                f"Vault has refused {MAX_REFUSALS} credentials in a row",
                hint="nothing is tried for a while, because Vault locks roles out; a restart of"
                " the bridge tries at once",
            )
        return files


# --- when a request that Vault keeps denying is worth a new login ---------------------------------


MIN_DENIAL_SECONDS = 5.0
"""Seconds for which a request must have been denied; a standby may lag behind a policy."""

MIN_SECONDS_BETWEEN_LOGINS = 15.0
MAX_SECONDS_BETWEEN_LOGINS = 60.0
"""Seconds between two such logins. The gap grows with the age of the denial."""

_MAX_REQUESTS = 10_000


class DeniedRequests:
    """The requests that Vault answers with 403. Times are of any one clock.

    A token keeps the list of policies that it was created with. So a right that a further policy on
    the role grants reaches only a new token.
    """

    def __init__(self) -> None:
        self._since: dict[str, float] = {}
        self._last_login = -inf

    def record(self, request: str, now: float) -> bool:
        """Record a 403; return whether a new login is due, which then counts as made."""
        if len(self._since) > _MAX_REQUESTS:
            self._since.clear()
        age = now - self._since.setdefault(request, now)
        gap = min(max(age / 2, MIN_SECONDS_BETWEEN_LOGINS), MAX_SECONDS_BETWEEN_LOGINS)
        if age < MIN_DENIAL_SECONDS or now < self._last_login + gap:
            return False
        self._last_login = now
        return True

    def forget(self, request: str) -> None:
        """Record that a request is not denied."""
        self._since.pop(request, None)
