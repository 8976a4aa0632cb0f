"""Keeps the user's token alive while ``wait`` runs, and explains its end."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from math import inf

from bridge.cli.wait.follow import Verdicts
from bridge.errors import PARSE_ERRORS, LoginRefused, NotVault, VaultUnreachable
from bridge.model.text.times import parse_seconds, rounded_duration_text, timestamp
from bridge.report.vault_status.verdict import WaitResult, WaitVerdict
from bridge.runtime.clock import boot_clock
from bridge.servers.vault import Vault
from bridge.servers.vault.http import HttpError, Json

_RENEW_BELOW = 300.0
"""Seconds; a token that has more left is not renewed."""

_ROUNDING = 2.0
"""Seconds by which the expiry may be misjudged, since Vault reports whole seconds."""

_LONGER_LIFETIME_HINT = (
    "a token that lasts as long as the rotation, or that Vault renews for that long"
)


class UserTokenRenewer:
    """Renews the token of a session. A refused lookup or renewal is no error.

    Only a token that is running out is renewed, and only to the TTL that it was created with. So it
    is never shortened, and a pipeline's short token is still short after ``wait``.
    """

    def __init__(self, vault: Vault) -> None:
        self._vault = vault
        token = vault.session.token()
        self._api = vault.session.http.api(token).tokens
        self._lookup_due = 0.0 if token else inf  # an agent renews its own token
        self._expires = inf  # on the boot clock
        self._expire_time = 0.0  # on Vault's clock
        self._has_polled = False
        self._renew_if_due()

    def warning(self, timeout: float) -> str:
        """Return a warning if the token will expire within the timeout despite renewals."""
        left = self._expires - boot_clock()
        if left >= timeout:
            return ""
        expiry = None
        with suppress(VaultUnreachable):
            expiry = self._vault.token_expiry()
        if expiry is None:
            return ""
        left += expiry.at - self._expire_time
        if left >= timeout:
            return ""
        return (
            f"The token expires in {rounded_duration_text(max(left, 0))} "
            f"({timestamp(expiry.at)}), and Vault"
            " does not renew it further. If the rotation is not over by then, "
            f"use {_LONGER_LIFETIME_HINT}."
        )

    def poll(self, poll: Callable[[], Verdicts]) -> Verdicts:
        """Renew the token if that is due, then poll. The token's end becomes the only verdict."""
        self._renew_if_due()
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
                self._api.renew_self(increment=token["creation_ttl"])
                self._look_up_token()  # behind a proxy, the answer to a renewal is wrapped
        except (HttpError, NotVault):  # a gateway may block these paths
            if self._expires == inf:
                self._lookup_due = inf  # without its TTL, a renewal might shorten it
        except (VaultUnreachable, *PARSE_ERRORS):
            pass  # the next poll tries again

    def _look_up_token(self) -> Json:
        now = boot_clock()
        token: Json = self._api.lookup_self()["data"]
        if token.get("expire_time"):
            self._expires = now + token["ttl"]
            self._expire_time = parse_seconds(token["expire_time"])
        self._lookup_due = now + max((self._expires - now) / 4, 1.0)
        return token
