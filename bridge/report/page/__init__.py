"""The status page: a cycle's observations and decisions, as one self-contained document.

``page_of`` builds a frozen view, and ``render`` turns it into HTML. Both are pure: the time is an
argument.

The page is one document without a framework, so that it can be audited. A content security policy
is the second defence after escaping. Its links use Vault's older UI paths, which all versions
accept.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from urllib.parse import parse_qs

from bridge import __version__
from bridge.report.http.answers import Known
from bridge.report.page.rows import Scene, details_of, rows_of
from bridge.report.page.summary import banners, causes, facts, headline
from bridge.report.page.view import Cause, PageView, Query, Row, Section, Standing, Tone

ALL_DETAILS = 40
"""Maximum number of rows for which all details are included; beyond it, only requested ones are."""

_TITLES = {
    Standing.NEEDS: "Needs attention",
    Standing.MOVES: "Rolling",
    Standing.WAITS: "Waiting",
    Standing.CURRENT: "Current",
}
_MIN_ROWS_FOR_CAUSES = 4
"""Number of rows from which a section counts their reasons in its heading."""


def page_of(bridge_state: Known, query: Query) -> PageView:
    """Return the whole page: the worst secrets first, and equals in the configuration's order."""
    report = bridge_state.seen
    scene = Scene.of(bridge_state)
    conditions = (
        {c.name: c for c in report.plan.conditions} if scene and report and report.plan else {}
    )
    rows = rows_of(conditions.values(), scene) if scene else []
    rows.sort(key=lambda row: row.look.rank)
    shown = [row for row in matching(rows, query) if query.standing in (None, row.standing)]
    all_details = len(shown) <= ALL_DETAILS
    if scene:
        shown = [
            replace(row, details=details_of(conditions[row.name], scene))
            if all_details or row.name in query.open
            else row
            for row in shown
        ]
    summary = headline(bridge_state, rows)
    return PageView(
        instance=bridge_state.desired.instance,
        version=__version__,
        now=bridge_state.now,
        tone=summary.tone,
        headline=summary.text,
        detail=summary.detail,
        banners=tuple(sorted(banners(bridge_state), key=lambda banner: banner.tone != Tone.BAD)),
        facts=tuple(facts(bridge_state)),
        sections=tuple(_section(standing, rows, shown) for standing in Standing),
        total=len(rows),
        query=query,
        all_details=all_details,
    )


def _section(standing: Standing, rows: Iterable[Row], shown: Iterable[Row]) -> Section:
    section_rows = tuple(row for row in shown if row.standing == standing)
    shows_causes = standing != Standing.CURRENT and len(section_rows) >= _MIN_ROWS_FOR_CAUSES
    return Section(
        standing=standing,
        title=_TITLES[standing],
        count=sum(row.standing == standing for row in rows),
        rows=section_rows,
        causes=tuple(Cause(*pair) for pair in causes(section_rows).items()) if shows_causes else (),
    )


_MAX_SEARCH_LENGTH = 200
_MAX_QUERY_LENGTH = 8192
_MAX_OPEN_ROWS = 50


def read_query(text: str) -> Query:
    """Parse a query string, ignoring unknown or invalid parameters.

    Args:
        text: The query string, undecoded and without the ``?``.
    """
    parameters = parse_qs(text) if len(text) <= _MAX_QUERY_LENGTH else {}
    requested = parameters.get("state", [""])[-1]
    return Query(
        text=parameters.get("q", [""])[-1].strip()[:_MAX_SEARCH_LENGTH],
        standing=Standing(requested) if requested in set(Standing) else None,
        open=frozenset(parameters.get("open", [])[:_MAX_OPEN_ROWS]),
    )


def matching(rows: Iterable[Row], query: Query) -> tuple[Row, ...]:
    """Return the rows that contain every word of the search, whatever their standing."""
    words = query.text.lower().split()
    return tuple(row for row in rows if all(word in row.text for word in words))
