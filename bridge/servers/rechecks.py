"""Repeats ``precheck`` for valid generations, since Vault does not notice a lost database user.

Vault returns a credential only once, so only the process that issued it can log in with it. Each
database has its own thread, so that one that hangs delays neither a cycle nor another database.

The label ``dead`` records that the database refuses a credential. It counts towards repeated
losses. Its lease is renewed while services have it, because their open connections may still work.
A dead static password is never mirrored again.

MySQL's error for a lost user is ambiguous, so it counts only for a credential that MySQL has
accepted from this process before.

A new leader has no password for ``precheck``. It does not issue a credential just to get one,
because that would restart services (I5).
"""

import threading
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from bridge.errors import VaultRefused
from bridge.model.configuration.desired import DesiredSecret
from bridge.model.configuration.probe import Precheck
from bridge.model.cycle.unchecked import WhyCredentialIsUnchecked
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.versions.source import Identity
from bridge.runtime.clock import boot_clock
from bridge.servers.database_login import log_in

CONFIRM_AFTER = 2.0
"""Seconds between a refusal and the login that must confirm it; a database may be reloading."""

KEEP_UNLISTED_SECONDS = 600.0
"""Seconds for which a login is kept although the swarm does not list its generation."""


@dataclass(slots=True)
class _Login:
    """The user and password of one generation.

    Attributes:
        listed_at: When it was issued or last seen in the swarm, on the boot clock.
        accepted_by: The URL of the database that accepted it last; None if none has.
        inconclusive: Whether the latest try proved nothing, as when the database is unreachable.
        refusal: The database's confirmed refusal; None if there is none.
    """

    fields: Mapping[str, Any] = field(repr=False)
    listed_at: float
    accepted_by: str | None
    inconclusive: bool
    refusal: str | None = None


class PeriodicLoginChecks:
    """Keeps the logins of valid generations in memory only (I6), and tries them at intervals.

    Args:
        clock: Monotonic seconds.

    Attributes:
        keeps_running: Whether this process stays to repeat the logins, unlike ``sync``.
        wake: Called in any thread after each change of a result.
    """

    def __init__(self, clock: Callable[[], float] = boot_clock) -> None:
        self._clock = clock
        self.keeps_running = False
        self.wake: Callable[[], object] = lambda: None
        self._logins: dict[tuple[str, Identity], _Login] = {}
        self._due: dict[Precheck, float] = {}
        self._threads: dict[Precheck, threading.Thread] = {}

    def remember_login(
        self,
        secret: str,
        identity: Identity,
        fields: Mapping[str, Any],
        accepted_by: Precheck | None,
    ) -> None:
        """Keep the login of a generation that is about to be stored."""
        login = {key: fields.get(key, "") for key in ("username", "password")}
        url = str(accepted_by) if accepted_by else None
        self._logins[secret, identity] = _Login(login, self._clock(), url, url is None)

    def refusals(
        self, secrets: Iterable[DesiredSecret], versions: Iterable[SecretVersion]
    ) -> dict[str, str]:
        """Return the confirmed refusals so far, by version id, and start the due logins."""
        if not self._logins:
            return {}
        now = self._clock()
        prechecks = {(secret.name, secret.source): secret.login_precheck for secret in secrets}
        refusals: dict[str, str] = {}
        by_database: dict[Precheck, list[_Login]] = {}
        for version in versions:
            key = (version.secret, version.identity)
            login = self._logins.get(key)
            if login is None:
                continue
            login.listed_at = now
            if version.leased is None or version.leased.is_retiring_or_invalid:
                del self._logins[key]
            elif login.refusal:
                refusals[version.id] = login.refusal
            elif precheck := prechecks.get((version.secret, version.identity.source)):
                by_database.setdefault(precheck, []).append(login)
        self._logins = {
            key: login
            for key, login in self._logins.items()
            if now < login.listed_at + KEEP_UNLISTED_SECONDS
        }
        for precheck, logins in by_database.items():
            self._start_login_checks_if_due(precheck, logins, now)
        return refusals

    def unchecked(self, versions: Iterable[SecretVersion]) -> dict[str, WhyCredentialIsUnchecked]:
        """Return why the logins of these generations are not watched, by secret name."""
        causes: dict[str, WhyCredentialIsUnchecked] = {}
        for version in versions:
            login = self._logins.get((version.secret, version.identity))
            if not self.keeps_running:
                causes[version.secret] = WhyCredentialIsUnchecked.NO_BRIDGE
            elif login is None:
                causes[version.secret] = WhyCredentialIsUnchecked.NO_PASSWORD
            elif login.inconclusive:
                causes.setdefault(version.secret, WhyCredentialIsUnchecked.INCONCLUSIVE)
        return causes

    def _start_login_checks_if_due(
        self, precheck: Precheck, logins: Sequence[_Login], now: float
    ) -> None:
        due = self._due.setdefault(precheck, now + precheck.every)
        running = self._threads.get(precheck)
        if now < due or (running and running.is_alive()):
            return
        self._due[precheck] = now + precheck.every
        self._threads[precheck] = thread = threading.Thread(
            target=self._try_all_logins, args=(precheck, logins), name="precheck", daemon=True
        )
        thread.start()

    def _try_all_logins(self, precheck: Precheck, logins: Sequence[_Login]) -> None:
        before = [login.inconclusive for login in logins]
        refused = [login for login in logins if _try_login_and_return_refusal(precheck, login)]
        if refused:
            time.sleep(CONFIRM_AFTER)
        # The results are published together, so that a service gets all replacements in one update.
        confirmations = [_try_login_and_return_refusal(precheck, login) for login in refused]
        for login, refusal in zip(refused, confirmations, strict=True):
            login.refusal = refusal
        if refused or before != [login.inconclusive for login in logins]:
            self.wake()


def _try_login_and_return_refusal(precheck: Precheck, login: _Login) -> str | None:
    """Log in; return the database's refusal, or None if it accepts or the result proves nothing."""
    url = str(precheck)
    try:
        refusal = log_in(precheck, login.fields, worked_before=login.accepted_by == url)
    except VaultRefused:
        login.inconclusive = True
        return None
    if not refusal:
        login.accepted_by = url
    # If `precheck` was changed, it may name a server that never had the user.
    login.inconclusive = login.accepted_by not in (None, url)
    return None if login.inconclusive else refusal or None
