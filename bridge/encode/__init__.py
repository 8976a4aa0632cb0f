"""One encoder for each output format, so that untrusted text is never interpreted as markup.

The encoders here are pure. ``yaml`` and ``console`` need libraries and are imported separately.
"""

import csv
import io
import json
import re
import shlex
from collections.abc import Iterable

_CONTROL = re.compile(r"[\x00-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069\ud800-\udfff\ufffe\uffff]")
"""Characters that control a terminal, break or reorder a line, or are not valid in UTF-8 text."""


def line(text: str) -> str:
    r"""Return text for one line of a terminal or a comment, with ``\n``, ``\x1b`` etc. escaped.

    Backslashes are not escaped, so encoding twice changes nothing.
    """
    return _CONTROL.sub(lambda match: ascii(match[0])[1:-1], text)


def terminal(text: str) -> str:
    """Return text for a terminal: like ``line``, but line feeds are kept."""
    return "\n".join(map(line, text.split("\n")))


def json_text(data: object, indent: int | None = None) -> str:
    """Return JSON that is valid UTF-8 and safe on a terminal, whatever its strings contain."""
    text = json.dumps(data, indent=indent, ensure_ascii=False, default=repr)
    return _CONTROL.sub(
        lambda match: match[0] if match[0] == "\n" else f"\\u{ord(match[0]):04x}", text
    )


def csv_text(rows: Iterable[Iterable[str]]) -> str:
    """Return CSV. A cell that a spreadsheet would take for a formula gets an apostrophe first."""
    return "".join(_csv_line(map(_escape_spreadsheet_formula, row)) for row in rows)


def _csv_line(cells: Iterable[str]) -> str:
    out = io.StringIO()
    csv.writer(out).writerow(cells)  # with LF as its terminator, it may leave a CR unquoted
    return out.getvalue().removesuffix("\r\n") + "\n"


def _escape_spreadsheet_formula(cell: str) -> str:
    return f"'{cell}" if cell.startswith(("=", "+", "-", "@", "\t", "\r")) else cell


_MARKUP = re.compile(
    r"""
    [\\`*\[\]|~$\#]
    | (?<![^\W_])_ | _(?![^\W_])          # within a word, `_` is no emphasis
    | ^[-+=:>] | !\Z                      # lists, rules, quotes; `!` before a link of the caller's
    | (?<!\w)@ | (?<=www)\. | :(?=//)     # mentions and automatic links
    | (?<!\w):(?=[\w+-]+:) | :(?=[a-z][\w+-]*:)   # emoji, but not `file:3:` or a time of day
    """,
    re.VERBOSE | re.IGNORECASE,
)
_ENTITIES = str.maketrans({"&": "&amp;", "<": "&lt;", "\n": "&#10;", "\r": "&#13;", "\t": "&#9;"})


def markdown(text: str) -> str:
    """Return text for a paragraph, heading, list item or table cell of Markdown, on one line."""
    text = _CONTROL.sub(lambda match: match[0] if match[0] in "\n\r\t" else line(match[0]), text)
    text = _MARKUP.sub(r"\\\g<0>", text).translate(_ENTITIES)
    text = re.sub(r"^(\d+)([.)])(?= |$)", r"\1\\\2", text)  # a numbered list
    return re.sub(r"^\s|\s$", lambda space: f"&#{ord(space[0])};", text)


def markdown_code(text: str) -> str:
    """Return text as a code span, or as escaped text if a span would break a table cell."""
    fits = text and text == line(text).strip() and not {"`", "|"} & set(text)
    return f"`{text}`" if fits else markdown(text)


def hcl(text: str) -> str:
    """Return a quoted string of HCL 1, the language of Vault's policies."""
    # HCL 1 has no `$${`. Its scanner reserves U+E123, and treats U+FFFD as invalid UTF-8.
    return re.sub(
        r"\$(?=\{)|[\ue123\ufffd]", lambda match: f"\\u{ord(match[0]):04x}", json_text(text)
    )


def shell(*words: str) -> str:
    """Quote words for a POSIX shell. Inside a comment, pass the result through ``comment``."""
    return shlex.join(words)


def comment(text: str) -> str:
    """Return a one-line comment for HCL, YAML or a shell script."""
    return f"# {line(text)}".replace("\ue123", r"\ue123")
