"""The status page: a cycle's observations and decisions, as one self-contained document.

``page_of`` builds a frozen view, and ``render`` turns it into HTML. Both are pure: the time is an
argument.

The page is one document without a framework, so that it can be audited. A content security policy
is the second defence after escaping. Its links use Vault's older UI paths, which all versions
accept.
"""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import replace
from urllib.parse import parse_qs

from bridge import __version__
from bridge.model.cycle.conditions import Condition
from bridge.model.reporting.vitals import vault_problem_message
from bridge.report.http.answers import BridgeState
from bridge.report.page.rows import RowContext, details_of, rows_of
from bridge.report.page.summary import (
    bad_write_banner,
    banners,
    bridge_status_lines,
    headline,
    is_state_known,
)
from bridge.report.page.view import Attention, PageView, Query, Row, Section
from bridge.report.status.messages import shared_bad_writes

ALL_DETAILS = 40
"""Up to this many rows, the page has each row's details; above it, only those of opened rows."""

_TITLES = {
    Attention.NEEDS: "Needs attention",
    Attention.MOVES: "Rolling",
    Attention.WAITS: "Waiting",
    Attention.CURRENT: "Current",
}
_MAX_BANNERS_FOR_WRITES = 5
_MIN_ROWS_FOR_CAUSES = 4
"""From this many rows on, a section other than "Current" counts their reasons in its heading."""


def page_of(bridge_state: BridgeState, query: Query) -> PageView:
    """Return the content of the status page.

    The secrets in the worst state come first. Secrets with the same status icon keep the
    configuration's order.
    """
    report = bridge_state.last_report
    rows: list[Row] = []
    shown: list[Row] = []
    writes: list[Sequence[Condition]] = []
    if report and report.world and report.plan:
        context = RowContext(
            desired=bridge_state.desired,
            world=report.world,
            now=bridge_state.now,
            vault_away=bool(vault_problem_message(report.world.vault)),
            ui_address=bridge_state.settings.vault.ui_address,
        )
        writes = shared_bad_writes(report.plan.conditions)[:_MAX_BANNERS_FOR_WRITES]
        in_banner = {secret.name for secrets in writes for secret in secrets}
        rows = rows_of(report.plan, context, in_banner)
        rows.sort(key=lambda row: row.symbol.rank)
        shown = _rows_to_show(rows, query, context)
    all_banners = [*banners(bridge_state), *map(bad_write_banner, writes)]
    all_banners.sort(key=lambda banner: banner.tone.rank)
    return PageView(
        instance=bridge_state.desired.instance,
        version=__version__,
        now=bridge_state.now,
        is_known=is_state_known(bridge_state),
        rows_at=report.at if report else None,
        headline=headline(bridge_state, rows, all_banners),
        banners=tuple(all_banners),
        facts=tuple(bridge_status_lines(bridge_state)),
        sections=tuple(_section(standing, rows, shown) for standing in Attention),
        total=len(rows),
        query=query,
        all_details=len(shown) <= ALL_DETAILS,
    )


def _section(standing: Attention, rows: Iterable[Row], shown: Iterable[Row]) -> Section:
    section_rows = tuple(row for row in shown if row.standing == standing)
    shows_causes = standing != Attention.CURRENT and len(section_rows) >= _MIN_ROWS_FOR_CAUSES
    reasons = Counter(row.secret.reason for row in section_rows)
    return Section(
        standing=standing,
        title=_TITLES[standing],
        count=sum(row.standing == standing for row in rows),
        rows=section_rows,
        causes=dict(reasons.most_common()) if shows_causes else {},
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
        standing=Attention(requested) if requested in set(Attention) else None,
        open=frozenset(parameters.get("open", [])[:_MAX_OPEN_ROWS]),
    )


def _rows_to_show(rows: Iterable[Row], query: Query, context: RowContext) -> list[Row]:
    """Return the rows that match the query; with details if they are few, or opened."""
    words = query.text.lower().split()
    in_section = (row for row in rows if query.standing in (None, row.standing))
    shown = [row for row in in_section if all(word in row.search_text for word in words)]
    return [
        replace(row, details=details_of(row, context))
        if len(shown) <= ALL_DETAILS or row.secret.name in query.open
        else row
        for row in shown
    ]
