"""Warns of credentials that may have to be replaced while all of ``rollout.windows`` are closed.

A rotation waits for a window from when it is due, until the expiry forces it and raises an alarm.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from math import ceil, inf

from bridge.check.outage import OutageToleranceReader
from bridge.errors import VaultError
from bridge.model.configuration.desired import Desired, DesiredSecret
from bridge.model.configuration.window import longest_seconds_without_window
from bridge.model.reasons import Reason
from bridge.model.reporting.findings import Finding, Level
from bridge.model.text.times import UNITS, duration_text
from bridge.model.vault.view import VaultView
from bridge.servers.vault import Vault
from bridge.sources.lease_limits import TtlLimit


def check_windows(vault: Vault, view: VaultView, desired: Desired, now: float) -> Iterator[Finding]:
    """Warn of each secret whose rotation cannot always wait for the next window."""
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
