"""Builds the list of a secret's latest rotations for the status page, and their timeline.

The timeline has a horizontal lane for each version, and a band where two versions overlap in time.
Events are minutes or months apart, so distances on the axis grow with the logarithm of the time.
"""

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from itertools import accumulate, pairwise
from math import inf, log1p

from bridge.model.stored.history import TimeSpan, VersionHistory, without_quarantines_from_adoption
from bridge.model.stored.secret_version import SecretVersion
from bridge.model.text.times import parse_seconds, parse_seconds_or_none, two_unit_duration
from bridge.model.vault.view import writer_of
from bridge.model.versions.documents import KvDocument
from bridge.model.versions.overlap import LiveVersions, overlaps
from bridge.model.versions.source import Source
from bridge.report.page.times import ago
from bridge.report.page.view import (
    OverlapBand,
    Rotation,
    Timeline,
    TimelineLane,
    TimelineSegment,
    TimelineTick,
)

MAX_ROTATIONS_SHOWN = 6
"""Maximum number of rotations shown for one secret."""


def rotations_of(
    versions: Sequence[SecretVersion], paths: Mapping[Source, object], in_use: Collection[str] = ()
) -> tuple[Rotation, ...]:
    """Return a secret's latest rotations for the status page, newest first.

    Args:
        versions: Mirrored versions of one secret, newest first.
        paths: Vault's document for each path that was read.
        in_use: Ids of the Docker secrets that tasks have.
    """
    versions = without_quarantines_from_adoption(versions)
    steps = _versions_in_use_over_time(versions[: MAX_ROTATIONS_SHOWN + 1][::-1], in_use)
    overlap = {window.rotation: TimeSpan(window.begin, window.end) for window in overlaps(steps)}
    return tuple(
        _rotation_of(version, overlap.get(version.id), paths.get(version.identity.source))
        for version in versions[:MAX_ROTATIONS_SHOWN]
    )


def _versions_in_use_over_time(
    versions: Sequence[SecretVersion], in_use: Collection[str]
) -> Iterator[LiveVersions]:
    """Yield the set of versions in use, for each time at which that set changed, oldest first.

    Version numbers may repeat, so versions are identified by their index.
    """
    lifetimes = {}
    for index, version in enumerate(versions):
        lifetime = VersionHistory(version).lifetime(
            versions[index + 1 :], in_use=version.id in in_use
        )
        if lifetime.since or not index:  # else no service is known to have had it
            lifetimes[index] = lifetime.since, lifetime.until or inf
    starts = {since: index for index, (since, _) in lifetimes.items()}
    for at in sorted({at for lifetime in lifetimes.values() for at in lifetime} - {inf}):
        live = frozenset(
            index for index, (since, until) in lifetimes.items() if since <= at < until
        )
        yield LiveVersions(at, live, versions[max(live, default=0)].id, starts.get(at))


def _rotation_of(version: SecretVersion, overlap: TimeSpan | None, document: object) -> Rotation:
    history, identity = VersionHistory(version), version.identity
    in_vault = document.versions.get(identity.version) if isinstance(document, KvDocument) else None
    writer = ""
    if in_vault and in_vault.created == identity.created:  # else Vault has reused the number
        writer = writer_of(dict(in_vault.created_by))
    return Rotation(
        version=version,
        by=writer,
        created=parse_seconds(identity.created, version.created),
        begun=history.started_at,
        good=parse_seconds_or_none(version.confirmed),
        retired_at=history.out_of_use_at,
        both=overlap,
    )


WIDTH = 460.0
_LEFT = 38.0
_RIGHT = WIDTH - 10.0
_LANE_HEIGHT = 26.0
_TOP = 6.0
_BAR_HEIGHT = 10.0
_MIN_STEP = 1.2
"""Smallest distance between two events, in units of the logarithm."""

_LETTER_WIDTH = 7.5
_LONGEST_LABEL = 22
"""Maximum number of letters in a lane's label. The table of rotations has the whole name."""

_TICK_WIDTH = 74.0
"""Width of a tick's label."""

Axis = Callable[[float], float]


def timeline_of(rotations: Sequence[Rotation], now: float) -> Timeline | None:
    """Return the drawing of a secret's rotations over time; None if there are no rotations.

    Args:
        rotations: Newest first. Each gets one row of the drawing, in this order.
    """
    if not rotations:
        return None
    times = sorted(
        {time for rotation in rotations for time in _event_times(rotation) if time < now} | {now}
    )
    longest = max(len(_timeline_lane_label(rotation)) for rotation in rotations)
    axis = _time_axis(times, left=max(_LEFT, _LETTER_WIDTH * (longest + 1)))
    lanes = tuple(
        _timeline_lane(rotation, index, axis, now) for index, rotation in enumerate(rotations)
    )
    bands = tuple(
        _overlap_band(rotation.both, index, axis, now)
        for index, rotation in enumerate(rotations)
        if rotation.both
    )
    bottom = _TOP + _LANE_HEIGHT * len(lanes)
    creations = sorted({rotation.created for rotation in rotations if rotation.created < now})
    return Timeline(WIDTH, bottom + 18.0, lanes, bands, _time_axis_ticks(creations, axis, now))


def _event_times(rotation: Rotation) -> list[float]:
    milestones = (
        rotation.created,
        rotation.version.created,
        rotation.begun,
        rotation.good,
        rotation.retired_at,
    )
    overlap = rotation.both
    bounds = (overlap.since, overlap.until) if overlap else ()
    return [time for time in (*milestones, *bounds) if time]


def _timeline_lane_label(rotation: Rotation) -> str:
    name = rotation.version.name.short
    # The names of a secret's versions differ at the end.
    return name if len(name) <= _LONGEST_LABEL else f"…{name[1 - _LONGEST_LABEL :]}"


def _time_axis(times: Sequence[float], left: float) -> Axis:
    """Return a function that maps a time to its x coordinate."""
    steps = (max(_MIN_STEP, log1p(later - sooner)) for sooner, later in pairwise(times))
    *passed, total = accumulate(steps, initial=0.0)
    positions = {
        time: left + (_RIGHT - left) * distance / total
        for time, distance in zip(times, passed, strict=False)
    }
    return lambda time: positions.get(time, _RIGHT)


def _timeline_lane(rotation: Rotation, index: int, axis: Axis, now: float) -> TimelineLane:
    """Return a version's row in the timeline, with a bar for each phase: created, rolling, good."""
    last = rotation.retired_at or now
    rolled = rotation.begun or rotation.good or last
    good = rotation.good or last
    parts = ((rotation.created, rolled, "made"), (rolled, good, "rolled"), (good, last, "kept"))
    segments = tuple(
        TimelineSegment(axis(since), round(axis(until) - axis(since), 1), css_class)
        for since, until, css_class in parts
        if axis(until) > axis(since)
    )
    y = _TOP + _LANE_HEIGHT * index + (_LANE_HEIGHT - _BAR_HEIGHT) / 2
    return TimelineLane(_timeline_lane_label(rotation), y, segments, rotation.version.quarantined)


def _overlap_band(overlap: TimeSpan, index: int, axis: Axis, now: float) -> OverlapBand:
    """Return the box that marks on the timeline when two versions were both valid or in use.

    The box covers two rows: the newer version's row at ``index``, and the older version's below it.
    """
    left, right = axis(overlap.since), axis(overlap.until or now)
    return OverlapBand(
        x=round(left, 1),
        width=round(max(2.0, right - left), 1),
        y=_TOP + _LANE_HEIGHT * index + 2.0,
        height=_LANE_HEIGHT * 2 - 4.0,
        text=two_unit_duration((overlap.until or now) - overlap.since),
    )


def _time_axis_ticks(
    creations: Sequence[float], axis: Axis, now: float
) -> tuple[TimelineTick, ...]:
    """Return the labels of the time axis: "now", and the times at which versions were created.

    They are placed from right to left, and a label that would overlap its neighbour is skipped.
    """
    ticks = [TimelineTick(_RIGHT, "now", "end")]
    for time in reversed(creations):
        x = axis(time)
        room = _TICK_WIDTH if len(ticks) > 1 else _TICK_WIDTH * 0.6
        if ticks[-1].x - x >= room:
            ticks.append(
                TimelineTick(round(x, 1), ago(now - time), "middle" if x > _LEFT + 20 else "start")
            )
    return tuple(ticks)
