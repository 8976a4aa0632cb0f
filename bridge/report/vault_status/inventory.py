"""Builds the rows of ``list``, and writes them as a table, as JSON and as CSV.

Say that a row was written as `Synced`, and the bridge has stopped since. ``list`` then shows
`Absent`: a row keeps its state only if a running bridge says that the row is up to date.

All times come from Vault's clock.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, fields, replace
from math import inf
from typing import Any

from rich.console import Console
from rich.table import Column
from rich.text import Text

from bridge import encode
from bridge.errors import Exit
from bridge.model.reasons import NOT_CONFIGURED, UNREACHABLE, Reason, State
from bridge.model.text.names import abbreviated_list
from bridge.model.text.times import (
    parse_seconds,
    parse_seconds_or_none,
    rounded_duration_text,
    timestamp,
)
from bridge.report.terminal.rows import (
    FAILED,
    HELD,
    ROLLING,
    new_table,
    print_table,
    print_wrapped,
)
from bridge.report.vault_status.documents import INDEX, SECRETS, RowPage, SecretRow
from bridge.report.vault_status.explanation import summary_with_message
from bridge.report.vault_status.pages import row_of
from bridge.report.vault_status.verdict import (
    UPDATING,
    InstanceDocuments,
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


def with_only_overdue_rows(listing: InstanceListing) -> InstanceListing:
    """Return the listing with only the secrets that are overdue for rotation.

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


_FIELDS = tuple(field.name for field in fields(SecretRow) if field.name != "running_outside_vault")

COLUMNS = ("instance", *_FIELDS)
"""The columns of CSV, and the keys of a secret in JSON."""

_TITLES = ("INSTANCE", "SECRET", "SOURCE", "VERSION", "AGE", "STATE", "EXPIRES", "NEXT STEP")


def json_of(listings: Sequence[InstanceListing]) -> dict[str, Any]:
    """Return the JSON document that ``list --json`` prints."""
    instances = [
        {
            "name": listing.name,
            "state": listing.state,
            "message": listing.message,
            "to_do": listing.to_do,
            "last_request": listing.last_request,
            "host": listing.host,
            "reported": timestamp(listing.reported) if listing.reported else None,
        }
        for listing in listings
    ]
    secrets = [_row_as_dict(listing, row) for listing in listings for row in listing.rows]
    return {"exit_code": listings_exit_code(listings), "instances": instances, "secrets": secrets}


def csv_of(listings: Sequence[InstanceListing]) -> str:
    """Return the rows of ``list`` as CSV, with a header line."""
    records = (_row_as_dict(listing, row) for listing in listings for row in rows_of(listing))
    return encode.csv_text([COLUMNS, *(map(_csv_cell, record.values()) for record in records)])


def _row_as_dict(listing: InstanceListing, row: SecretRow) -> dict[str, object]:
    return {"instance": listing.name, **{name: getattr(row, name) for name in _FIELDS}}


def notes_on_max_age(listings: Sequence[InstanceListing]) -> Iterator[str]:
    """Yield a line for each instance that names its secrets without ``max_age``.

    Those secrets are never reported as overdue, however old they are.
    """
    for listing in listings:
        if listing.state != RUNNING:
            continue
        # A secret without a version has no deadline even with `max_age`.
        dated = (row for row in listing.rows if row.created and row.overdue is False)
        names = [row.secret for row in dated if row.overdue_at is None]
        if names:
            note = (
                f"Not checked in {listing.name}, since no `max_age` is set: "
                f"{abbreviated_list(names)}."
            )
            yield encode.line(note)


def print_listings(listings: Sequence[InstanceListing], console: Console, now: float) -> None:
    """Print the table of ``list``, and below it the cause and next steps of each problem."""
    *facts, step = _TITLES
    table = new_table(
        *(Column(t, no_wrap=True, justify="right" if t == "AGE" else "left") for t in facts),
        # A long step is wrapped, or the whole column would be dropped for lack of room.
        Column(step, max_width=console.width // 3, overflow="fold"),
    )
    for listing in listings:
        for row in rows_of(listing):
            table.add_row(*_table_cells(listing, row, now))
    # With one instance its name says nothing. The whole step is below the table.
    spare = ("SOURCE", *(() if listings[1:] else ("INSTANCE",)), "AGE", "NEXT STEP", "EXPIRES")
    print_table(table, console, spare=spare)
    lines = [line for listing in listings for line in _problem_lines(listing)]
    for line in ["", *lines] if lines else ():
        print_wrapped(line, console)


def _table_cells(listing: InstanceListing, row: SecretRow, now: float) -> list[Text]:
    # The running version, and Vault's if that differs: `v1 -> v2`.
    versions = [f"v{n}" for n in (row.running_version, row.vault_version) if n is not None]
    if row.running_outside_vault:
        versions[:1] = [row.running_outside_vault]
    created = parse_seconds_or_none(row.created or "")
    state = row.state
    if row.overdue:
        state = "Overdue" if row.state == State.SYNCED else f"{row.state}, overdue"
    texts = (
        listing.name,
        row.shown_name,
        row.source,
        " -> ".join(dict.fromkeys(versions)),
        rounded_duration_text(now - created) if created else "",
        f"{state}, unchecked" if row.unchecked else state,
        _expiry_text(row, now),
        _next_step_cell(row, now),
    )
    cells = [Text(encode.line(text) or "-") for text in texts]
    if code := row_exit_code(row):
        cells[_TITLES.index("STATE")].style = HELD if code == Exit.HELD else FAILED
    elif row.state == State.ROLLING:
        cells[_TITLES.index("STATE")].style = ROLLING
    return cells


def _expiry_text(row: SecretRow, now: float) -> str:
    expires = parse_seconds_or_none(row.expires or "")
    if expires is None:
        return ""
    if expires > now:
        return f"in {rounded_duration_text(expires - now)}"
    return "now" if expires > now - 60 else "expired"  # it may be rounded down to the minute


def _next_step_cell(row: SecretRow, now: float) -> str:
    if row.next_step:
        return row.next_step
    if row.state in (ABSENT, UNCONFIRMED) or _needs_action(row):
        return "see below" if row.to_do else ""
    if row.state == State.ROLLING:
        return "wait"
    overdue_at = parse_seconds_or_none(row.overdue_at or "")
    if row.state == State.SYNCED and overdue_at and overdue_at > now:
        return f"rotate within {rounded_duration_text(overdue_at - now)}"
    return ""


def _needs_action(row: SecretRow) -> bool:
    """Return whether somebody has to act on a row's secret. Optional advice does not count."""
    return bool(row.to_do if row.next_step is None else row.next_step)


def _problem_lines(listing: InstanceListing) -> Iterator[str]:
    if listing.state != RUNNING:
        note = " Its rows show what it last reported." if listing.rows else ""
        yield f"{listing.name} is {listing.state.lower()}: {listing.message}.{note}"
        if listing.to_do:
            yield f"  To do: {listing.to_do}"
        return
    alike: dict[tuple[str, str], list[str]] = {}
    for row in listing.rows:
        explanation = summary_with_message(row.summary, row.message, row.state)
        if row.overdue is None and row.reason:
            explanation += ". Its status does not say whether it is overdue"
        if _needs_action(row) or row.overdue is None or row_exit_code(row):
            name = f"{listing.name}/{row.shown_name}" if row.secret else listing.name
            alike.setdefault((explanation, row.to_do), []).append(name)
    for (explanation, to_do), names in alike.items():
        yield f"{abbreviated_list(names)}: {explanation}"
        if to_do:
            yield f"  To do: {to_do}"
    yield from _notes(listing)


def _notes(listing: InstanceListing) -> Iterator[str]:
    synced = (row for row in listing.rows if row.state == State.SYNCED and row.vault_version)
    if idle := [row.secret for row in synced if row.running_version is None]:
        yield f"{listing.name}: no running task has {abbreviated_list(idle)}."
    if listing.last_request:
        yield f"{listing.name}: {listing.last_request}"


def _csv_cell(value: object) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    return "" if value is None else str(value)
