"""Checks how Vault is polled: by folder, as OpenBao allows, or by path, and how often."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from dataclasses import replace

from bridge.check.estimate import AUDIT_BYTES as AUDIT_BYTES  # noqa: PLC0414 - released here
from bridge.check.estimate import describe_load, describe_saving, parts_at_rest
from bridge.errors import Exit, VaultError, VaultRefused
from bridge.keys.durations import duration_text
from bridge.model.configuration.desired import Desired
from bridge.model.configuration.settings import Settings, Trigger
from bridge.model.reporting.findings import Finding, Level, to_grant
from bridge.model.vault.folder import Apart, Unit
from bridge.model.vault.view import VaultView
from bridge.model.versions.documents import PathList, Unreadable
from bridge.model.versions.source import Ending
from bridge.observe.vault import trigger
from bridge.observe.vault.leases import REQUESTS
from bridge.observe.vault.pace import Load, pace_of
from bridge.report.terminal.rows import counted
from bridge.servers.vault import Vault
from bridge.sources.kinds import kind_of
from bridge.sources.kv.source import KvPath
from bridge.sources.units import Units

POLLING = "poll.interval"
"""The key at which the load on Vault is reported."""


def check_folders(units: Units, view: VaultView) -> Iterator[Finding]:
    """Report for each mount how its folders with several configured paths are polled.

    Args:
        units: The units after one read of Vault, which has recorded the unlistable folders.
        view: The result of that read. A listable folder with unreadable paths is not reported.
    """
    groups: defaultdict[tuple[str, Apart | None], list[Unit]] = defaultdict(list)
    for unit, reason in units.folders:
        unreadable = [isinstance(view.paths[source], Unreadable) for source in unit]
        if all(unreadable) and reason != Apart.NOT_GRANTED:
            continue  # the error of its paths says why
        if unit.folder and (reason or not any(unreadable)):
            groups[unit.folder.mount, reason].append(unit)
    for (mount, reason), group in groups.items():
        yield (
            _listed_finding(mount, group)
            if reason is None
            else _unlisted_finding(mount, reason, group)
        )


def check_polling(
    vault: Vault, units: Units, view: VaultView, desired: Desired, settings: Settings
) -> Iterator[Finding]:
    """Report the load that a bridge at rest puts on Vault, and whether it can read its trigger.

    All paths of trees are counted, although only those that services need are read.
    """
    sources, lists = dict.fromkeys(desired.sources), 0
    for tree in desired.trees:
        if isinstance(listing := view.at(tree.place), PathList):
            lists += listing.requests - 1
            sources |= {tree.place.below(path): None for path in listing.paths if tree.has(path)}
    in_trees = len(sources) - len(desired.sources)
    leases = sum(
        bool(s.content.lease or (s.leased and s.source.ending != Ending.ROTATION))
        for s in desired.secrets
    )
    load = Load.of(units.at(view.as_of), lists=lists, lookups=REQUESTS * leases)
    certificates = sum(s.leased and s.source.ending == Ending.EXPIRY for s in desired.secrets)
    load = replace(load, units=load.units + in_trees, certificates=certificates)
    for finding in check_period(len(sources), load.units, settings, load):
        bound = ". It is less if paths of trees are unused, or read by folder" if in_trees else ""
        yield replace(finding, message=finding.message + bound)
    if settings.vault.trigger:
        yield _check_trigger(vault, settings.vault.trigger)


def _check_trigger(vault: Vault, configured: Trigger) -> Finding:
    path = KvPath(vault.namespace, configured.mount, configured.path)
    try:
        trigger.TriggerReader(configured, vault.namespace).poll(vault)
        problem = vault.kv.unversioned(path)
    except VaultRefused as error:
        problem = error
    except VaultError as error:
        return Finding(Level.ERROR, "poll.trigger", str(error), Exit.UNREACHABLE)
    if problem:
        return Finding(Level.ERROR, "poll.trigger", str(problem), Exit.HELD)
    return Finding(Level.OK, "poll.trigger", f"{path} is read every second")


def check_period(
    paths: int, requests: int, settings: Settings, load: Load | None = None
) -> Iterator[Finding]:
    """Report how often each Vault path is polled, and whether that meets ``poll.interval``.

    Args:
        requests: The number of requests that one pass over all paths takes.
        load: The detailed load, including lease lookups and listings.
    """
    if not paths:
        return
    interval, max_rps = settings.poll_interval, settings.vault.max_rps
    load = load or Load(requests)
    pace = pace_of(load, settings)
    daily = describe_load(parts_at_rest(pace, settings))
    message = _describe_period(paths, load, pace.longest)
    if interval is None or pace.period <= interval:
        if saving := describe_saving(load, settings):
            daily += f". Setting {saving}"
        yield Finding(Level.OK, POLLING, f"{message}. {daily}")
        return
    allowed = f"`vault.max_rps: {max_rps:g}` allows no more"
    message += f", and not every {duration_text(interval)}: {allowed}. Raise it, or the interval"
    yield Finding(Level.WARNING, POLLING, f"{message}. {daily}")


def _describe_period(paths: int, load: Load, period: float) -> str:
    every = duration_text(round(period, 1))
    if not load.in_kv:
        return f"each role in Vault is polled at least every {every}"
    roles = load.units - load.in_kv
    kv_paths = paths - roles
    noun = "KV path" if roles else "path"
    subject = f"the one {noun}" if kv_paths == 1 else f"each of {kv_paths} {noun}s"
    together = f", in {counted(load.in_kv, 'request')}" if load.in_kv != kv_paths else ""
    return f"{subject} in Vault is polled every {every}{together}"


def _listed_finding(mount: str, units: list[Unit]) -> Finding:
    paths, requests = sum(map(len, units)), sum(len(unit.pages) for unit in units)
    times = "one request tells" if requests == 1 else f"{requests} requests tell"
    return Finding(Level.OK, "vault", f"{mount}/: {times} of {paths} paths, folder by folder")


def _unlisted_finding(mount: str, reason: Apart, units: list[Unit]) -> Finding:
    """Report paths that are polled one by one; as a note if the operator can change that."""
    paths = sum(map(len, units))
    message = f"{mount}/: each poll asks for {paths} paths one by one, since {reason}"
    if reason in (Apart.NOT_OFFERED, Apart.COSTLIER):
        return Finding(Level.OK, "vault", message)
    message += f"; {counted(len(units), 'request')} would do"
    if reason == Apart.NOT_GRANTED:
        kinds = {unit.folder: kind_of(unit.sources[0]) for unit in units}
        rules = (
            rule for folder, kind in kinds.items() if folder for rule in kind.folder_rules(folder)
        )
        message += to_grant(*rules)
    return Finding(Level.NOTE, "vault", message)
