"""Computes how often Vault is polled. Pure: times are seconds of any one clock.

Vault writes each request to its audit log, so ``poll.interval: auto`` aims at ``QUIET_RPS`` for all
reads of an idle bridge, but reads each path at least every ``LONGEST_PERIOD``. Logins fail from the
moment a lease is revoked or a single static role is rotated, so these have priority.

``poll.at_rest`` then slows the reads of KV, and of the definitions of roles and mounts.
The requests that it saves go to nothing else.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field

from bridge.model.configuration.settings import Settings
from bridge.model.vault.folder import ReadUnit
from bridge.model.versions.source import InvalidatedBy, Source
from bridge.observe.vault.schedule import (
    LONGEST_PERIOD,
    SHORTEST_PERIOD,
    poll_period_per_path,
    request_count_including_listings,
    seconds_between_tree_listings,
)
from bridge.sources.static.source import StaticRoles

QUIET_RPS = 2.0

URGENT_RPS = 1.0
"""The part of ``QUIET_RPS`` that lease look-ups may claim, and likewise single static roles."""

LOOKUP_SHARE_OF_RPS = 0.25
"""The share of ``max_rps`` that lease look-ups may use."""

LOOKUP_PERIOD = 10.0
"""Fewest seconds between two rounds of lease look-ups, unless ``poll.interval`` is set."""

RECENT_CHANGE_SECONDS = 60.0
"""Seconds after a change, or after its rollout, during which a path is read more often."""


@dataclass(frozen=True, slots=True)
class PollLoad:
    """The number of requests needed to read everything once.

    Attributes:
        units: The paths, roles, trees and folders. Each of them takes one request.
        urgent: The units that are single static roles, whose old password stops working at once.
        extra: The second requests that some units take: for the other role of a static pair, and
            for the mount of a dynamic role.
        lists: The requests that list the subfolders of trees.
        lookups: The requests that look up leases and their custody tokens.
        roles: The units that are any other roles.
        pairs: Those of ``roles`` that are pairs of static roles.
        certificates: Each takes one look-up less, having no custody token, and its role takes one
            request more, for the issuer's revocation. The periods ignore that.
    """

    units: int
    urgent: int = 0
    extra: int = 0
    lists: int = 0
    lookups: int = 0
    roles: int = field(default=0, kw_only=True)
    pairs: int = field(default=0, kw_only=True)
    certificates: int = field(default=0, kw_only=True)

    @property
    def kv_units(self) -> int:
        """The units that are no roles."""
        return self.units - self.urgent - self.roles

    @classmethod
    def of(cls, units: Sequence[ReadUnit], *, lists: int = 0, lookups: int = 0) -> PollLoad:
        """Count the requests for these units."""
        sources = [unit.sources[0] for unit in units]
        urgent = sum(source.is_renewed_by_vault for source in sources)
        extra = sum(len(s.roles) - 1 for s in sources if isinstance(s, StaticRoles))
        extra += sum(s.leased and s.invalidation != InvalidatedBy.ROTATION for s in sources)
        roles = sum(source.leased for source in sources) - urgent
        pairs = sum(source.invalidation == InvalidatedBy.ROTATION for source in sources) - urgent
        return cls(len(units), urgent, extra, lists, lookups, roles=roles, pairs=pairs)


@dataclass(frozen=True, slots=True)
class PollLoadShare:
    """A share of the load: so many requests in each period, which is in seconds."""

    subject: str
    requests: int
    period: float


@dataclass(frozen=True, kw_only=True, slots=True)
class PollPeriods:
    """Seconds between two reads of one item while idle, for each part of a ``PollLoad``.

    Attributes:
        period: The period of everything that has none of its own.
        brisk: The shortest period that the settings allow, whatever it adds to the audit log.
            Retries and hold-backs scale with it.
        urgent: The period of single static roles.
        lookups: The period of lease look-ups.
        longest: The period of KV paths and role definitions; ``period`` if there are none.
        parts: The periodic requests, by their purpose.
    """

    period: float
    brisk: float
    urgent: float
    lookups: float
    longest: float = 0.0
    parts: tuple[PollLoadShare, ...] = ()


def idle_poll_period(settings: Settings) -> float:
    """Return ``poll.at_rest``; 0 if an explicit interval replaces it."""
    return settings.poll_at_rest if settings.poll_interval is None else 0.0


def poll_periods_for(load: PollLoad, settings: Settings) -> PollPeriods:
    """Return the pace that ``poll`` and ``vault.max_rps`` give a load."""
    interval, max_rps = settings.poll_interval, settings.vault.max_rps
    # What the settings allow if the size of Vault's audit log does not matter.
    shortest = poll_period_per_path(
        interval, request_count_including_listings(load.units, load.lists), max_rps
    )
    if interval is None:
        period, urgent, lookups = _share_quiet_rps(load, shortest, max_rps)
    else:
        period = urgent = lookups = shortest

    # `poll.at_rest` slows KV paths and the definitions of roles, but no read of a password.
    of_pairs = 2 * load.pairs
    definitions = load.roles + load.extra + load.certificates - of_pairs
    longest = max(period, idle_poll_period(settings)) if load.kv_units or definitions else period
    lists = max(longest, seconds_between_tree_listings(load.lists, load.units, period, max_rps))
    all_lookups = max(lookups, load.lookups / (max_rps * LOOKUP_SHARE_OF_RPS))
    parts = (
        PollLoadShare("KV paths", load.kv_units, longest),
        PollLoadShare("subfolders of trees", load.lists, lists),
        PollLoadShare("roles", definitions, longest),
        PollLoadShare("pairs of static roles", of_pairs, period),
        PollLoadShare("single static roles", load.urgent, urgent),
        PollLoadShare("leases and certificates", load.lookups - load.certificates, all_lookups),
    )
    return PollPeriods(
        period=period,
        brisk=shortest,
        urgent=urgent,
        lookups=lookups,
        longest=longest,
        parts=tuple(part for part in parts if part.requests),
    )


def _share_quiet_rps(load: PollLoad, shortest: float, max_rps: float) -> tuple[float, float, float]:
    """Return the periods of ordinary reads, single static roles and look-ups, for ``auto``.

    The two urgent kinds take their shares of ``QUIET_RPS`` first, and ordinary reads get the rest.
    A period is a number of requests divided by the requests per second that they may use.
    """
    ordinary_reads = load.units - load.urgent + load.extra
    all_requests = ordinary_reads + load.urgent + load.lists + load.lookups
    # An urgent kind does not get a longer period than it would if all had the same one.
    common_period = max(shortest, min(all_requests / QUIET_RPS, LONGEST_PERIOD))
    rps_per_urgent_kind = min(URGENT_RPS, max_rps * LOOKUP_SHARE_OF_RPS)
    static_period = max(SHORTEST_PERIOD, min(load.urgent / rps_per_urgent_kind, common_period))
    lookup_period = max(LOOKUP_PERIOD, min(load.lookups / rps_per_urgent_kind, common_period))
    if not ordinary_reads:
        return static_period, static_period, lookup_period

    spare_rps = QUIET_RPS - load.urgent / static_period - load.lookups / lookup_period
    affordable = (ordinary_reads + load.lists) / spare_rps if spare_rps > 0 else LONGEST_PERIOD
    ordinary_period = max(shortest, static_period, min(affordable, LONGEST_PERIOD))
    return ordinary_period, static_period, lookup_period


class RecentlyChangedPaths:
    """Recently changed paths, for which a correction is likely. They share ``QUIET_RPS``."""

    def __init__(self) -> None:
        self._until: dict[Source, float] = {}

    def add(self, sources: Iterable[Source], now: float) -> None:
        """Record that these sources have changed."""
        self._until.update(dict.fromkeys(sources, now + RECENT_CHANGE_SECONDS))

    def keep_recent_while_rolling_out(self, rolling: Iterable[Source], now: float) -> None:
        """Keep changed sources recent for as long as they are being rolled out."""
        self.add((source for source in rolling if source in self._until), now)

    def period(self, unit: ReadUnit, now: float) -> float | None:
        """Return the seconds until a unit's next read; None if it has no recent change."""
        if self._until.keys().isdisjoint(unit):
            return None
        for source in [source for source, until in self._until.items() if until <= now]:
            del self._until[source]
        return max(SHORTEST_PERIOD, len(self._until) / QUIET_RPS)
