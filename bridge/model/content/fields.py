"""Access to single fields of a Vault version."""

import json
import re
from base64 import b64decode, b64encode
from collections import deque
from collections.abc import Iterable, Mapping
from typing import Any

from bridge.errors import ContentRefused
from bridge.model.configuration.desired import Decode
from bridge.model.reasons import Reason
from bridge.model.text.suggestions import same_name_respelled

_LEAST_ROUNDED = 2**53

FIELDS_VARIABLE = "fields"
"""The template variable that holds all fields."""


def field_expression(name: str) -> str:
    """Return the template expression that accesses a field, whatever its name."""
    return f"{FIELDS_VARIABLE}[{json.dumps(name, ensure_ascii=False)}]"


def string_field_value(fields: Mapping[str, Any], name: str) -> str:
    """Return the text of a field that holds a string, a boolean or an integer.

    Raises:
        ContentRefused: The field is missing or holds something else. KV v2 rounds numbers such as
            ``12345678901234567890``, and does not preserve the spelling of ``1.50``.
    """
    if name not in fields:
        message = f"the version in Vault has no field {name!r}"
        suggestion = same_name_respelled(name, fields)
        message += f" (did you mean {suggestion!r}?)" if suggestion else ""
        raise ContentRefused(Reason.FIELD_MISSING, message)
    value = fields[name]
    if isinstance(value, int) and abs(value) < _LEAST_ROUNDED:
        return _as_text(value)
    if not isinstance(value, str):
        kind = _TYPE_NAMES.get(type(value), "a map")
        raise ContentRefused(
            Reason.FIELD_NOT_TEXT,
            f"the field {name!r} holds {kind}, and only text can be taken as it is;"
            " write it as a string in Vault or use `format: json`",
        )
    return value


def has_value(value: object) -> bool:
    """Return False if a field's name may be a secret: `patch PATH c2VjcmV0==` takes it for one."""
    return value not in ("", "=")


def leaves_of(fields: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields with nested JSON taken apart, under names like `db.password` or `keys.0`.

    `vault kv patch PATH db.password=...` adds a field beside the leaf of that name. That field
    gets its name in quotes.
    """
    leaves: dict[str, Any] = {}
    pending = deque(fields.items())
    while pending:
        name, value = pending.popleft()
        if isinstance(value, dict | list) and value:
            parts = value.items() if isinstance(value, dict) else enumerate(value)
            pending.extend((f"{name}.{key}", part) for key, part in parts)
            continue
        if name in leaves:
            leaves[f'"{name}"'] = leaves[name]
        leaves[name] = value
    return leaves


def parents_of(name: str) -> list[str]:
    """Return the names of the maps and lists that a leaf may lie in, the innermost first."""
    return [name[:end] for end in reversed(range(len(name))) if name[end] == "."]


def maps_and_lists_among(names: Iterable[str], leaves: Iterable[str]) -> set[str]:
    """Return the names that stand for nested JSON, and not for one of ``leaves``."""
    known = set(leaves)
    return {parent for leaf in known for parent in parents_of(leaf)}.intersection(names) - known


def fields_as_strings(fields: Mapping[str, Any]) -> dict[str, str]:
    """Return the fields as strings: null becomes empty, and other non-strings become JSON."""
    return {name: _as_text(value) for name, value in fields.items()}


def comparable_values(fields: Mapping[str, Any]) -> dict[str, str]:
    """Return each leaf as text. A trailing newline does not make it another value."""
    texts = fields_as_strings(leaves_of(fields))
    return {name: text.rstrip("\r\n") for name, text in texts.items()}


def _as_text(value: object) -> str:
    if value is None:
        return ""
    if isinstance(value, str):
        return value
    return json.dumps(value, ensure_ascii=False, sort_keys=True, separators=(",", ":"))


_TYPE_NAMES = {
    type(None): "null",
    int: "a large number",
    float: "a number that Vault may have rounded",
    list: "a list",
}


_ALPHABETS = {Decode.BASE64: rb"[A-Za-z0-9+/]*", Decode.BASE64URL: rb"[A-Za-z0-9_-]*"}


def from_base64(data: bytes, alphabet: Decode) -> bytes | None:
    """Decode base64 in the given alphabet; return None if the input is invalid."""
    data = b"".join(data.split())  # tools break lines at 64 or 76 characters
    unpadded = data.rstrip(b"=")
    if not re.fullmatch(_ALPHABETS[alphabet], unpadded):
        return None
    standard = unpadded.translate(bytes.maketrans(b"-_", b"+/"))
    try:
        decoded = b64decode(standard + b"=" * (-len(unpadded) % 4), validate=True)
    except ValueError:
        return None
    encoded = b64encode(decoded)
    if len(unpadded) == len(data):
        # Without padding, only non-zero trailing bits reveal that the text was truncated.
        return decoded if encoded.rstrip(b"=") == standard else None
    return decoded if len(encoded) == len(data) else None
