"""Renders the fields of a Vault version as the bytes of a Docker secret."""

import json
import re
from collections.abc import Iterable, Mapping
from typing import Any, NoReturn

from bridge.errors import ContentRefused
from bridge.model.configuration.desired import Content, Decode, Format, TrailingNewline
from bridge.model.content.fields import (
    fields_as_strings,
    from_base64,
    parents_of,
    string_field_value,
)
from bridge.model.reasons import Reason
lazy from bridge.model.content.template import (
    fields_read_by_template,
    parts_read_by_template,
    render_template,
)

MAX_BYTES = 511_999
"""The engine's limit for a secret: ``larger than 0 and less than 512000 bytes``."""


class Concealed:
    """Secret bytes that cannot leak into a log, traceback, format string or pickle.

    No secret value may appear in any output of the bridge (I6).
    """

    __slots__ = ("_data",)

    def __init__(self, data: bytes) -> None:
        self._data = data

    def reveal(self) -> bytes:
        """Return the bytes. Call this only to send them to the engine."""
        return self._data

    def __repr__(self) -> str:
        return "<concealed>"

    def __reduce__(self) -> NoReturn:
        raise TypeError("a concealed value is not pickled")

    def __copy__(self) -> Concealed:
        return self

    def __deepcopy__(self, memo: dict[int, Any]) -> Concealed:
        return self


def render_files(
    fields: Mapping[str, Any], content: Content, issued: Mapping[str, Concealed] | None = None
) -> dict[str, Concealed]:
    """Render the value of each file of a version; raise ``ContentRefused`` if that fails.

    Args:
        issued: None unless Vault issued the credential. Otherwise it has the files that the source
            has already rendered, and may be empty. Fields of an issued credential that are not
            strings are converted to text instead of refused, since users cannot correct them.
    """
    values = {}
    for file, file_content in content.by_file.items():
        as_text = issued is not None and file_content.format in (Format.RAW, Format.DOTENV)
        try:
            if issued and file in issued:
                values[file] = issued[file]
            else:
                values[file] = render(
                    fields_as_strings(fields) if as_text else fields, file_content
                )
        except ContentRefused as error:
            if not file:
                raise
            raise ContentRefused(error.reason, f"file {file}: {error.message}") from None
    return values


def fields_used(content: Content) -> frozenset[str] | None:
    """Return the names of the fields that a version's files use; None if they may use all."""
    used: set[str] = set()
    for file_content in content.by_file.values():
        if file_content.field is not None:
            used.add(file_content.field)
        elif file_content.template is not None:
            named = fields_read_by_template(file_content.template)
            if named is None:
                return None
            used |= named
        else:
            return None
    return frozenset(used)


def leaves_used(content: Content, leaves: Iterable[str]) -> set[str]:
    """Return those of a version's fields and leaves of nested JSON that its files may use."""
    used = fields_used(content)
    if used is None:
        return set(leaves)
    templates = filter(None, (file.template for file in content.by_file.values()))
    named = (part for template in templates for part in parts_read_by_template(template))
    parts = {part for part in named if not used.isdisjoint((part, *parents_of(part)))}
    # A template may go on into a text, as with `url.split("/")`.
    whole = used.union(parts, *map(parents_of, parts))
    return {leaf for leaf in leaves if leaf in whole or not parts.isdisjoint(parents_of(leaf))}


def render(fields: Mapping[str, Any], content: Content) -> Concealed:
    """Render the fields of a version as the value of a Docker secret.

    - ``raw``: the text of one field, or its base64-decoded bytes.
    - ``json``: all fields on one line, keys sorted, without spaces.
    - ``dotenv``: a line for each field that is not null. Without the right `patch`, `vault kv
      patch` stores the null that removes a field. ``json`` keeps it, since there it may be meant.
    - ``template``: the output of the jinja2 template.

    ``trailing_newline`` is applied last, for every format.

    Raises:
        ContentRefused: The fields do not fit the format, or the engine would reject the value. The
            message names fields but quotes no value.
    """
    if not fields:
        # Terraform writes such a version when only the path's metadata changes.
        raise ContentRefused(Reason.CONTENT_EMPTY, "it has no field at all")
    match content.format:
        case Format.RAW:
            data = _render_raw(fields, content)
        case Format.JSON:
            text = json.dumps(fields, ensure_ascii=False, sort_keys=True, separators=(",", ":"))
            data = _encode_utf8(text)
        case Format.DOTENV:
            names = (name for name, value in fields.items() if value is not None)
            data = _encode_utf8(dotenv({name: string_field_value(fields, name) for name in names}))
        case Format.TEMPLATE:
            data = _encode_utf8(render_template(content.template or "", fields))
        case Format.PKCS12:
            raise ContentRefused(Reason.FORMAT_CANNOT_HOLD, "only `pki` makes a keystore")
        case Format.FILES:
            raise ValueError("each of several files is rendered by itself")
    data = _apply_trailing_newline(data, content.trailing_newline)
    if not data:
        raise ContentRefused(
            Reason.CONTENT_EMPTY, "the value is empty, and the engine takes no empty secret"
        )
    if len(data) > MAX_BYTES:
        raise ContentRefused(
            Reason.CONTENT_TOO_LARGE,
            f"the content has {len(data)} bytes, and the engine takes at most {MAX_BYTES}",
        )
    return Concealed(data)


def _render_raw(fields: Mapping[str, Any], content: Content) -> bytes:
    name = content.field or ""
    data = _encode_utf8(string_field_value(fields, name))
    if content.decode is None:
        return data
    decoded = from_base64(data, content.decode)
    if decoded is not None:
        return decoded
    message = f"the field {name!r} is not {content.decode}"
    other = Decode.BASE64 if content.decode is Decode.BASE64URL else Decode.BASE64URL
    if from_base64(data, other) is not None:
        message += f": it is in the other alphabet, write `decode: {other}`"
    raise ContentRefused(Reason.NOT_BASE64, message)


def _apply_trailing_newline(data: bytes, newline: TrailingNewline) -> bytes:
    if newline == TrailingNewline.STRIP:
        return data.rstrip(b"\r\n")
    lacks_newline = data and not data.endswith(b"\n")
    return data + b"\n" if newline == TrailingNewline.ADD and lacks_newline else data


def _encode_utf8(text: str) -> bytes:
    try:
        return text.encode()
    except UnicodeEncodeError:
        # The original error quotes the text (I6).
        raise ContentRefused(
            Reason.FORMAT_CANNOT_HOLD, "it has halves of surrogate pairs, which are no characters"
        ) from None


_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_NEEDS_NO_QUOTES = re.compile(r"[A-Za-z0-9_./:@%+,-]+")
_FITS_SINGLE_QUOTES = re.compile(r"(?:[^'\\]|\\(?![\\']|\Z))*")
_FITS_DOUBLE_QUOTES = re.compile(r"[^$`\\]*")


def dotenv(fields: Mapping[str, str]) -> str:
    """Return the fields as ``NAME=value`` lines of a ``.env`` file, sorted by name.

    The format has no standard, and a credential that two parsers read differently fails in
    production. So only the forms are written on which python-dotenv and a POSIX shell agree:

    - unquoted, for a value without special characters;
    - single-quoted, for a value without a single quote or a backslash that the two treat
      differently;
    - double-quoted, for a value without ``$``, backtick or backslash.

    Other values are refused. So is ``${``, which python-dotenv expands even inside single quotes.
    Docker's ``--env-file`` is not supported, since it keeps the quotes.

    Raises:
        ContentRefused: A name is not a valid variable name, or parsers would disagree about a
            value.
    """
    return "".join(f"{name}={_dotenv_value(name, fields[name])}\n" for name in sorted(fields))


def _dotenv_value(name: str, value: str) -> str:
    if not _NAME.fullmatch(name):
        raise _dotenv_error(
            name, "is not a variable's name: letters, digits and `_`, no digit first"
        )
    if "\0" in value or "\r" in value:
        raise _dotenv_error(name, "has a NUL or a carriage return, which no reader gives back")
    if "${" in value:
        raise _dotenv_error(name, "has `${`, which some readers fill in whatever the quotes")
    if _NEEDS_NO_QUOTES.fullmatch(value):
        return value
    if _FITS_SINGLE_QUOTES.fullmatch(value):
        return f"'{value}'"
    if _FITS_DOUBLE_QUOTES.fullmatch(value):
        return '"' + value.replace('"', '\\"') + '"'
    problem = "mixes quotes, `$`, backticks or backslashes in a way that readers take differently"
    raise _dotenv_error(name, problem)


def _dotenv_error(name: str, problem: str) -> ContentRefused:
    return ContentRefused(Reason.FORMAT_CANNOT_HOLD, f"the field {name!r} {problem}")
