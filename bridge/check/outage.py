"""States how long Vault or the bridge may be away before a credential in use expires.

The worst moment for an outage is just before a renewal or a replacement. The time that a credential
has left then is its *reserve*, and the least reserve of all secrets is the answer.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import cached_property

from bridge.decide.credentials.renew import RENEW_AT
from bridge.errors import VaultError
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.reporting.findings import Finding, Level
from bridge.model.text.times import UNITS, duration_text
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import IssuerDocument, RoleDocument, StaticDocument
from bridge.model.versions.source import Source
from bridge.report.terminal.rows import few
from bridge.servers.vault import Vault
from bridge.sources.lease_limits import Limit, custody_limits, custody_period, engine_limit
from bridge.sources.pki import requests
from bridge.sources.pki.checks import life_of
from bridge.sources.pki.source import PkiRole

_WEEKEND = 64 * UNITS["h"]
"""Seconds from Friday at 17:00 to Monday at 9:00."""


def check_outage(vault: Vault, view: VaultView, desired: Desired, now: float) -> Iterator[Finding]:
    """Report the least reserve, if any secret expires."""
    reader = _ReserveReader(vault, view, now)
    reserves: dict[str, Limit | None] = {}
    for secret in desired.secrets:
        if secret.source.leased or secret.content.lease:
            reserves[secret.name] = None
            with suppress(VaultError):  # the other checks report the cause
                reserves[secret.name] = min(reader.of(secret), default=None)
    if reserves:
        level = Level.NOTE if None in reserves.values() else Level.OK
        yield Finding(level, "outage", _statement(reserves))


def _statement(reserves: Mapping[str, Limit | None]) -> str:
    known = {name: reserve for name, reserve in reserves.items() if reserve is not None}
    unknown = [name for name in reserves if name not in known]
    if not known:
        return f"how long Vault or the bridge may be away is not known for {few(unknown)}"

    name = min(known, key=lambda name: known[name].seconds)
    least = known[name]
    message = (
        f"Vault or the bridge may be away for {_rounded_down(least.seconds)} before {name} can"
        " expire, if rotations are on time"
    )
    if least.seconds < _WEEKEND:
        message += f"; to outlast a weekend, raise {least.setting}"
    if unknown:
        message += f"; the time is not known for {few(unknown)}, and may be shorter"
    return message


class _ReserveReader:
    """Reads the limits that the view lacks; those of custody tokens only once."""

    def __init__(self, vault: Vault, view: VaultView, now: float) -> None:
        self._vault = vault
        self._view = view
        self._now = now

    def of(self, secret: DesiredSecret) -> Iterator[Limit]:
        """Yield the reserve that each limit leaves a secret; nothing if its lifetime is unknown."""
        source = secret.content.lease.role if secret.content.lease else secret.source
        document = self._view.paths.get(source)
        if isinstance(document, RoleDocument):
            yield from self._of_lease(secret, source, document)
        elif isinstance(document, StaticDocument):
            # A role with a schedule has no period, and Vault shows only its next rotation.
            if period := min(role.period for role in document.roles.values()):
                yield _at_replacement(Limit(period, "the roles' `rotation_period`"), secret)
        elif isinstance(document, IssuerDocument) and isinstance(source, PkiRole):
            role = requests.role_of(self._vault, source)
            lifetime = life_of(source, requests.limits_of(self._vault, source, role))
            yield _at_replacement(Limit(lifetime, "the certificate's `ttl`"), secret)
            yield Limit(max(document.expires - self._now, 0.0), "the lifetime of its issuer")

    def _of_lease(self, secret: DesiredSecret, source: Source, role: RoleDocument) -> list[Limit]:
        grants = [Limit(role.default_ttl, "the role's `default_ttl`")]
        if self._custody_period:
            grants.append(self._custody_period)
        if not all(grant.seconds for grant in grants):
            return []

        lifetimes = [Limit(role.max_ttl, "the role's `max_ttl`"), *self._custody_limits]
        mount = engine_limit(self._vault, source)
        if mount.seconds:
            lifetimes.append(mount)
        reserves = [_at_renewal(limit) for limit in (*grants, *lifetimes)]
        if not secret.content.lease:  # a pipeline has a schedule of its own
            reserves += [_at_replacement(lifetime, secret) for lifetime in lifetimes]
        return reserves

    @cached_property
    def _custody_period(self) -> Limit | None:
        return custody_period(self._vault)

    @cached_property
    def _custody_limits(self) -> list[Limit]:
        return custody_limits(self._vault)


def _at_renewal(ttl: Limit) -> Limit:
    return Limit(ttl.seconds * RENEW_AT, ttl.setting)


def _at_replacement(lifetime: Limit, secret: DesiredSecret) -> Limit:
    remaining = lifetime.seconds * secret.lease.rotate_before
    if secret.lease.rotate_every is not None:
        remaining = max(remaining, lifetime.seconds - secret.lease.rotate_every)
    return Limit(remaining, lifetime.setting)


def _rounded_down(seconds: float) -> str:
    whole_seconds = round(seconds)  # thirds are not exact
    for unit, least in (("d", 10), ("h", 10), ("m", 2)):
        if whole_seconds >= least * UNITS[unit]:
            return duration_text(whole_seconds - whole_seconds % UNITS[unit])
    return duration_text(whole_seconds)
