"""Estimates the requests that a bridge at rest sends to Vault, part by part."""

from __future__ import annotations

from collections.abc import Sequence

from rich.filesize import decimal

from bridge.model.configuration.settings import Settings
from bridge.model.text.times import duration_text
from bridge.observe.vault import requests, trigger
from bridge.observe.vault.pace import Pace, Part
from bridge.report.vault_status.documents import INTERVAL

AUDIT_BYTES = (4_000, 9_500)
"""Bytes that one request adds to Vault's audit log: for a path with one version, and with ten."""

_DAY = 86400


def parts_at_rest(pace: Pace, settings: Settings) -> list[Part]:
    """Return all periodic requests but the renewals, which are few and depend on TTLs."""
    parts = list(pace.parts)
    if settings.vault.trigger:
        parts.append(Part("`poll.trigger`", 1, trigger.PERIOD))
    if settings.vault.requests:
        parts.append(Part("`vault.requests`", 1, requests.PERIOD))
    if settings.vault.status:
        parts.append(Part("`vault.status`", 2, INTERVAL))  # a heartbeat, and a document is reread
    return parts


def describe_load(parts: Sequence[Part]) -> str:
    """Return the requests of a day, with the parts that add up to them."""
    total = sum(map(_daily, parts))
    low, high = (decimal(total * size) for size in AUDIT_BYTES)
    terms = " + ".join(map(_describe_part, parts))
    return f"at rest {total:,} requests and about {low} to {high} of audit log a day: {terms}"


def _daily(part: Part) -> int:
    return round(part.requests * _DAY / part.period)


def _describe_part(part: Part) -> str:
    every = duration_text(round(part.period, 1))
    return f"{_daily(part):,} for {part.subject} ({part.requests:,} every {every})"
