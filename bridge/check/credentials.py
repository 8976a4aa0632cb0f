"""Checks credentials: their users, the rights to end them, and how long they outlast an outage.

The worst moment for an outage is just before a renewal or a replacement. The time that a credential
has left then is its *reserve*, and the least reserve of all secrets is the answer.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from functools import cached_property
from math import ceil, inf

from bridge.decide.credentials.orphaned_users import why_user_survives_revocation
from bridge.decide.credentials.renew import RENEW_AT_TTL_SHARE
from bridge.decide.credentials.shared_user import are_leases_of_one_user, leases_of_one_user_message
from bridge.errors import VaultError
from bridge.model.advice.sentences import format_steps
from bridge.model.advice.table import USUAL_STEPS
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.configuration.settings import VaultSettings
from bridge.model.configuration.window import longest_seconds_without_window
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level
from bridge.model.stored.leased import Gone
from bridge.model.stored.secret_version import SecretVersion, by_order
from bridge.model.swarm.view import SwarmView
from bridge.model.text.names import abbreviated_list
from bridge.model.text.times import UNITS, duration_text
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import (
    IssuerDocument,
    Life,
    RoleDocument,
    StaticDocument,
    Unknown,
)
from bridge.model.versions.source import Source
from bridge.observe.vault.read import look_up_generation
from bridge.report.policy.kept import still_needed_rules
from bridge.servers.vault import Vault
from bridge.servers.vault.roles import VAULT_DEFAULT_MAX_TTL
from bridge.sources.checks import check_capabilities
from bridge.sources.leasing import (
    TtlLimit,
    custody_token_renewal_period,
    custody_token_ttl_limits,
    max_ttl_of_role_mount,
    ttls_of_role_mount,
)
from bridge.sources.pki import requests
from bridge.sources.pki.source import PkiRole

_WEEKEND = 64 * UNITS["h"]
"""Seconds from Friday at 17:00 to Monday at 9:00."""

_IN_USE = "the credential in use"

_CLEARLY_LESS = 0.99
"""The share of the settings' reserve below which a credential's own is more than a rounding."""


def check_outage_tolerance(
    vault: Vault, view: VaultView, desired: Desired, now: float, *, swarm: SwarmView | None = None
) -> Iterator[Finding]:
    """Report the least reserve, if any secret expires.

    Args:
        swarm: Has the credentials in use, which may date from lower limits than today's.
    """
    reader = OutageToleranceReader(vault, view, now)
    reserves: dict[str, TtlLimit | None] = {}
    for secret in desired.secrets:
        if secret.source.leased or secret.content.lease:
            reserves[secret.name] = None
            in_use = _versions_in_use(swarm, desired.instance, secret.name) if swarm else []
            with suppress(VaultError):  # the other checks report the cause
                reserves[secret.name] = reader.shortest_tolerance(secret, in_use)
    if reserves:
        level = Level.NOTE if None in reserves.values() else Level.OK
        yield Finding(level, "outage", _describe_tolerated_outage(reserves))


def _versions_in_use(swarm: SwarmView, instance: str, name: str) -> list[SecretVersion]:
    """Return the leases and certificates that something has, and the one that is next."""
    tracked = [v for v in swarm.versions_of(instance, name) if v.leased and v.leased.is_tracked]
    newest = max(tracked, key=by_order, default=None)
    return [
        version for version in tracked if version is newest or version.id in swarm.used_secret_ids
    ]


def _describe_tolerated_outage(reserves: Mapping[str, TtlLimit | None]) -> str:
    known_reserves = {name: reserve for name, reserve in reserves.items() if reserve is not None}
    unknown = [name for name in reserves if name not in known_reserves]
    if not known_reserves:
        return (
            f"how long Vault or the bridge may be away is not known for {abbreviated_list(unknown)}"
        )

    name = min(known_reserves, key=lambda name: known_reserves[name].seconds)
    least = known_reserves[name]
    message = (
        "Vault or the bridge may be away for "
        f"{_duration_text_rounded_down(least.seconds)} before {name} can"
        " expire, if rotations are on time"
    )
    if least.setting == _IN_USE:
        message += f"; {_IN_USE} has less time than the next will have: rotate it"
    elif least.seconds < _WEEKEND:
        message += f"; to outlast a weekend, raise {least.setting}"
    if unknown:
        message += f"; the time is not known for {abbreviated_list(unknown)}, and may be shorter"
    return message


class OutageToleranceReader:
    """Reads the limits that the view lacks; those of custody tokens only once."""

    def __init__(self, vault: Vault, view: VaultView, now: float) -> None:
        self._vault = vault
        self._view = view
        self._now = now

    def shortest_tolerance(
        self, secret: DesiredSecret, in_use: Iterable[SecretVersion]
    ) -> TtlLimit | None:
        """Return a secret's reserve, by its settings and its credentials; None if it is unknown."""
        least = min(self._tolerances_of(secret), default=None)
        if least is None:
            return None
        for version in in_use:
            seconds = self._tolerance_of_credential(secret, version)
            if seconds is None:
                return None
            if seconds < least.seconds * _CLEARLY_LESS:
                least = TtlLimit(seconds, _IN_USE)
        return least

    def _tolerances_of(self, secret: DesiredSecret) -> Iterator[TtlLimit]:
        """Yield the reserve that each limit leaves a secret; nothing if its lifetime is unknown."""
        source = secret.content.lease.role if secret.content.lease else secret.source
        document = self._view.paths.get(source)
        lifetimes = self.lifetimes_of(secret)
        if isinstance(document, RoleDocument):
            limits = [
                *self._renewal_ttls(source, document),
                *self._lease_lifetimes(source, document),
            ]
            if not all(limit.seconds for limit in limits):
                return
            for limit in limits:  # the time that is left when a renewal is due
                yield TtlLimit(limit.seconds * RENEW_AT_TTL_SHARE, limit.setting)
        elif isinstance(document, IssuerDocument) and lifetimes:
            yield TtlLimit(max(document.expires - self._now, 0.0), "the lifetime of its issuer")
        yield from (_time_left_at_replacement(lifetime, secret) for lifetime in lifetimes)

    def lifetimes_of(self, secret: DesiredSecret) -> list[TtlLimit]:
        """Return the known limits before which the bridge replaces a secret's credential."""
        source = secret.source  # for a pipeline it is a KV path, which has a schedule of its own
        document = self._view.paths.get(source)
        limits: list[TtlLimit] = []
        if isinstance(document, RoleDocument) and document.max_ttl:
            limits = self._lease_lifetimes(source, document)
        elif isinstance(document, StaticDocument):
            # A role with a schedule has no period, and Vault shows only its next rotation.
            period = min(role.period for role in document.roles.values())
            limits = [TtlLimit(period, "the roles' `rotation_period`")]
        elif isinstance(document, IssuerDocument) and isinstance(source, PkiRole):
            role = requests.read_pki_role(self._vault, source)
            lifetime, is_known = requests.certificate_lifetime(self._vault, source, role)
            if is_known:
                limits = [TtlLimit(lifetime, "the certificate's `ttl`")]
        return [limit for limit in limits if limit.seconds]

    def _renewal_ttls(self, source: Source, role: RoleDocument) -> list[TtlLimit]:
        """Return the TTLs that renewals grant; 0 seconds stands for one that is not known."""
        default_ttl = role.default_ttl
        may_be_unset = default_ttl == min(role.max_ttl, VAULT_DEFAULT_MAX_TTL)
        if may_be_unset and not ttls_of_role_mount(self._vault, source).default_ttl:
            default_ttl = 0.0
        grants = [TtlLimit(default_ttl, "the role's `default_ttl`")]
        if self._custody_token_period:
            grants.append(self._custody_token_period)
        return grants

    def _lease_lifetimes(self, source: Source, role: RoleDocument) -> list[TtlLimit]:
        of_role = TtlLimit(role.max_ttl, "the role's `max_ttl`")
        return [of_role, *self._custody_token_limits, max_ttl_of_role_mount(self._vault, source)]

    def _tolerance_of_credential(
        self, secret: DesiredSecret, version: SecretVersion
    ) -> float | None:
        """Return the reserve that Vault has in fact granted; None if it cannot be looked up."""
        polled = self._view.paths.get(version.identity.source)
        lookup = look_up_generation(self._vault, version, self._now, polled)
        lease, custody = lookup.lease, lookup.custody
        if isinstance(lease, Unknown) or isinstance(custody, Unknown):
            return None
        if isinstance(lease, Gone) or isinstance(custody, Gone):
            return 0.0
        reserves = [self._tolerance_of_lifetime(secret, lease, is_renewed=lease.renewable)]
        if custody.period or custody.renewed:  # a provisional token is extended at once
            reserves.append(
                self._tolerance_of_lifetime(secret, custody, is_renewed=bool(custody.period))
            )
        return max(min(reserves), 0.0)

    def _tolerance_of_lifetime(
        self, secret: DesiredSecret, life: Life, *, is_renewed: bool
    ) -> float:
        reserves = [life.expires_at - self._now]
        if is_renewed:
            reserves.append(life.granted * RENEW_AT_TTL_SHARE)
        lifetime = life.longest if is_renewed else life.expires_at - life.started
        if lifetime and secret.leased:
            reserves.append(_time_left_at_replacement(TtlLimit(lifetime, _IN_USE), secret).seconds)
        return min(reserves)

    @cached_property
    def _custody_token_period(self) -> TtlLimit | None:
        return custody_token_renewal_period(self._vault)

    @cached_property
    def _custody_token_limits(self) -> list[TtlLimit]:
        return custody_token_ttl_limits(self._vault)


def _time_left_at_replacement(lifetime: TtlLimit, secret: DesiredSecret) -> TtlLimit:
    remaining = lifetime.seconds * secret.lease.rotate_before
    if secret.lease.rotate_every is not None:
        remaining = max(remaining, lifetime.seconds - secret.lease.rotate_every)
    return TtlLimit(remaining, lifetime.setting)


def _duration_text_rounded_down(seconds: float) -> str:
    whole_seconds = round(seconds)  # thirds are not exact
    for unit, least in (("d", 10), ("h", 10), ("m", 2)):
        if whole_seconds >= least * UNITS[unit]:
            return duration_text(whole_seconds - whole_seconds % UNITS[unit])
    return duration_text(whole_seconds)


def check_windows(vault: Vault, view: VaultView, desired: Desired, now: float) -> Iterator[Finding]:
    """Warn of each secret whose rotation cannot always wait for the next window.

    A rotation waits from when it is due, until the expiry forces it and raises an alarm.
    """
    closed = longest_seconds_without_window(desired.rollout.windows, now)
    if not closed:
        return
    reader = OutageToleranceReader(vault, view, now)
    for secret in desired.secrets:
        if secret.source.is_renewed_by_vault:
            continue  # Vault rotates a single static role by itself, whatever its period
        with suppress(VaultError):  # the other checks report the cause
            yield from _check_lifetime_against_closed_window(
                secret, reader.lifetimes_of(secret), closed, desired.rollout.timeout
            )


def _check_lifetime_against_closed_window(
    secret: DesiredSecret, lifetimes: Iterable[TtlLimit], closed: float, timeout: float
) -> Iterator[Finding]:
    # The expiry forces a rotation while there is time left for two rollouts.
    reserve, rules = closed + 2 * timeout, secret.lease
    # The shortest lifetime of which that reserve is left when the rotation is due.
    needed = reserve / rules.rotate_before if rules.rotate_before else inf
    if rules.rotate_every is not None:
        needed = min(needed, reserve + rules.rotate_every)
    needed = round(needed, 0)  # thirds are not exact
    too_short = sorted(limit for limit in lifetimes if limit.seconds < needed)
    if not too_short:
        return
    settings = " and ".join(limit.setting for limit in too_short)
    remedy = "Raise `lease.rotate_before`"
    if needed < inf:
        remedy = f"Add windows, or raise {settings} to {ceil(needed / UNITS['h'])}h"
    message = (
        f"rollout.windows stays closed for up to {duration_text(closed)}, and a credential that"
        f" lasts {duration_text(too_short[0].seconds)} cannot wait that long once it is due. It may"
        f" be replaced outside the windows, with an alarm ({Reason.FORCED_BY_EXPIRY}). {remedy}"
    )
    yield Finding(Level.WARNING, f"secrets.{secret.name}", message)


def check_credentials(
    vault: Vault, view: VaultView, swarm: SwarmView | None, desired: Desired, now: float
) -> Iterator[Finding]:
    """Report how long an outage may last, and the users that no revocation reaches."""
    if not any(secret.leased or secret.content.lease for secret in desired.secrets):
        return
    yield from check_outage_tolerance(vault, view, desired, now, swarm=swarm)
    if swarm:
        yield from _check_for_users_that_survive_revocation(swarm, view, desired.instance)
        yield from _check_for_leases_of_one_user(swarm, desired)


def _check_for_users_that_survive_revocation(
    swarm: SwarmView, vault: VaultView, instance: str
) -> Iterator[Finding]:
    """Report each user that Vault will not drop, or has not dropped, with its lease."""
    for version in swarm.versions:
        leased = version.leased
        if version.instance != instance or leased is None or leased.gone_at:
            continue
        miss = why_user_survives_revocation(version, vault)
        subject = f"the user {leased.user} of {version.docker_name}"
        if leased.user_left:
            message = (
                f"{subject} may still log in: {leased.user_left}; drop it by hand, then"
                f" `docker secret rm {version.docker_name}`"
            )
        elif miss and not miss.correction:  # the check of the role names a correction
            message = (
                f"Vault will not drop {subject}: {miss.why}; undo that, and use a second role:"
                " docs/how-to/rotate-database-credentials.md#move-the-database-to-another-server"
            )
        else:
            continue
        yield Finding(Level.WARNING, f"secrets.{version.secret}", message)


def _check_for_leases_of_one_user(swarm: SwarmView, desired: Desired) -> Iterator[Finding]:
    """Report each secret whose newest lease has the user of an earlier one that has not ended."""
    for secret in desired.secrets:
        versions = swarm.versions_of(desired.instance, secret.name)
        leases = [version for version in versions if version.leased and not version.leased.gone_at]
        earlier = next((v for v in leases[1:] if are_leases_of_one_user(v, leases[0])), None)
        if earlier is None:
            continue
        steps = tuple(s for s in USUAL_STEPS[Reason.SHARED_USER] if s.applies_to(secret.kind))
        problem = leases_of_one_user_message(earlier, leases[0])
        message = f"{problem}. To do: {format_steps(steps, secret.name)}"
        # An error would refuse the `deploy` of a bridge that has to make the next rotation.
        yield Finding(Level.WARNING, f"secrets.{secret.name}", message)


def check_rights_for_credentials_without_entry(
    vault: Vault, swarm: SwarmView, desired: Desired, settings: VaultSettings
) -> Iterator[Finding]:
    """Report each right that a credential in the swarm needs, although no entry does."""
    for name, rules in still_needed_rules(desired, settings, swarm).items():
        # Without its role, only the maximum expiry of a credential is unknown.
        if writes := tuple(rule for rule in rules if "update" in rule.capabilities):
            yield from check_capabilities(vault, f"Docker secret {name}", writes)
