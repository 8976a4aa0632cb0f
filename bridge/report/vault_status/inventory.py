"""Builds the rows of ``list``, and marks those that may be out of date.

Say that a row was written as `Synced`, and the bridge has stopped since. ``list`` then shows
`Absent`: a row keeps its state only if a running bridge says that the row is up to date.

The module is pure. All times come from Vault's clock.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass, replace
from math import inf

from bridge.errors import Exit
from bridge.model.reasons import NOT_CONFIGURED, UNREACHABLE, Reason, State
from bridge.model.text.times import parse_seconds
from bridge.report.vault_status.documents import INDEX, SECRETS, RowPage, SecretRow
from bridge.report.vault_status.pages import row_of
from bridge.report.vault_status.verdict import (
    UPDATING,
    InstanceDocuments,
    WaitResult,
    WaitVerdict,
    absent_bridge_verdict,
    outdated_document_verdict,
)

RUNNING, ABSENT, UNCONFIRMED = "Running", "Absent", "Unconfirmed"
"""The states of an instance. The last two replace the state of its rows."""


@dataclass(frozen=True, kw_only=True, slots=True)
class InstanceListing:
    """The result of ``list`` for one instance: its state, and its secrets' rows sorted by name.

    Attributes:
        message: Why the state is not ``RUNNING``.
        reported: The time of its last heartbeat, seconds since the epoch.
        last_request: The bridge's answer to the latest request written to Vault, or why the bridge
            reads no requests; empty if there is neither.
    """

    name: str
    state: str
    message: str = ""
    to_do: str = ""
    host: str | None = None
    reported: float | None = None
    last_request: str = ""
    rows: tuple[SecretRow, ...] = ()


def listing_from_pages(
    name: str, instance: InstanceDocuments, pages: Sequence[RowPage]
) -> InstanceListing:
    """Build the result of ``list`` for an instance from the rows that its bridge stored in Vault.

    The rows are spread over several documents, called pages. ``pages`` must hold all of them.
    """
    is_vouched_for = instance.heartbeat and instance.heartbeat.pages == len(pages)
    rows = (row for page in pages for row in page.rows)
    return _listing_checked_against_heartbeat(
        name, instance, rows, None if is_vouched_for else UPDATING
    )


def listing_from_documents(name: str, instance: InstanceDocuments) -> InstanceListing:
    """Build the result of ``list`` for an instance from the status document of each secret.

    This is for an instance that has no ready-made pages of rows in Vault.
    """
    heartbeat, index = instance.heartbeat, instance.index
    rows = []
    for secret, status in instance.secrets.items():
        row = row_of(secret, status) if status else SecretRow(secret=secret, state=UNCONFIRMED)
        if not (status and heartbeat and heartbeat.confirms_up_to_date(SECRETS + secret)):
            verdict = outdated_document_verdict(heartbeat, SECRETS + secret)
            row = _as_unconfirmed_row(row, UNCONFIRMED, verdict, instance.now)
        rows.append(row)
    for secret, reason in index.unresolved.items() if index else ():
        summary = f"it is not mirrored ({reason})"
        row = SecretRow(
            secret=secret, state=State.HELD, reason=reason, overdue=False, summary=summary
        )
        rows.append(row)
    is_whole = index and heartbeat and heartbeat.confirms_up_to_date(INDEX)
    return _listing_checked_against_heartbeat(
        name, instance, rows, None if is_whole else outdated_document_verdict(heartbeat, INDEX)
    )


def _listing_checked_against_heartbeat(
    name: str, instance: InstanceDocuments, rows: Iterable[SecretRow], doubt: WaitVerdict | None
) -> InstanceListing:
    heartbeat, absence = instance.heartbeat, absent_bridge_verdict(instance)
    listing = InstanceListing(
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
    rows = tuple(_as_unconfirmed_row(row, state, verdict, instance.now) for row in listing.rows)
    return replace(listing, state=state, message=verdict.message, to_do=verdict.to_do, rows=rows)


def _as_unconfirmed_row(row: SecretRow, state: str, verdict: WaitVerdict, now: float) -> SecretRow:
    """Mark a row of ``list`` as possibly out of date, since the heartbeat does not confirm it.

    The row gets ``state``, and the message and advice of ``verdict``, which say why. The last known
    versions and dates stay. Anything that would say that the secret is fine is removed.
    """
    overdue = row.overdue or parse_seconds(row.overdue_at or "", inf) <= now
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


def unreadable_listing(name: str, verdict: WaitVerdict) -> InstanceListing:
    """Return the listing of an instance of which nothing can be read."""
    state = ABSENT if verdict.result == WaitResult.AWAY else UNCONFIRMED
    return InstanceListing(name=name, state=state, message=verdict.message, to_do=verdict.to_do)


def with_only_overdue_rows(listing: InstanceListing) -> InstanceListing:
    """Return the listing with only the secrets whose value is older than their ``max_age``.

    Secrets for which that is unknown are kept too, as long as the instance is ``Running``. If its
    bridge is absent or its status is out of date, they are dropped: the instance's own state then
    shows that its secrets are in doubt.
    """
    shown = (True, None) if listing.state == RUNNING else (True,)
    return replace(listing, rows=tuple(row for row in listing.rows if row.overdue in shown))


def rows_of(listing: InstanceListing) -> tuple[SecretRow, ...]:
    """Return the rows that ``list`` prints for an instance.

    An instance without rows gets one row with its own state and message, if its bridge is absent or
    its status is out of date.
    """
    if listing.rows or listing.state == RUNNING:
        return listing.rows
    return (
        SecretRow(secret="", state=listing.state, summary=listing.message, to_do=listing.to_do),
    )


def listings_exit_code(listings: Iterable[InstanceListing]) -> Exit:
    """Return the exit code of ``list``, which is the highest exit code of any printed row."""
    codes = (row_exit_code(row) for listing in listings for row in rows_of(listing))
    return max(codes, default=Exit.DONE)


def row_exit_code(row: SecretRow) -> Exit:
    """Return the exit code for one row of ``list``.

    It is the code that ``status`` gives for the same state, except that an overdue secret gets the
    code for held.
    """
    if row.state == State.DEGRADED and row.reason == Reason.ROLL_FAILED:
        return Exit.ROLL_FAILED
    if row.reason in UNREACHABLE or row.state in (ABSENT, UNCONFIRMED):
        return Exit.UNREACHABLE
    is_well = row.state in (State.SYNCED, State.ROLLING) or row.reason in NOT_CONFIGURED
    return Exit.DONE if is_well and not row.overdue else Exit.HELD
