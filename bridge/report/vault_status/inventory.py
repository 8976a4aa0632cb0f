"""Judges the rows of ``list`` by their instance's heartbeat. Pure.

A row keeps its state only if a running bridge vouches for it. All times are Vault's.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from math import inf

from bridge.errors import Exit
from bridge.model.reasons import NOT_CONFIGURED, UNREACHABLE, Reason, State
from bridge.model.text.times import moment
from bridge.report.vault_status.documents import INDEX, SECRETS, Page, Row
from bridge.report.vault_status.pages import row_of
from bridge.report.vault_status.verdict import (
    UPDATING,
    Instance,
    Result,
    Verdict,
    judge_absence,
    judge_outdated,
)

RUNNING, ABSENT, UNCONFIRMED = "Running", "Absent", "Unconfirmed"
"""The states of an instance. The last two replace the state of its rows."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Listing:
    """One instance with its rows, sorted by name.

    Attributes:
        message: Why the state is not ``RUNNING``.
        reported: The time of its last heartbeat, seconds since the epoch.
        last_request: The answer to the latest request in Vault, or why none is read; else empty.
    """

    name: str
    state: str
    message: str = ""
    to_do: str = ""
    host: str | None = None
    reported: float | None = None
    last_request: str = ""
    rows: tuple[Row, ...] = ()


def from_pages(name: str, instance: Instance, pages: Sequence[Page]) -> Listing:
    """Return the listing of a bridge that writes pages, given a complete set of them."""
    is_vouched_for = instance.heartbeat and instance.heartbeat.pages == len(pages)
    rows = (row for page in pages for row in page.rows)
    return _listing(name, instance, rows, None if is_vouched_for else UPDATING)


def from_documents(name: str, instance: Instance) -> Listing:
    """Return the listing of an instance without pages, from the document of each secret."""
    heartbeat, index = instance.heartbeat, instance.index
    rows = []
    for secret, status in instance.secrets.items():
        row = row_of(secret, status) if status else Row(secret=secret, state=UNCONFIRMED)
        if not (status and heartbeat and heartbeat.vouches_for(SECRETS + secret)):
            verdict = judge_outdated(heartbeat, SECRETS + secret)
            row = _distrusted(row, UNCONFIRMED, verdict, instance.now)
        rows.append(row)
    for secret, reason in index.unresolved.items() if index else ():
        summary = f"it is not mirrored ({reason})"
        row = Row(secret=secret, state=State.HELD, reason=reason, overdue=False, summary=summary)
        rows.append(row)
    is_whole = index and heartbeat and heartbeat.vouches_for(INDEX)
    return _listing(name, instance, rows, None if is_whole else judge_outdated(heartbeat, INDEX))


def _listing(name: str, instance: Instance, rows: Iterable[Row], doubt: Verdict | None) -> Listing:
    heartbeat, absence = instance.heartbeat, judge_absence(instance)
    listing = Listing(
        name=name,
        state=RUNNING,
        host=heartbeat.host if heartbeat else None,
        reported=instance.now - instance.age if heartbeat else None,
        rows=tuple(sorted(rows, key=lambda row: row.secret)),
    )
    verdict = absence or doubt
    if verdict is None:
        return listing
    state = ABSENT if absence else UNCONFIRMED
    rows = tuple(_distrusted(row, state, verdict, instance.now) for row in listing.rows)
    return replace(listing, state=state, message=verdict.message, to_do=verdict.to_do, rows=rows)


def _distrusted(row: Row, state: str, verdict: Verdict, now: float) -> Row:
    """Keep a row's last known versions and dates, and nothing that says it is well."""
    overdue = row.overdue or moment(row.overdue_at or "", inf) <= now
    return replace(
        row,
        state=state,
        reason="",
        overdue=overdue or None,
        summary=verdict.message,
        message="",
        to_do=verdict.to_do,
        next_step=None,
    )


def without_status(name: str, verdict: Verdict) -> Listing:
    """Return the listing of an instance of which nothing can be read."""
    state = ABSENT if verdict.result == Result.AWAY else UNCONFIRMED
    return Listing(name=name, state=state, message=verdict.message, to_do=verdict.to_do)


def only_overdue(listing: Listing) -> Listing:
    """Keep the rows that are overdue, or may be. An absent instance is reported as a whole."""
    shown = (True, None) if listing.state == RUNNING else (True,)
    return replace(listing, rows=tuple(row for row in listing.rows if row.overdue in shown))


def rows_of(listing: Listing) -> tuple[Row, ...]:
    """Return the rows to print: an instance that cannot be trusted gets at least one."""
    if listing.rows or listing.state == RUNNING:
        return listing.rows
    return (Row(secret="", state=listing.state, summary=listing.message, to_do=listing.to_do),)


def exit_code(listings: Iterable[Listing]) -> Exit:
    """Return the highest code of any printed row."""
    codes = (code_of(row) for listing in listings for row in rows_of(listing))
    return max(codes, default=Exit.DONE)


def code_of(row: Row) -> Exit:
    """Return a row's exit code: as of ``status``, but an overdue secret counts as held."""
    if row.state == State.DEGRADED and row.reason == Reason.ROLL_FAILED:
        return Exit.ROLL_FAILED
    if row.reason in UNREACHABLE or row.state in (ABSENT, UNCONFIRMED):
        return Exit.UNREACHABLE
    is_well = row.state in (State.SYNCED, State.ROLLING) or row.reason in NOT_CONFIGURED
    return Exit.DONE if is_well and not row.overdue else Exit.HELD
