"""Finds the visible signs that a value was damaged on its way into Vault.

Vault stores text, so its client turns the invalid bytes of a binary file into U+FFFD. An unset
shell variable leaves a lone newline, or nothing. Such a value may also be intended, so an operator
can approve it. ``certificates`` finds the signs in PEM files.
"""

import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from enum import Enum

from bridge.model.configuration.desired import Content, Format
from bridge.model.content.fields import leaves_of
from bridge.model.content.payload import Concealed, leaves_used

_MAX_FLAWS_LISTED = 5
_LONGEST_NAME = 80


class DamageSign(Enum):
    """A sign that a value was damaged before it reached Vault, such as being only white space.

    Each member's text is the end of a message that begins with the name of a field or file.
    """

    REPLACED = "has U+FFFD in place of bytes that were not UTF-8"
    BLANK = "is only white space, as from an unset variable"
    EMPTY = "has become empty, as from an unset variable"
    VANISHED = "is gone, as after a `put` of only some fields"
    RETURNED = "has an unused value again, as after a write from an old copy of the path"
    UNREADABLE = "has a PEM block that is cut off or cannot be read"
    JOINED = "has a PEM block that begins on the last line of another (put a newline between them)"
    SHARED_LINE = "has spaces or other text before a PEM block, or text after it, on the same line"
    SPELLED_OUT = "has a PEM block in single characters, as from a loop or a `join` over a text"
    REFORMATTED = "has a PEM block that is indented, or whose line breaks were changed"
    BYTE_ORDER_MARK = (
        "has a byte order mark before a PEM block, which programs in Go then skip (save it as UTF-8"
        " without that mark)"
    )
    REFUSED_BY_SSH = (
        "has an OpenSSH key that ssh refuses: it must begin the file, have no CRLF, and end with a"
        " newline (write it as `FIELD=@file`, since `$(cat file)` drops that newline)"
    )
    MISMATCHED = "has a first certificate that does not fit the private key beside it"
    KEY_MISMATCHED = "has a private key that does not fit the first certificate beside it"
    NO_CERTIFICATE = "no longer has a certificate, or has it quoted, indented or damaged"
    NO_KEY = "no longer has a readable private key, or has it quoted or inside other text"
    NO_PEM = "no longer has a PEM block, or has it quoted, indented or damaged"
    EXPIRED = "has a certificate that has expired"
    NAME_LOST = "has a certificate that is no longer valid for"
    BREAKS_URL = (
        "has a character that breaks its URL, such as `/`, `@` or a newline (write"
        " `| trim | urlencode` after it in the template)"
    )


BROKEN_PEM = frozenset(
    (DamageSign.UNREADABLE, DamageSign.JOINED, DamageSign.SHARED_LINE, DamageSign.SPELLED_OUT)
)
"""The signs that no template is meant to cause. One may well indent or escape a whole block."""


@dataclass(frozen=True, kw_only=True, slots=True)
class Flaw:
    """One sign of damage in one file of a version.

    Attributes:
        field: The damaged field's name; None if only the rendered file shows the damage.
        is_raw: Whether the file is that field alone.
        lost_name: For ``NAME_LOST``: a name that the former certificate showed to each client.
    """

    sign: DamageSign
    file: str
    field: str | None = None
    is_raw: bool = False
    lost_name: str = ""

    @property
    def text(self) -> str:
        """A description of the flaw, which names the field or file and quotes no value."""
        if self.field is None:
            subject = f"the file {self.file}" if self.file else "the content"
        else:
            subject = f"the field {self.field[:_LONGEST_NAME]!r}"
        text = f"{subject} {self.sign.value}"
        if self.lost_name:
            text += f" {self.lost_name[:_LONGEST_NAME]!r}"
        if self.sign == DamageSign.REPLACED and self.is_raw:
            text += " (a binary value needs base64 in Vault, and `decode: base64`)"
        return text


def flaws_of(
    fields: Mapping[str, object], content: Content, files: Mapping[str, Concealed]
) -> Iterator[Flaw]:
    """Yield the signs of damage in a version's rendered files, and in the fields that they use."""
    leaves = leaves_of(fields)
    signs = {name: sign for name in leaves if (sign := _damage_sign_in(leaves[name]))}
    for file, file_content in content.by_file.items():
        names = sorted(leaves_used(file_content, signs)) if signs else []
        is_raw = file_content.format == Format.RAW
        for name in names:
            yield Flaw(sign=signs[name], file=file, field=name, is_raw=is_raw)
        if files[file].reveal().isspace() and not (is_raw and names):
            yield Flaw(sign=DamageSign.BLANK, file=file)  # as after `echo "$UNSET" | base64`


def _damage_sign_in(value: object) -> DamageSign | None:
    text = value if isinstance(value, str) else json.dumps(value, ensure_ascii=False)
    if not text or value is None:  # `vault kv patch` may store the null that removes a field
        return DamageSign.EMPTY
    if text.isspace():
        return DamageSign.BLANK
    return DamageSign.REPLACED if "\N{REPLACEMENT CHARACTER}" in text else None


def describe_flaws(flaws: Iterable[Flaw]) -> str:
    """Return the descriptions of the first few distinct flaws as one message."""
    texts = list(dict.fromkeys(flaw.text for flaw in flaws))
    return "; ".join(texts[:_MAX_FLAWS_LISTED])


def flaw_warning(flaws: Iterable[Flaw]) -> str | None:
    """Return a warning about a version that looks damaged but is used anyway.

    Return None if it has no flaw other than empty fields, which are common.
    """
    return describe_flaws(flaw for flaw in flaws if flaw.sign != DamageSign.EMPTY) or None
