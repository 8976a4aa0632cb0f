"""Finds out when a token that was handed to the bridge expires, despite all renewals."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import dataclass
from math import inf

from bridge.errors import PARSE_ERRORS, NotVault
from bridge.model.text.times import parse_nanoseconds
from bridge.servers.vault.http import HttpError, HvacAdapter, Json

_PROBE_INCREMENT = 10 * 365 * 86400
"""Seconds by which a token is renewed to find its maximum TTL."""

_TTL_CAPPED_WARNING = "TTL value is capped"
"""Vault's warning for a renewal that reaches the maximum TTL."""

_MAX_AGENT_TOKEN_TTL = 7 * 86400.0
"""Seconds; a shorter-lived token of a machine's login would be about to expire all its life."""


@dataclass(frozen=True, slots=True)
class TokenExpiry:
    """The latest expiry of a token.

    Attributes:
        at: Seconds since the epoch, on Vault's clock.
        like_an_agents: Whether it is a short-lived token of a machine's login. Vault Agent writes
            such tokens, and replaces each in time.
    """

    at: float
    like_an_agents: bool


def find_token_expiry(api: HvacAdapter) -> TokenExpiry | None:
    """Return the end of the token of ``api``; None if it has none, or Vault does not say.

    The ``token_explicit_max_ttl`` of a periodic token role shows only in the token's last period.

    Raises:
        VaultUnreachable: Vault gives no usable answer.
    """
    try:
        token = api.tokens.lookup_self()["data"]
        at = _find_maximum_expiry(api, token)
        is_short_lived = at - token["creation_time"] < _MAX_AGENT_TOKEN_TTL
        # A person's login has the name or `callback` at the end of its path.
        is_machines = str(token.get("path")).endswith("/login")
    except (HttpError, NotVault, *PARSE_ERRORS):
        return None
    return None if at == inf else TokenExpiry(at, is_short_lived and is_machines)


def is_renewal_capped_by_max_ttl(renewal: Json) -> bool:
    """Return whether Vault's answer to a renewal says that the token has reached a maximum TTL."""
    return any(_TTL_CAPPED_WARNING in warning for warning in renewal.get("warnings") or ())


def _find_maximum_expiry(api: HvacAdapter, token: Json) -> float:
    if not token.get("expire_time"):
        return inf
    if not token.get("renewable"):
        return _parse_expire_time(token)
    # No lookup shows the maximum TTL of a mount or a role. A renewal beyond it is cut to it.
    try:
        answer = api.tokens.renew_self(increment=_PROBE_INCREMENT)
    except HttpError:
        return _parse_expire_time(token)  # nobody can renew it
    try:
        if is_renewal_capped_by_max_ttl(answer):
            return _parse_expire_time(api.tokens.lookup_self()["data"])
    finally:
        # Give it the TTL of an ordinary renewal again, but no less than it had.
        if not token.get("period"):
            with suppress(HttpError):
                api.tokens.renew_self(increment=max(token["creation_ttl"], token["ttl"] + 1))
    if token.get("explicit_max_ttl"):  # of a periodic token, whose renewals ignore the increment
        return float(token["creation_time"] + token["explicit_max_ttl"])
    return inf


def _parse_expire_time(token: Json) -> float:
    return parse_nanoseconds(token["expire_time"]) / 1e9
