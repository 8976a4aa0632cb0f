"""Finds out when a token that was handed to the bridge expires, despite all renewals."""

from dataclasses import dataclass
from math import inf

lazy import tenacity

from bridge.errors import PARSE_ERRORS, NotVault, VaultUnreachable
from bridge.model.text.times import parse_nanoseconds
from bridge.servers.vault.answers import HttpError, Json
from bridge.servers.vault.http import HvacAdapter
from bridge.servers.vault.login_end import SHORT_LIFETIME

_PROBE_INCREMENT = 10 * 365 * 86400
"""Seconds by which a token is renewed to find its maximum TTL."""

_TTL_CAPPED_WARNING = "TTL value is capped"
"""Vault's warning for a renewal that reaches the maximum TTL."""

_RESTORE_PAUSES = (0.5, 2.0)
"""Seconds before each attempt to give a token its usual TTL again."""


class TokenLeftLong(VaultUnreachable):
    """A token may still have the long TTL with which its maximum was found."""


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


def find_token_expiry(api: HvacAdapter, *, may_renew: bool = True) -> TokenExpiry | None:
    """Return the end of the token of ``api``; None if it has none, or Vault does not say.

    The ``token_explicit_max_ttl`` of a periodic token role shows only in the token's last period.

    Args:
        may_renew: Whether the token may be renewed to its maximum for a moment. Without that, the
            maximum of a mount or a role stays unknown.

    Raises:
        TokenLeftLong: The token may have kept its maximum TTL.
        VaultUnreachable: Vault gives no usable answer.
    """
    try:
        token = api.tokens.lookup_self()["data"]
        at = _find_maximum_expiry(api, token) if may_renew else stated_expiry_limit(token)
        is_short_lived = at - token["creation_time"] < SHORT_LIFETIME
        # A person's login has the name or `callback` at the end of its path.
        is_machines = str(token.get("path")).endswith("/login")
    except (HttpError, NotVault, *PARSE_ERRORS):
        return None
    return None if at == inf else TokenExpiry(at, is_short_lived and is_machines)


def is_renewal_capped_by_max_ttl(renewal: Json) -> bool:
    """Return whether Vault's answer to a renewal says that the token has reached a maximum TTL."""
    return any(_TTL_CAPPED_WARNING in warning for warning in renewal.get("warnings") or ())


def stated_expiry_limit(token: Json) -> float:
    """Return the latest expiry that a token's lookup shows, despite renewals; else infinity."""
    if not token.get("expire_time"):
        return inf
    if not token.get("renewable"):
        return _parse_expire_time(token)
    if token.get("explicit_max_ttl"):
        return float(token["creation_time"] + token["explicit_max_ttl"])
    return inf


def _find_maximum_expiry(api: HvacAdapter, token: Json) -> float:
    if not (token.get("expire_time") and token.get("renewable")):
        return stated_expiry_limit(token)
    # No lookup shows the maximum TTL of a mount or a role. A renewal beyond it is cut to it.
    must_restore = not token.get("period")  # a periodic token's renewals ignore the increment
    try:
        try:
            answer = api.tokens.renew_self(increment=_PROBE_INCREMENT)
        except HttpError:
            must_restore = False
            return _parse_expire_time(token)  # nobody can renew it
        if is_renewal_capped_by_max_ttl(answer):
            return _parse_expire_time(api.tokens.lookup_self()["data"])
    finally:
        if must_restore:  # also if the renewal got no answer (I13)
            _restore_ttl(api, token)
    return stated_expiry_limit(token)


def _restore_ttl(api: HvacAdapter, token: Json) -> None:
    """Give a token the TTL of an ordinary renewal again, but no less than it had."""
    retrying = tenacity.Retrying(
        retry=tenacity.retry_if_exception_type((HttpError, VaultUnreachable)),
        stop=tenacity.stop_after_attempt(len(_RESTORE_PAUSES) + 1),
        wait=tenacity.wait_chain(*map(tenacity.wait_fixed, _RESTORE_PAUSES)),
    )
    try:
        retrying(api.tokens.renew_self, increment=max(token["creation_ttl"], token["ttl"] + 1))
    except tenacity.RetryError:
        raise TokenLeftLong(
            "the bridge's token may have been renewed to its maximum TTL, and was not set back",
            hint="a running bridge sets it back with its next renewal",
        ) from None


def _parse_expire_time(token: Json) -> float:
    return parse_nanoseconds(token["expire_time"]) / 1e9
