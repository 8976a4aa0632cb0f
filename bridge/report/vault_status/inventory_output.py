"""Writes the result of ``list`` as a table, as JSON and as CSV."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import fields
from typing import Any

from rich.console import Console
from rich.table import Table
from rich.text import Text

from bridge import encode
from bridge.errors import Exit
from bridge.model.reasons import State
from bridge.model.swarm.view import group_by_key
from bridge.model.text.times import parse_seconds_or_none, rounded_duration_text, timestamp
from bridge.report.terminal.rows import (
    FAILED,
    HELD,
    ROLLING,
    abbreviated_list,
    print_table,
    print_wrapped,
)
from bridge.report.vault_status.documents import SecretRow
from bridge.report.vault_status.explanation import summary_with_message
from bridge.report.vault_status.inventory import (
    ABSENT,
    RUNNING,
    UNCONFIRMED,
    InstanceListing,
    listings_exit_code,
    row_exit_code,
    rows_of,
)

_FIELDS = tuple(field.name for field in fields(SecretRow) if field.name != "running_outside_vault")

COLUMNS = ("instance", *_FIELDS)
"""The columns of CSV, and the keys of a secret in JSON."""

_TITLES = ("INSTANCE", "SECRET", "SOURCE", "VERSION", "AGE", "STATE", "REPLACE BY", "NEXT STEP")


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


def _csv_cell(value: object) -> str:
    if isinstance(value, bool):
        return "true" if value else "false"
    return "" if value is None else str(value)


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
    table = Table(box=None, pad_edge=False, header_style="bold")
    *facts, step = _TITLES
    for title in facts:
        table.add_column(title, no_wrap=True, justify="right" if title == "AGE" else "left")
    # A long step is wrapped, or the whole column would be dropped for lack of room.
    table.add_column(step, max_width=console.width // 3, overflow="fold")
    for listing in listings:
        for row in rows_of(listing):
            table.add_row(*_table_cells(listing, row, now))
    # With one instance its name says nothing. The whole step is below the table.
    spare = ("SOURCE", *(() if listings[1:] else ("INSTANCE",)), "AGE", "NEXT STEP", "REPLACE BY")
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
    troubled = (
        row
        for row in listing.rows
        if _needs_action(row) or row.overdue is None or row_exit_code(row)
    )
    alike = group_by_key(((_row_explanation(row), row.to_do), row.shown_name) for row in troubled)
    for (explanation, to_do), secrets in alike.items():
        names = [f"{listing.name}/{secret}" if secret else listing.name for secret in secrets]
        yield f"{abbreviated_list(names)}: {explanation}"
        if to_do:
            yield f"  To do: {to_do}"
    if listing.last_request:
        yield f"{listing.name}: {listing.last_request}"


def _row_explanation(row: SecretRow) -> str:
    text = summary_with_message(row.summary, row.message, row.state)
    if row.overdue is None and row.reason:
        return f"{text}. Its status does not say whether it is overdue"
    return text
