"""Schedules the polls of Vault's paths. Pure: it reads no clock.

1. Each path is read once per period, counted from request to request, however long the answer
   takes. Each has its own slot in the period, which spreads the requests evenly.
2. Among the due requests, awaited ones come first, then the oldest.
3. A path that could not be read is read again in the next period. It does not slow down others
   (I8).
4. While Vault as a whole is unavailable, only one path is requested, with backoff, and not before
   Vault's ``Retry-After``. After an answer, all paths are due.

Vault writes each request to its audit log, so ``poll.interval: auto`` aims at ``QUIET_RPS`` for all
reads of an idle bridge, but reads each path at least every ``LONGEST_PERIOD``. Logins fail from the
moment a lease is revoked or a single static role is rotated, so these have priority.
``poll.at_rest`` then slows the reads of KV, and of the definitions of roles and mounts. The
requests that it saves go to nothing else.
"""

import heapq
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, field
from math import inf

from bridge.model.backoff import backoff_delay
from bridge.model.configuration.settings import Settings
from bridge.model.vault.folder import ReadUnit
from bridge.model.versions.source import InvalidatedBy, Source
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


LONGEST_PAUSE = 60.0
"""Seconds; the longest pause while Vault is unavailable, unless the period is longer."""


class VaultSchedule:
    """Tracks when each unit is due, in seconds of any one clock.

    Args:
        units: The units to poll; each source is in exactly one.
        period: Seconds between two requests for the same unit.
        offset: Slot of the first unit in the period, from 0 to 1, so that two bridges do not poll
            at the same moments.
        brisk: A shorter period for the backoff during an outage, and for the gap after an
            unscheduled read.
        at_rest: A longer period for all units but static roles.

    Attributes:
        period: Seconds between two requests for the same unit, without errors and ``at_rest``.
        is_vault_unavailable: Whether Vault as a whole is unavailable.
        resumes_at: The time of the next attempt while Vault is unavailable.
    """

    def __init__(
        self,
        units: Sequence[ReadUnit],
        period: float,
        offset: float,
        brisk: float | None = None,
        *,
        at_rest: float = 0.0,
    ) -> None:
        self.is_vault_unavailable = False
        self.resumes_at = 0.0
        self.period, self._fast_period = period, brisk or period
        self._at_rest = at_rest
        self._repeat_at: dict[ReadUnit, float] = {}
        self._offset = offset
        self._failures = 0
        self._probing = False
        self._not_before = 0.0
        self._rebuild(units, {})

    def period_of(self, unit: ReadUnit) -> float:
        """Return the seconds between two requests for this unit, without errors."""
        is_static_role = unit.sources[0].invalidation == InvalidatedBy.ROTATION
        # Only its poll shows the rotation of a static role, so `at_rest` does not slow that.
        return self.period if is_static_role else max(self.period, self._at_rest)

    @property
    def count(self) -> int:
        """Number of units, which is the number of requests needed to read everything."""
        return len(self._units)

    def next_due_at(self) -> float:
        """Return when the next request is due; infinity while all units are being read."""
        if self.is_vault_unavailable:
            return inf if self._probing or not self._due else self.resumes_at
        first = self._index_due_first(self._heap)
        return inf if first is None else max(self._due[first], self._not_before)

    def take_due_unit(self, now: float) -> ReadUnit | None:
        """Return the unit to read now, and mark it as being read; None if nothing is due."""
        if self.next_due_at() > now:
            return None
        # An update may be waiting for a wanted unit, while a thousand preferred ones are overdue.
        wanted = min(self._wanted, key=lambda number: self._due.get(number, inf), default=None)
        first = self._index_due_first(self._heap)
        urgent = (n for n in (wanted, self._index_due_first(self._preferred_heap)) if n is not None)
        number = next((n for n in urgent if self._due.get(n, inf) <= now), first)
        if number is None:
            return None
        self._wanted.discard(number)
        self._due.pop(number, None)
        self._probing = self.is_vault_unavailable
        return self._units[number]

    def record_answer(self, unit: ReadUnit, started: float, pause: float = 0.0) -> None:
        """Schedule a unit's next read after an answer.

        Args:
            pause: Fewest seconds from this request to the next one.
        """
        if self.is_vault_unavailable:
            self.is_vault_unavailable = self._probing = False
            self._failures = 0
            self.make_all_due(started)
        number, repeat_at = self._unit_of.get(unit.sources[0]), self._repeat_at.pop(unit, started)
        if number is not None and self._units[number] is unit:
            # The unit's next slot that is at least half a brisk period after the request.
            period = self.period_of(unit)
            slot = (self._offset + number / len(self._units)) % 1.0 * period
            periods = (started + self._fast_period / 2 - slot) // period + 1
            due = max(slot + periods * period, started + pause)
            self._set_due_time(number, min(due, repeat_at) if repeat_at > started else due)

    def record_outage(self, unit: ReadUnit, now: float, retry_after: float) -> None:
        """Schedule the next attempt after Vault as a whole gave no answer.

        Args:
            retry_after: Vault's ``Retry-After``, in seconds.
        """
        if retry_after:
            self.pause_until(now + retry_after)
        # Requests that were in flight when the outage began count as one failure.
        if not self.is_vault_unavailable or self._probing:
            self._failures += 1
            pause = backoff_delay(
                self._failures, 2 * self._fast_period, max(self._fast_period, LONGEST_PAUSE)
            )
            self.resumes_at = now + pause
        self.resumes_at = max(self.resumes_at, self._not_before)
        self.is_vault_unavailable, self._probing = True, False
        number = self._unit_of.get(unit.sources[0])
        if number is not None:
            self._set_due_time(number, now)

    def pause_until(self, until: float) -> None:
        """Send no request before ``until``."""
        self._not_before = max(self._not_before, until)

    def retry_by(self, when: float) -> None:
        """During an outage, retry by ``when``, but not before Vault's ``Retry-After``."""
        if self.is_vault_unavailable:
            self.resumes_at = min(self.resumes_at, max(when, self._not_before))

    def prioritize(self, sources: Iterable[Source]) -> None:
        """Give these sources priority among the due ones, until the next call."""
        self._preferred = {self._unit_of[s] for s in sources if s in self._unit_of}
        self._preferred_heap = self._heap_of(self._preferred)

    def read_by(self, sources: Iterable[Source], when: float, *, first: bool = True) -> None:
        """Read these sources by ``when``; a request in flight that is older does not count.

        Args:
            first: Whether they get priority over other due units.
        """
        for source in sources:
            number = self._unit_of.get(source)
            if number is None:
                continue
            if first:
                self._wanted.add(number)
            if number not in self._due:
                unit = self._units[number]
                self._repeat_at[unit] = max(when, self._repeat_at.get(unit, when))
            elif self._due[number] > when:
                self._set_due_time(number, when)

    def make_all_due(self, now: float) -> None:
        """Make every unit due that is not in flight, in the order of the units.

        This also applies during an outage, but not before Vault's ``Retry-After``.
        """
        self.retry_by(now)
        for number in self._due:
            self._due[number] = now
        self._heap, self._preferred_heap = self._heap_of(self._due), self._heap_of(self._preferred)

    def set_units(
        self, units: Sequence[ReadUnit], period: float, brisk: float | None = None
    ) -> None:
        """Replace the units; each source keeps its due time.

        A unit in flight stays in flight, so that a list of very many folders is not started twice.
        """
        due = {
            s: self._due[n] for n, unit in enumerate(self._units) for s in unit if n in self._due
        }
        wanted, preferred = (
            [s for n in numbers for s in self._units[n]]
            for numbers in (self._wanted, self._preferred)
        )
        in_flight = {id(unit) for n, unit in enumerate(self._units) if n not in self._due}
        self.period, self._fast_period = period, brisk or period
        self._rebuild(units, due, in_flight)
        self._wanted.update(self._unit_of[s] for s in wanted if s in self._unit_of)
        self.prioritize(preferred)

    def _rebuild(
        self,
        units: Sequence[ReadUnit],
        due: dict[Source, float],
        in_flight: Collection[int] = frozenset(),
    ) -> None:
        self._units = list(units)
        self._unit_of = {source: n for n, unit in enumerate(units) for source in unit}
        self._wanted: set[int] = set()
        self._due = {
            n: min(due.get(source, 0.0) for source in unit)
            for n, unit in enumerate(units)
            if id(unit) not in in_flight
        }
        self._heap = self._heap_of(self._due)
        self.prioritize(())

    def _heap_of(self, numbers: Iterable[int]) -> list[tuple[float, int]]:
        return sorted((self._due[number], number) for number in numbers if number in self._due)

    def _index_due_first(self, heap: list[tuple[float, int]]) -> int | None:
        """Return the index of the heap's unit that is due first, if any."""
        while heap and self._due.get(heap[0][1]) != heap[0][0]:
            heapq.heappop(heap)
        return heap[0][1] if heap else None

    def _set_due_time(self, number: int, when: float) -> None:
        self._due[number] = when
        heapq.heappush(self._heap, (when, number))
        if number in self._preferred:
            heapq.heappush(self._preferred_heap, (when, number))


def poll_period_per_path(interval: float | None, units: int, max_rps: float) -> float:
    """Return the seconds between two requests for one path.

    For ``auto``, ``poll_periods_for`` may lengthen the result.

    Args:
        interval: The configured value. None: as often as half of ``max_rps`` allows, with
            ``SHORTEST_PERIOD`` and ``LONGEST_PERIOD`` as limits.
        units: Number of requests needed to read everything.
    """
    least = units / (max_rps * MAX_POLL_SHARE_OF_RPS)
    if interval is None:
        interval = min(max(units / (max_rps / 2), SHORTEST_PERIOD), LONGEST_PERIOD)
    return max(interval, least)


def seconds_between_tree_listings(
    requests: int, units: int, period: float, max_rps: float
) -> float:
    """Return the seconds between two listings of trees, which use the rate that polls leave.

    That is at least a third of the rate; see ``request_count_including_listings``.

    Args:
        requests: Number of requests that all listings take.
        units: As for ``poll_period_per_path``, which returned the period.
    """
    most = max_rps * MAX_POLL_SHARE_OF_RPS
    return requests / max(most - units / period, most / 3)


def request_count_including_listings(units: int, requests: int) -> int:
    """Return the request count that sets the period; listings make up at most a third of it.

    So a tree with very many folders is listed rarely, and does not slow down other paths.
    """
    return units + min(requests, units // 2)


SHORTEST_PERIOD = 1.0
LONGEST_PERIOD = 30.0
MAX_POLL_SHARE_OF_RPS = 0.75
"""Largest share of ``max_rps`` for polling; the rest is for leases."""
