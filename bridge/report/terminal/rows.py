"""Prints rows, tables and text: laid out for a terminal, or one line each when piped."""

import math
import re
import textwrap
from collections.abc import Iterable
from dataclasses import dataclass
from itertools import accumulate

from rich.cells import cell_len
from rich.console import Console
from rich.measure import Measurement
from rich.segment import Segment, Segments
from rich.table import Column, Table
from rich.text import Text

from bridge import encode
from bridge.model.reasons import State

# Colours that can be read on dark and on light backgrounds.
# Yellow, cyan and green text is hard to read on white. So these colours are a background, below
# black text. Red is readable on both, so red text is shown reversed, which keeps its contrast.


DONE = "#000000 on green"
ROLLING = "#000000 on cyan"
HELD = "#000000 on yellow"
FAILED = "bold reverse red"

STYLE_BY_STATE = {
    State.SYNCED: "",
    State.ROLLING: ROLLING,
    State.HELD: HELD,
    State.DEGRADED: FAILED,
}
"""Style by state. A synced secret has no colour, so that the others stand out."""


_MAX_NAME_WIDTH = 40
"""Largest width of the column with names."""


@dataclass(frozen=True, slots=True)
class TerminalRow:
    """One line of output in three columns: a mark such as ``+``, a name, and a description.

    Attributes:
        mark: One or two letters before the name.
        style: Colour of the mark, such as ``DONE``.
    """

    mark: str
    name: str
    text: str
    style: str = ""


def print_rows(rows: Iterable[TerminalRow], console: Console) -> None:
    """Print one line for each row; without a terminal, lines are neither wrapped nor cut."""
    rows = [TerminalRow(r.mark, encode.line(r.name), encode.line(r.text), r.style) for r in rows]
    if not rows:
        return
    width = max(len(row.name) for row in rows if len(row.name) <= _MAX_NAME_WIDTH or row is rows[0])
    width = min(width, _MAX_NAME_WIDTH)
    if not console.is_terminal:
        for row in rows:
            line = f"  {row.mark} {row.name:<{width}}  {row.text}"
            console.print(Text(line.rstrip()), soft_wrap=True)
        return
    table = Table.grid(
        Column(no_wrap=True),
        Column(overflow="fold", max_width=_MAX_NAME_WIDTH),
        Column(overflow="fold"),
    )
    for row in rows:
        mark = Text.assemble("  ", (row.mark, row.style), " ")
        lines = wrapped(row.text, console.width - width - len("  x   "))
        table.add_row(mark, Text(f"{row.name}  "), Text("\n".join(lines)))
    console.print(table)


def print_table(table: Table, console: Console, spare: Iterable[str] = ()) -> None:
    """Print a table; without a terminal, lines are neither wrapped, cut nor padded.

    Args:
        spare: Titles of columns to drop, in this order, if the terminal is too narrow.
            If any are given, text is wrapped only in columns that have a ``max_width``.
    """
    if console.is_terminal:
        unlimited, width = console.options.update(max_width=_UNLIMITED_WIDTH), console.width
        for title in spare:
            if Measurement.get(console, unlimited, table).maximum <= width:
                break
            table = _without_column(table, title)
        if spare:  # let the terminal wrap a table that is still too wide: rich would cut names
            console.width = max(width, Measurement.get(console, unlimited, table).maximum)
        console.print(table)
        console.width = width
        return
    # rich's layout takes 2 ms for each row, and without a terminal nothing has to fit.
    columns = [_padded_cells(column) for column in table.columns]
    lines = ("  ".join(cells).rstrip() for cells in zip(*columns, strict=True))
    console.print(Segments(Segment(f"{line}\n") for line in lines), soft_wrap=True)


def _padded_cells(column: Column) -> list[str]:
    cells = [encode.line(str(cell)) for cell in (column.header, *column.cells)]
    width = max(map(cell_len, cells))
    pad = str.rjust if column.justify == "right" else str.ljust
    return [pad(cell, len(cell) + width - cell_len(cell)) for cell in cells]


def new_table(*columns: Column) -> Table:
    """Return a table without borders or rows."""
    return Table(*columns, box=None, pad_edge=False, header_style="bold")


def _without_column(table: Table, title: str) -> Table:
    columns = [column for column in table.columns if column.header != title]
    narrower = new_table(*(column.copy() for column in columns))
    for cells in zip(*(column.cells for column in columns), strict=True):
        narrower.add_row(*cells)
    return narrower


_UNLIMITED_WIDTH = 10_000
"""More columns than any table needs."""


def print_wrapped(text: str, console: Console, *, style: str = "") -> None:
    """Print a line of text. On a terminal it is wrapped between words, but never within a command.

    Further lines are indented a bit more than the first. Without a terminal, the line is not
    wrapped.
    """
    text = encode.line(text)
    if not console.is_terminal:
        console.print(Text(text, style=style), soft_wrap=True)
        return
    indent = " " * (len(text) - len(text.lstrip()))
    first, *rest = wrapped(text.strip(), console.width - len(indent) - len("  x"))
    for line in (f"{indent}{first}", *(f"{indent}  {line}" for line in rest)):
        console.print(Text(line, style=style), soft_wrap=True)


def wrapped(text: str, width: int) -> list[str]:
    """Return the lines of a text, which is wrapped between words, but never within a command."""
    protected = _COMMAND.sub(lambda command: command[0].replace(" ", _NO_BREAK), text)
    lines = textwrap.wrap(
        protected, max(width, _MIN_WIDTH), break_on_hyphens=False, break_long_words=False
    )
    return [line.replace(_NO_BREAK, " ") for line in lines] or [""]


_COMMAND = re.compile("`[^`]+`")
_NO_BREAK = "\0"
"""Replaces a space at which a line must not be broken."""

_MIN_WIDTH = 20
"""Smallest width at which wrapped text is still readable."""


def first_lines_that_fit(text: str, width: int, height: int) -> str:
    """Cut a text to the height of a terminal, and add a line that counts the omitted lines.

    Args:
        text: Output rendered for a terminal, with its colour codes.
        width: Columns of the terminal, which wraps longer lines.
        height: Rows to fill.
    """
    lines = text.removesuffix("\n").split("\n")
    rows = [max(1, math.ceil(Text.from_ansi(line).cell_len / width)) for line in lines]
    if sum(rows) <= height:
        return text
    kept = sum(filled < height for filled in accumulate(rows))
    return "\n".join([*lines[:kept], f"… {counted(len(lines) - kept, 'more line')}\n"])


def counted(count: int, noun: str) -> str:
    """Return a number with its noun: ``1 service``, ``2 services``."""
    return f"{count} {noun}{'' if count == 1 else 's'}"
