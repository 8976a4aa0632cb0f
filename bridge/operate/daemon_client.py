"""Plans with a snapshot of Vault's state from a bridge that runs on this machine.

That bridge polls Vault anyway, so a command need neither log in nor read each path again. Its
snapshot is used if it comes from the same Vault; the rest of the two configurations may differ. The
command itself reads the paths that the bridge does not watch, such as those of a new entry.
"""

import time
from collections.abc import Callable, Collection, Sequence
from contextlib import closing
from dataclasses import replace
from typing import Any, Protocol

from bridge import __version__
from bridge.config import Configuration
from bridge.decide.credentials.lifetimes import former_roles_to_read
from bridge.decide.cycle import decide
from bridge.decide.inputs.resolve import resolve_trees_and_labels
from bridge.decide.next_cycle.cadence import CONFIRMATION_DELAY
from bridge.decide.next_cycle.remember import next_memory
from bridge.health.endpoint import query_vault_snapshot
from bridge.model.configuration.settings import VaultSettings
from bridge.model.cycle.memory import Memory
from bridge.model.cycle.plan import Plan
from bridge.model.cycle.snapshot import Snapshot
from bridge.model.cycle.world import World
from bridge.model.swarm.view import SwarmView
from bridge.model.vault.view import VaultView, means_vault_unavailable
from bridge.model.versions.labels import read_source, source_label
from bridge.model.versions.source import Source
from bridge.observe.swarm.read import read_swarm_view
from bridge.observe.vault.schedule import LONGEST_PERIOD, poll_period_per_path
from bridge.operate.snapshot_json import read_snapshot, write_snapshot
from bridge.servers.swarm import Swarm

VAULT_TIME_BUDGET = 2.0
"""Seconds that a command may spend on Vault requests unless an option asks for more."""


class RunningLoop(Protocol):
    """The part of ``Loop`` that another thread may ask."""

    @property
    def memory(self) -> Memory:
        """The memory as of the latest cycle."""

    def vault_snapshot(self, timeout: float, refresh: Collection[Source] = ()) -> VaultView | None:
        """Return a snapshot of Vault's state; None while Vault is not watched."""


def snapshot_for_command(
    loop: RunningLoop, settings: VaultSettings, refresh: Sequence[str]
) -> dict[str, Any] | None:
    """Return the running bridge's snapshot, for ``query_vault_snapshot``; None if it has none yet.

    Args:
        refresh: Labels of the sources to read again first.
    """
    view = loop.vault_snapshot(VAULT_TIME_BUDGET, [read_source(label) for label in refresh])
    if view is None:
        return None
    return _snapshot_compatibility_fields(settings) | write_snapshot(view, loop.memory)


VaultPathReader = Callable[[Sequence[Source]], VaultView]
"""Reads some paths from Vault."""


def plan_from_local_snapshot(
    configuration: Configuration, read_vault: VaultPathReader, *, fresh: bool = False
) -> tuple[World, Plan, Snapshot] | None:
    """Plan with the local bridge's snapshot of Vault.

    Args:
        read_vault: Reads the paths that the bridge does not watch.
        fresh: Take longer than ``VAULT_TIME_BUDGET`` if needed; see ``_refresh_vault_snapshot``.

    Returns:
        None if no bridge that watches this Vault runs here, or if its view cannot be used.

    Raises:
        SwarmError: The swarm gives no usable answer.
    """
    desired, began = configuration.desired, time.time()
    snapshot = _fetch_snapshot(configuration, read_vault)
    if snapshot and fresh:
        snapshot = _refresh_vault_snapshot(snapshot, configuration, read_vault, began)
    if snapshot is None:
        return None
    memory = snapshot.memory
    with closing(Swarm(configuration.settings.docker)) as swarm:
        view = read_swarm_view(swarm, desired.instance, time.time(), rollout=desired.rollout)
        needed = _snapshot_for_configuration(snapshot, configuration, view, read_vault)
        if needed is None:
            return None
        world = World(needed.view, view)
        resolved = resolve_trees_and_labels(desired, world)
        planned = decide(resolved, world, memory, time.time())
        if planned.doubtful:
            # As in a cycle, anything that seems to be missing needs a confirming read.
            memory = next_memory(resolved, memory, world, (), time.time())
            time.sleep(CONFIRMATION_DELAY)
            doubtful = [s.source for s in resolved.desired.secrets if s.name in planned.doubtful]
            view = read_swarm_view(swarm, desired.instance, time.time(), rollout=desired.rollout)
            snapshot = _fetch_snapshot(configuration, read_vault, doubtful)
            needed = (
                _snapshot_for_configuration(snapshot, configuration, view, read_vault)
                if snapshot
                else None
            ) or needed
            world = World(needed.view, view)
            planned = decide(desired, world, memory, time.time())
    return world, planned, needed


def _refresh_vault_snapshot(
    snapshot: Snapshot, configuration: Configuration, read_vault: VaultPathReader, began: float
) -> Snapshot | None:
    """Have the bridge reread all paths whose answers are older than this command.

    That makes up for the long period of ``poll.interval: auto``, and takes 15 s at most. Where the
    user or ``max_rps`` sets the period, the view keeps its age, which the command shows.
    """
    settings, count = configuration.settings, len(snapshot.view.paths)
    large = poll_period_per_path(None, count, settings.vault.max_rps) >= LONGEST_PERIOD
    if large or settings.poll_interval is not None:
        return snapshot
    current: Snapshot | None = snapshot
    while current and time.time() < began + LONGEST_PERIOD / 2:
        view = current.view
        stale = [
            s
            for s, answer in view.paths.items()
            if view.queried_at(s) < began and not means_vault_unavailable(answer)
        ]
        if not stale:
            break
        current = _fetch_snapshot(configuration, read_vault, stale)
    return current


def _fetch_snapshot(
    configuration: Configuration, read_vault: VaultPathReader, refresh: Sequence[Source] = ()
) -> Snapshot | None:
    """Fetch the local bridge's snapshot and add missing paths; None if it is unusable.

    Args:
        refresh: Sources that the bridge must read again, even if it would not read all of them.
    """
    settings, sources = configuration.settings.vault, configuration.desired.sources
    answer = query_vault_snapshot(
        configuration.desired.instance, [source_label(source) for source in refresh]
    )
    if not isinstance(answer, dict) or any(
        answer.get(key) != value for key, value in _snapshot_compatibility_fields(settings).items()
    ):
        return None
    try:
        snapshot = read_snapshot(answer)
    except AttributeError, KeyError, ValueError, TypeError:
        return None
    if not any(source in snapshot.view.paths for source in sources):
        return None
    return _with_missing_sources_from_vault(snapshot, sources, settings, read_vault)


def _snapshot_for_configuration(
    snapshot: Snapshot, configuration: Configuration, swarm: SwarmView, read_vault: VaultPathReader
) -> Snapshot | None:
    """Return the part of a snapshot that the configuration needs, including paths of trees."""
    desired, settings = configuration.desired, configuration.settings.vault
    resolved = resolve_trees_and_labels(desired, World(snapshot.view, swarm))
    roles = former_roles_to_read(resolved.desired, swarm, settings.namespace)
    sources = resolved.sources + roles
    completed = _with_missing_sources_from_vault(snapshot, sources, settings, read_vault)
    if completed is None:
        return None
    view = completed.view
    view = replace(
        view,
        paths={source: view.paths[source] for source in sources},
        query_times={
            source: at for source in sources if (at := view.query_times.get(source)) is not None
        },
    )
    return replace(completed, view=view.with_former_roles(roles))


def _with_missing_sources_from_vault(
    snapshot: Snapshot,
    sources: Sequence[Source],
    settings: VaultSettings,
    read_vault: VaultPathReader,
) -> Snapshot | None:
    """Return the snapshot with the missing sources added; None if too many are missing."""
    view = snapshot.view
    missing = [source for source in sources if source not in view.paths]
    if len(missing) > VAULT_TIME_BUDGET * settings.max_rps:
        return None
    if missing:
        own_view = read_vault(missing)
        view = replace(
            view,
            paths={**view.paths, **own_view.paths},
            query_times={**view.query_times, **own_view.query_times},
        )
    return replace(snapshot, view=view, extra_reads=snapshot.extra_reads + len(missing))


def _snapshot_compatibility_fields(settings: VaultSettings) -> dict[str, str]:
    """Return the fields that must be equal on both sides for a snapshot to be usable."""
    return {"version": __version__, "address": settings.address, "namespace": settings.namespace}
