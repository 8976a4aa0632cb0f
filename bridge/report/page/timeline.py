"""Draws a secret's rotations: a lane for each version, and a band for periods with two versions.

There are minutes between some events and months between others. So the distance on the axis grows
with the logarithm of the time. The exact figures are beside the drawing.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from itertools import pairwise
from math import log1p

from bridge.model.stored.history import Span
from bridge.report.page.times import ago, span
from bridge.report.page.view import Band, Lane, Rotation, Segment, Tick, Timeline

WIDTH = 460.0
_LEFT = 38.0
_RIGHT = WIDTH - 10.0
_LANE = 26.0
_TOP = 6.0
_BAR = 10.0
_LEAST = 1.2
"""Smallest distance between two events, in units of the logarithm."""

_APART = 74.0
"""Width of the text of a tick."""

Axis = Callable[[float], float]


def timeline_of(rotations: Sequence[Rotation], now: float) -> Timeline | None:
    """Return the drawing; None if there is nothing to draw.

    Args:
        rotations: Newest first, like their lanes.
    """
    if not rotations:
        return None
    times = sorted({time for each in rotations for time in _times(each) if time < now} | {now})
    axis = _axis(times)
    lanes = tuple(_lane(each, n, axis, now) for n, each in enumerate(rotations))
    bands = tuple(_band(each.both, n, axis, now) for n, each in enumerate(rotations) if each.both)
    bottom = _TOP + _LANE * len(lanes)
    made = sorted({each.created for each in rotations if each.created < now})
    return Timeline(WIDTH, bottom + 18.0, lanes, bands, _ticks(made, axis, now))


def _times(rotation: Rotation) -> list[float]:
    own = (rotation.created, rotation.mirrored, rotation.begun, rotation.good, rotation.ended)
    both = rotation.both
    ends = (both.since, both.until) if both else ()
    return [time for time in (*own, *ends) if time]


def _axis(times: Sequence[float]) -> Axis:
    """Return the position of each time."""
    steps = [max(_LEAST, log1p(later - sooner)) for sooner, later in pairwise(times)]
    whole = sum(steps)
    places = {times[0]: _LEFT if steps else _RIGHT}
    passed = 0.0
    for time, step in zip(times[1:], steps, strict=True):
        passed += step
        places[time] = _LEFT + (_RIGHT - _LEFT) * passed / whole
    return lambda time: places.get(time, _RIGHT)


def _lane(rotation: Rotation, number: int, axis: Axis, now: float) -> Lane:
    """Draw a version: created, mirrored, rolled, good, until its end."""
    end = rotation.ended or now
    rolled = rotation.begun or rotation.good or end
    good = rotation.good or end
    parts = ((rotation.created, rolled, "made"), (rolled, good, "rolled"), (good, end, "kept"))
    segments = tuple(
        Segment(axis(since), round(axis(until) - axis(since), 1), look)
        for since, until, look in parts
        if axis(until) > axis(since)
    )
    y = _TOP + _LANE * number + (_LANE - _BAR) / 2
    return Lane(rotation.version, y, segments, rotation.aside)


def _band(both: Span, number: int, axis: Axis, now: float) -> Band:
    """Draw a period across the lane of the newer version and that of the older one below it."""
    left, right = axis(both.since), axis(both.until or now)
    return Band(
        x=round(left, 1),
        width=round(max(2.0, right - left), 1),
        y=_TOP + _LANE * number + 2.0,
        height=_LANE * 2 - 4.0,
        text=span((both.until or now) - both.since),
    )


def _ticks(made: Sequence[float], axis: Axis, now: float) -> tuple[Tick, ...]:
    """Return when versions were created in Vault, from now backwards, as far as there is room."""
    found = [Tick(_RIGHT, "now", "end")]
    for time in reversed(made):
        x = axis(time)
        room = _APART if len(found) > 1 else _APART * 0.6
        if found[-1].x - x >= room:
            found.append(
                Tick(round(x, 1), ago(now - time), "middle" if x > _LEFT + 20 else "start")
            )
    return tuple(found)
