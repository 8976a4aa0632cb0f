"""Checks how often Vault is polled, and what load that puts on it."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from rich.filesize import decimal

from bridge.errors import Exit, VaultError, VaultRefused
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import Settings, Trigger
from bridge.model.reporting.findings import Finding, Level
from bridge.model.text.times import duration_text
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import PathList
from bridge.model.versions.source import InvalidatedBy
from bridge.observe.vault import requests, trigger
from bridge.observe.vault.leases import REQUESTS_PER_LOOKUP
from bridge.observe.vault.schedule import PollLoad, PollLoadShare, PollPeriods, poll_periods_for
from bridge.report.terminal.rows import counted
from bridge.report.vault_status.documents import HEARTBEAT_INTERVAL
from bridge.servers.vault import Vault
from bridge.sources.kv.source import KvPath
from bridge.sources.units import ReadUnits

POLLING = "poll.interval"
"""The key at which the load on Vault is reported."""


def check_polling(
    vault: Vault, units: ReadUnits, view: VaultView, desired: Desired, settings: Settings
) -> Iterator[Finding]:
    """Report the load that a bridge at rest puts on Vault, and whether it can read its trigger.

    All paths of trees are counted, although only those that services need are read.
    """
    sources, lists = dict.fromkeys(desired.sources), 0
    for tree in desired.trees:
        if isinstance(listing := view.result_for(tree.folder), PathList):
            lists += listing.requests - 1
            sources |= {
                tree.folder.below(path): None for path in listing.paths if tree.includes(path)
            }
    in_trees = len(sources) - len(desired.sources)
    leases = sum(
        bool(s.content.lease or (s.leased and s.source.invalidation != InvalidatedBy.ROTATION))
        for s in desired.secrets
    )
    load = PollLoad.of(
        units.units_at(view.as_of), lists=lists, lookups=REQUESTS_PER_LOOKUP * leases
    )
    certificates = sum(
        s.leased and s.source.invalidation == InvalidatedBy.EXPIRY for s in desired.secrets
    )
    load = replace(load, units=load.units + in_trees, certificates=certificates)
    for finding in check_poll_period(len(sources), load, settings):
        bound = ". It is less if paths of trees are unused, or read by folder" if in_trees else ""
        yield replace(finding, message=finding.message + bound)
    if settings.vault.trigger:
        yield _check_poll_trigger_path(vault, settings.vault.trigger)


def _check_poll_trigger_path(vault: Vault, configured: Trigger) -> Finding:
    path = KvPath(vault.namespace, configured.mount, configured.path)
    try:
        trigger.TriggerReader(configured, vault.namespace).poll(vault)
        problem = vault.kv.error_if_not_kv2(path)
    except VaultRefused as error:
        problem = error
    except VaultError as error:
        return Finding(Level.ERROR, "poll.trigger", str(error), Exit.UNREACHABLE)
    if problem:
        return Finding(Level.ERROR, "poll.trigger", str(problem), Exit.HELD)
    return Finding(Level.OK, "poll.trigger", f"{path} is read every second")


def check_poll_period(paths: int, load: PollLoad, settings: Settings) -> Iterator[Finding]:
    """Report how often each Vault path is polled, and whether that meets ``poll.interval``."""
    if not paths:
        return
    interval, max_rps = settings.poll_interval, settings.vault.max_rps
    pace = poll_periods_for(load, settings)
    daily = describe_daily_vault_load(periodic_vault_requests_by_purpose(pace, settings))
    every = duration_text(round(pace.longest, 1))
    message = f"the bridge polls {counted(paths, 'path')} in Vault at least every {every}"
    if interval is None or pace.period <= interval:
        advice = "docs/reference/sizing.md shows how to lower that"
        yield Finding(Level.OK, POLLING, f"{message}. {daily}; {advice}")
        return
    allowed = f"`vault.max_rps: {max_rps:g}` allows no more"
    message += f", and not every {duration_text(interval)}: {allowed}. Raise it, or the interval"
    yield Finding(Level.WARNING, POLLING, f"{message}. {daily}")


AUDIT_BYTES = (4_000, 9_500)
"""Bytes that one request adds to Vault's audit log: for a path with one version, and with ten."""

_DAY = 86400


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


def _requests_per_day(part: PollLoadShare) -> int:
    return round(part.requests * _DAY / part.period)
