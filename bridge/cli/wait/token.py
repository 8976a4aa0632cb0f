"""Keeps the user's token alive while ``wait`` runs, and explains its end."""

from collections.abc import Callable
from contextlib import suppress
from math import ceil, inf

from bridge.cli.wait.follow import Verdicts
from bridge.errors import PARSE_ERRORS, LoginRefused, NotVault, VaultUnreachable
from bridge.model.text.times import parse_seconds, rounded_duration_text, timestamp
from bridge.report.vault_status.verdict import WaitResult, WaitVerdict
from bridge.runtime.clock import boot_clock
from bridge.servers.vault import Vault
from bridge.servers.vault.answers import HttpError, Json
from bridge.servers.vault.token_expiry import is_renewal_capped_by_max_ttl, stated_expiry_limit

_RENEW_BELOW = 300.0
"""Seconds; a token that has more left is not renewed."""

_ROUNDING = 2.0
"""Seconds by which the expiry may be misjudged, since Vault reports whole seconds."""

_LONGER_LIFETIME_HINT = (
    "a token that lasts as long as the rotation, or that Vault renews for that long"
)


class UserTokenRenewer:
    """Renews the token of a session. A refused lookup or renewal is no error.

    Only a token that is running out is renewed, and never beyond the TTL that it was created with.
    So it is never shortened, and a pipeline's short token stays short whenever ``wait`` is killed.
    The price is that a role's maximum TTL shows only once a renewal reaches it.

    Args:
        warn: Receives the warning if a renewal during ``poll`` turns out to be the last.
    """

    def __init__(self, vault: Vault, warn: Callable[[str], None] = lambda _: None) -> None:
        self._warn = warn
        token = vault.session.token()
        self._api = vault.session.http.api(token).tokens
        self._lookup_due = 0.0 if token else inf  # an agent renews its own token
        self._expires = inf  # on the boot clock
        self._expire_time = 0.0  # on Vault's clock
        self._limit = inf  # the expiry that no renewal gets past, on Vault's clock
        self._is_limit_reached = False
        self._has_warned = False
        self._has_polled = False
        self._renew_if_due()

    def warning(self, timeout: float) -> str:
        """Return a warning if the token is known to expire within the timeout despite renewals."""
        if self._expires - boot_clock() >= timeout:
            return ""
        if not self._is_limit_reached:
            with suppress(HttpError, VaultUnreachable, *PARSE_ERRORS):
                self._try_renewal(timeout)
        return self._warning_text() if self._seconds_until_limit() < timeout else ""

    def _try_renewal(self, timeout: float) -> None:
        """Learn at the start whether Vault refuses or caps the token's renewal."""
        token = self._look_up_token()
        if not token["renewable"]:
            return
        increment = min(token["creation_ttl"], ceil(timeout + _ROUNDING))
        if increment >= token["ttl"]:
            self._renew(increment)
            return
        # Somebody has renewed it for longer. Vault checks the policy before it rejects a negative
        # increment, so this asks for the right and renews nothing.
        try:
            self._api.renew_self(increment=-1)
        except HttpError as error:
            if error.forbidden:
                self._record_limit_reached()

    def _seconds_until_limit(self) -> float:
        return self._expires - boot_clock() + self._limit - self._expire_time

    def _warning_text(self) -> str:
        self._has_warned = True
        left = max(self._seconds_until_limit(), 0)
        return (
            f"The token expires in {rounded_duration_text(left)} ({timestamp(self._limit)}), and"
            " Vault does not renew it further. If the rotation is not over by then, "
            f"use {_LONGER_LIFETIME_HINT}."
        )

    def poll(self, poll: Callable[[], Verdicts]) -> Verdicts:
        """Renew the token if that is due, then poll. The token's end becomes the only verdict."""
        self._renew_if_due()
        if self._is_limit_reached and not self._has_warned:
            self._warn(self._warning_text())
        try:
            verdicts = poll()
        except LoginRefused:
            if boot_clock() >= self._expires - _ROUNDING:
                message = f"the token of this command expired at {timestamp(self._expire_time)}"
            elif self._has_polled:
                message = "Vault no longer accepts the token: it has expired, or was revoked"
            else:
                raise
            to_do = f"wait again, with {_LONGER_LIFETIME_HINT}. The rotation goes on without `wait`"
            return {("", ""): WaitVerdict(WaitResult.AWAY, message, to_do, inf)}
        self._has_polled = True
        return verdicts

    def _renew_if_due(self) -> None:
        if boot_clock() < self._lookup_due:
            return
        try:
            # Each time anew: somebody else may have renewed the token for longer.
            token = self._look_up_token()
            is_running_out = token["ttl"] < min(token["creation_ttl"] * 2 / 3, _RENEW_BELOW)
            if token["renewable"] and is_running_out:
                self._renew(token["creation_ttl"])
        except HttpError, NotVault:  # a gateway may block these paths
            if self._expires == inf:
                self._lookup_due = inf  # without its TTL, a renewal might shorten it
        except (VaultUnreachable, *PARSE_ERRORS):
            pass  # the next poll tries again

    def _renew(self, increment: int) -> None:
        try:
            answer = self._api.renew_self(increment=increment)
        except HttpError, NotVault:
            self._record_limit_reached()
            return
        self._look_up_token()  # behind a proxy, the answer to a renewal is wrapped
        if is_renewal_capped_by_max_ttl(answer):
            self._record_limit_reached()

    def _record_limit_reached(self) -> None:
        self._limit, self._is_limit_reached = self._expire_time, True

    def _look_up_token(self) -> Json:
        now = boot_clock()
        token: Json = self._api.lookup_self()["data"]
        if token.get("expire_time"):
            self._expires = now + token["ttl"]
            self._expire_time = parse_seconds(token["expire_time"])
            self._limit = min(self._limit, stated_expiry_limit(token))
        self._lookup_due = now + max((self._expires - now) / 4, 1.0)
        return token
