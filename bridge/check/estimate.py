"""Estimates the requests that a bridge at rest sends to Vault, part by part."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import replace
from math import ceil

from rich.filesize import decimal

from bridge.model.configuration.settings import Settings
from bridge.model.text.times import duration_text
from bridge.observe.vault import requests, trigger
from bridge.observe.vault.pace import PollLoad, PollLoadShare, PollPeriods, poll_periods_for
from bridge.observe.vault.schedule import LONGEST_PERIOD
from bridge.report.vault_status.documents import HEARTBEAT_INTERVAL

AUDIT_BYTES = (4_000, 9_500)
"""Bytes that one request adds to Vault's audit log: for a path with one version, and with ten."""

_DAY = 86400

_MIN_SAVING_SHARE = 0.1
"""The least share of the requests that a setting must save."""


def periodic_vault_requests_by_purpose(
    pace: PollPeriods, settings: Settings
) -> list[PollLoadShare]:
    """Return all periodic requests but the renewals, which are few and depend on TTLs."""
    parts = list(pace.parts)
    if settings.vault.trigger:
        parts.append(PollLoadShare("`poll.trigger`", 1, trigger.PERIOD))
    if settings.vault.requests:
        parts.append(PollLoadShare("`vault.requests`", 1, requests.PERIOD))
    if settings.vault.status:
        # a heartbeat, and a document is reread
        parts.append(PollLoadShare("`vault.status`", 2, HEARTBEAT_INTERVAL))
    return parts


def describe_daily_vault_load(parts: Sequence[PollLoadShare]) -> str:
    """Return a sentence on the requests of a day, with the parts that add up to them."""
    total = sum(map(_requests_per_day, parts))
    low, high = (decimal(total * size) for size in AUDIT_BYTES)
    text = f"That makes {total:,} requests and about {low} to {high} of audit log a day"
    if len(parts) > 1:
        text += (
            f" ({', '.join(f'{_requests_per_day(part):,} for {part.subject}' for part in parts)})"
        )
    return text


def suggest_setting_to_lower_load(load: PollLoad, settings: Settings) -> str | None:
    """Return a setting that lowers the load, and by how much; None if none is worth it."""
    pace = poll_periods_for(load, settings)
    longer = max(LONGEST_PERIOD, float(ceil(2 * pace.longest)))
    price = ""
    if load.lookups or load.urgent or load.pairs:
        price = ", but a credential that is revoked or rotated in Vault is noticed that late"
    candidates = (
        ("poll.at_rest", replace(settings, poll_at_rest=longer), ""),
        ("poll.interval", replace(settings, poll_interval=longer), price),
    )
    for key, changed, caveat in candidates:
        saved = 1 - _idle_requests_per_second(load, changed) / _idle_requests_per_second(
            load, settings
        )
        if saved >= _MIN_SAVING_SHARE:
            return f"`{key}: {duration_text(longer)}` saves {100 * saved:.0f} %{caveat}"
    return None


def _idle_requests_per_second(load: PollLoad, settings: Settings) -> float:
    parts = periodic_vault_requests_by_purpose(poll_periods_for(load, settings), settings)
    return sum(part.requests / part.period for part in parts)


def _requests_per_day(part: PollLoadShare) -> int:
    return round(part.requests * _DAY / part.period)
