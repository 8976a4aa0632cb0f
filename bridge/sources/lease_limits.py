"""Reads the settings outside a role that limit the lifetime of its leases."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

from bridge.errors import VaultRefused
from bridge.model.versions.source import Source

if TYPE_CHECKING:
    from bridge.servers.vault import Vault


class Limit(NamedTuple):
    """A duration, and the setting that it comes from; ``seconds`` is 0 if that is unreadable."""

    seconds: float
    setting: str


def engine_limit(vault: Vault, source: Source) -> Limit:
    """Return the limit of the mount that has a role."""
    max_ttl = vault.leases.roles.max_lease_ttl(source.mount, f"roles/{source.role_name}")
    return _mount_limit(source.mount, max_ttl)


def custody_limits(vault: Vault) -> list[Limit]:
    """Return the limits of a custody token, with which its lease is revoked."""
    try:
        return list(_custody_limits(vault))
    except VaultRefused:
        return []  # the check of the token role reports this


def custody_period(vault: Vault) -> Limit | None:
    """Return what a renewal grants a periodic custody token; None if it needs no renewals."""
    if not vault.leases.has_token_role:
        login = vault.own_token()  # each custody token is a login like this one
        period = login.get("period") or 0  # it must be periodic: ``check_leases`` reports that
        if 0 < login.get("creation_ttl", 0) < period:
            return Limit(login["creation_ttl"], "the maximum TTL of the bridge's login")
        return Limit(period, "`token_period` of the role that the bridge logs in with")

    period = (vault.leases.token_role() or {}).get("token_period")
    if not period:
        return None
    mount = _token_mount_limit(vault)
    if 0 < mount.seconds < period:
        return mount
    return Limit(period, "`token_period` of the custody's token role")


def _custody_limits(vault: Vault) -> Iterator[Limit]:
    if not vault.leases.has_token_role:
        if explicit_max_ttl := vault.own_token().get("explicit_max_ttl"):
            yield Limit(explicit_max_ttl, "`token_explicit_max_ttl` of the bridge's login")
        return
    token_role = vault.leases.token_role()
    if not token_role:
        return
    if explicit_max_ttl := token_role.get("token_explicit_max_ttl"):
        yield Limit(explicit_max_ttl, "`token_explicit_max_ttl` of the custody's token role")
    if token_role.get("token_period"):
        return  # the mount limits each renewal of a periodic token, but not its lifetime
    mount = _token_mount_limit(vault)
    if mount.seconds:
        yield mount


def _token_mount_limit(vault: Vault) -> Limit:
    return _mount_limit("auth/token", vault.leases.roles.mount("auth/token/create").max_ttl)


def _mount_limit(mount: str, seconds: float) -> Limit:
    return Limit(seconds, f"`max_lease_ttl` of the mount {mount}/ (or of the server)")
