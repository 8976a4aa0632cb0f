"""Keeps a token for the bridge: logs in, renews it in time, and logs in again before it ends.

A credential that Vault refused is not tried again while its files are unchanged, since Vault locks
a role after five refusals, and then refuses the right credential too.

The threads of the cycle and of the watch share one token. If there is none, one thread logs in, and
the others wait for it.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from dataclasses import dataclass, field, replace
from urllib.parse import quote

import requests

from bridge.errors import LoginRefused, VaultError, VaultUnreachable
from bridge.model.settings import AppRole, Auth, TokenFile
from bridge.model.timestamps import instant
from bridge.servers.vault.credential import Credential, Files, Method, text_of
from bridge.servers.vault.http import Answer, Http, Json

LOCKOUT = 960.0
"""Seconds before a refused credential is tried again while its files are unchanged.

Vault counts refusals until 15 minutes pass without one.
"""

MOST_REFUSALS = 4
"""Refusals within ``LOCKOUT`` after which nothing is tried, since the fifth would lock the role."""

YOUNG = 60.0
"""Seconds after a login for which a token that may not look itself up counts as alive."""

RENEW_AT = 2 / 3
REPLACE_AT = 0.9
"""Parts of a token's duration after which it is renewed, and replaced if that did not help."""

LEAST_MARGIN = 2.0
"""Seconds before its end by which a token is replaced, however little its last renewal granted.

Vault reports whole seconds, so the end may come one earlier; and the login takes time too.
"""

_NEVER = "0001-01-01T00:00:00Z"


@dataclass(frozen=True, kw_only=True, slots=True)
class _Token:
    """A token and its duration.

    Attributes:
        sent: When it was requested, on this machine's clock.
        ttl: Seconds from then on; 0 if it does not end.
        whole: Its first duration. If a renewal grants less, the token has reached its maximum.
        role: The AppRole's name, if Vault reports it.
    """

    text: str = field(repr=False)
    sent: float
    ttl: float = 0.0
    renewable: bool = False
    whole: float = 0.0
    role: str = ""

    @property
    def renew_at(self) -> float:
        return self.sent + self.ttl * RENEW_AT

    @property
    def replace_at(self) -> float:
        margin = min(LEAST_MARGIN, self.whole / 4)  # a fresh one is never due
        return self.sent + min(self.ttl * REPLACE_AT, self.ttl - margin)


def login_place(auth: Auth) -> str:
    """Return the API path for logins; empty if the method has none."""
    return "" if isinstance(auth, TokenFile) else f"auth/{quote(auth.mount)}/login"


class Login:
    """The bridge's own token.

    Any thread may use it. A call may have to wait for requests of another thread.

    Args:
        http: A connection of its own.
        clock: Monotonic seconds.
        given: A user's token, in place of the content of a token file.

    Attributes:
        count: Number of logins; a fresh token may have more rights than the last one.
    """

    def __init__(self, http: Http, auth: Auth, clock: Callable[[], float], given: str = "") -> None:
        self._http = http
        self._auth = auth
        self._clock = clock
        self._token: _Token | None = None
        self._credential = Credential(http, auth, given)
        self._used: Files = ()
        self._refused: Files | None = None
        self._refusals: tuple[float, ...] = ()
        self._blind = False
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
                self._token = self._logged_in()
            return self._token.text

    @property
    def known(self) -> str:
        """The token, or an empty text if there is none yet."""
        token = self._token
        return token.text if token else ""

    def forget(self, dead: str = "") -> None:
        """Forget the token; the next call logs in.

        Without an argument it never waits, so a login that hangs does not delay the end of the
        process.

        Args:
            dead: The token to forget, since another may have replaced it already.
        """
        if not dead:
            self._token = None
            return
        with self._lock:
            if self._token and self._token.text == dead:
                self._token = None

    def is_due(self) -> bool:
        """Return whether ``keep`` has something to do.

        Not while there is no token: ``keep`` would only wait for a thread that is logging in.
        """
        if self._token is None:
            return False
        return isinstance(self._auth, TokenFile) or self.pause == 0.0

    def keep(self) -> None:
        """Renew or replace the token if that is due; errors are not reported.

        While the old one is alive they do not matter, and once it is dead, reads report it.
        """
        with self._lock:
            self._keep()

    def _keep(self) -> None:
        token, now = self._token, self._clock()
        if token is None:
            return
        if isinstance(self._auth, TokenFile):
            if self._credential.read() not in ((), self._used):
                self._token = None  # an agent has put a fresh one there
                return
        elif token.ttl and now >= token.replace_at:
            if now >= self._next_try:
                self._next_try = now + token.ttl * (1 - REPLACE_AT) / 2
                self._replace()
            return
        if token.renewable and now >= max(token.renew_at, self._next_try):
            self._renew(token, now)

    @property
    def pause(self) -> float | None:
        """Seconds after which to call ``keep`` again; None if that is not needed."""
        token = self._token
        if token is None or not token.ttl:
            return None
        if isinstance(self._auth, TokenFile) and not token.renewable:
            return None
        due = token.renew_at if token.renewable else token.replace_at
        return max(0.0, max(due, self._next_try) - self._clock())

    def is_dead(self, refused: str) -> bool:
        """Return, after a 403, whether the token is dead. If not, a policy is missing.

        Args:
            refused: The token that got the 403; it counts as dead if another has replaced it.
        """
        with self._lock:
            if self._token is None or self._token.text != refused:
                return True
            young = self._clock() - self._token.sent < YOUNG
            return not (self._blind and young) and not self.may_look_at_itself()

    def may_look_at_itself(self) -> bool:
        """Return whether the token may look itself up. Raises ``VaultUnreachable``."""
        with self._lock:
            try:
                self._http.get("auth/token/lookup-self", self.token())
            except Answer as answer:
                return not answer.forbidden
            return True

    def take_as_alive(self) -> None:
        """Note that a fresh token may not look itself up either.

        Raises:
            LoginRefused: The token comes from a file, so it is not known whether it is fresh.
        """
        if self._credential.given:
            raise LoginRefused(
                "Vault does not accept the token", hint="run `vault login`, or set `$VAULT_TOKEN`"
            )
        if isinstance(self._auth, TokenFile):
            raise LoginRefused(
                "Vault does not know the bridge's token",
                hint="put a fresh one into its file; where it is fresh, its policy lacks `read` on"
                " auth/token/lookup-self",
                everywhere=False,
            )
        self._blind = True

    @property
    def role(self) -> str:
        """Name of the AppRole of the login, if Vault has reported it."""
        return self._token.role if self._token else ""

    def credential_end(self) -> float | None:
        """Return when the secret id ends, seconds since the epoch; None if Vault does not say.

        Raises:
            VaultError: As ``token``.
        """
        token = self.token()
        if not isinstance(self._auth, AppRole) or not self.role:
            return None
        place = f"auth/{quote(self._auth.mount)}/role/{quote(self.role)}/secret-id/lookup"
        try:
            with self._lock:
                body = {"secret_id": self._credential.secret_id}
                answer = self._http.post(place, token, body)
            end = str(answer["data"]["expiration_time"])
            return None if end == _NEVER else instant(end) / 1e9
        except (Answer, KeyError, TypeError, ValueError):
            return None

    def another(self) -> Json:
        """Log in once more, for a token with another purpose; return Vault's data about it.

        Raises:
            LoginRefused: Vault does not accept the credential, or it is a token that others
                created.
            VaultUnreachable: Vault gives no usable answer.
        """
        files = self._credential.read()
        if isinstance(self._auth, TokenFile):
            raise LoginRefused("a token's file gives no second token: `vault.custody` is needed")
        if not files:
            raise self._credential.unreadable()
        with self._lock:
            self._respect_lockout(files)
            return self._answer_to(self._auth, files)

    # --- its life --------------------------------------------------------------------------------

    def _replace(self) -> None:
        try:
            self._token = self._logged_in()
        except VaultError:
            return  # the old one is good for a while yet

    def _renew(self, token: _Token, now: float) -> None:
        try:
            answer = self._http.post("auth/token/renew-self", token.text, {})
            granted = float(answer["auth"]["lease_duration"])
        except Answer:
            self._token = replace(token, renewable=False)
        except (VaultUnreachable, KeyError, TypeError, ValueError):
            self._next_try = now + token.ttl * (REPLACE_AT - RENEW_AT) / 2
        else:
            ends = granted < token.whole * REPLACE_AT
            self._token = replace(token, sent=now, ttl=granted, renewable=not ends)

    def _logged_in(self) -> _Token:
        files = self._credential.read()
        if not files:
            raise self._credential.unreadable()
        self._respect_lockout(files)
        sent = self._clock()
        if isinstance(self._auth, TokenFile):
            token = self._looked_up(text_of(files[0]), sent)
        else:
            token = self._asked_for(self._auth, files, sent)
        self._used, self._refused, self._refusals = files, None, ()
        self._next_try = 0.0
        self.count += 1
        return token

    def _looked_up(self, text: str, sent: float) -> _Token:
        """Find out the duration of a token from somebody else, if it may look itself up.

        Raises:
            VaultUnreachable: Vault gives no usable answer; without the duration it would not be
                renewed.
        """
        try:
            data = self._http.get("auth/token/lookup-self", text)["data"]
            ttl = float(data["ttl"])
            return _Token(
                text=text,
                sent=sent,
                ttl=ttl,
                renewable=bool(data.get("renewable")) and ttl > 0,
                whole=ttl,
            )
        except (Answer, KeyError, TypeError, ValueError):
            return _Token(text=text, sent=sent)  # it does not tell

    def _asked_for(self, auth: Method, files: Files, sent: float) -> _Token:
        answer = self._answer_to(auth, files)
        try:
            ttl = float(answer.get("lease_duration") or 0)
            role = str((answer.get("metadata") or {}).get("role_name", ""))
            renewable = bool(answer.get("renewable")) and ttl > 0
            return _Token(
                text=str(answer["client_token"]),
                sent=sent,
                ttl=ttl,
                renewable=renewable,
                whole=ttl,
                role=role,
            )
        except (KeyError, TypeError, ValueError, AttributeError):
            raise VaultUnreachable("Vault's answer to the login is not understood") from None

    def _answer_to(self, auth: Method, files: Files) -> Json:
        """Log in; return Vault's data about the new token. Raises ``VaultError``."""
        try:
            body = self._credential.login_body(files)
        except LoginRefused:
            self._note_refusal(files)
            raise
        try:
            answer = self._http.post(login_place(auth), "", body)["auth"]
        except Answer as error:
            raise self._refusal(auth, files, error) from None
        except (KeyError, TypeError):
            answer = None
        if not isinstance(answer, dict):
            raise VaultUnreachable("Vault's answer to the login is not understood")
        return answer

    def _refusal(self, auth: Method, files: Files, error: Answer) -> VaultError:
        place = f"auth/{auth.mount}"
        if error.status not in (requests.codes.bad_request, requests.codes.forbidden):
            words = "is anything mounted there?" if error.body is not None else "not Vault's words"
            return VaultUnreachable(f"the login at {place} failed ({error.text}): {words}")
        self._note_refusal(files)
        hint = f"check {' and '.join(self._credential.names)}"
        if error.forbidden:
            hint += "; a role that was refused five times is locked out for 15 minutes"
        return LoginRefused(
            f"Vault refused the {self._credential.method} login at {place} ({error.text})",
            hint=hint,
        )

    def _note_refusal(self, files: Files) -> None:
        self._refused = files
        self._refusals = (*self._refusals, self._clock())

    def _respect_lockout(self, files: Files) -> None:
        now = self._clock()
        if self._refusals and self._refusals[-1] <= now - LOCKOUT:
            self._refusals = ()  # Vault counts until that long has passed without any
        if self._refusals and self._refused == files:
            raise LoginRefused(
                "Vault has refused the bridge's credential, and its files have not changed since",
                hint="put a fresh one in place; the same one is not tried again for a while,"
                " because Vault locks roles out",
            )
        if len(self._refusals) >= MOST_REFUSALS:
            raise LoginRefused(
                f"Vault has refused {MOST_REFUSALS} credentials in a row",
                hint="nothing is tried for a while, because Vault locks roles out; a restart of"
                " the bridge tries at once",
            )
