"""Reads a field back from the file that a template has made, as the file's reader will.

Say that the template is `postgresql://shop:{{ password }}@db/shop`. With the password `a%41`, a
task logs in with `aA`. With `a/b` it finds no password at all, and takes `shop` for the host.

The template is rendered once more with a mark in place of the field. That shows where the field
lands, whatever filters and blocks the template has.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from itertools import pairwise
from typing import Any

from bridge.errors import ContentRefused
from bridge.model.configuration.desired import Content
from bridge.model.content.fields import leaves_of
from bridge.model.content.payload import leaves_used, render
from bridge.model.content.values import percent_decoded

_MARK = "0markOfTheField0"
_NEAR = 2048

_PLAIN = re.compile(r"[\w.-]*", re.ASCII)
_BEFORE_USER_INFO = re.compile(r"://[^\s/@]*\Z")
_AFTER_USER_INFO = re.compile(r"[^\s/@]*@")
_BEFORE_PARAMETER = re.compile(r"://[^\s?]*\?\S*=\Z")
# The characters that RFC 3986 allows there, less those at which a query is split or changed.
_USER_INFO = re.compile(r"(?:[\w.~!$&'()*+,;=:-]|%[\da-fA-F]{2})*", re.ASCII)
_PARAMETER = re.compile(r"(?:[\w.~!$'()*,=:/?@-]|%[\da-fA-F]{2})*", re.ASCII)

_SPECIAL_BEFORE = {
    '"': '"\\$`\n',
    "'": "'\\\n",
    "<": "<&",
    ";": ";'\"",
    ":": ":",
    " ": " '\"\\",
    "\n": "\n",
}
"""By the character that follows a field, those in it which a reader may take for syntax."""


@dataclass(frozen=True, slots=True)
class Reading:
    """A field's value as a task reads it in one place of a file.

    Attributes:
        is_certain: False if it has a character that the file's reader may take for syntax.
        breaks_url: Whether it has one that must not be in this part of a URL.
    """

    text: str = field(repr=False)
    is_certain: bool = True
    breaks_url: bool = False


def readings_of(name: str, fields: Mapping[str, Any], file: Content) -> list[Reading]:
    """Return a reading for each place in which a file's template writes a field or a leaf.

    The list is empty if the template hides the field, as with `b64encode`.
    """
    value = leaves_of(fields).get(name)
    if not isinstance(value, str):
        return []
    marked = {key: _with_mark(part, key, name) for key, part in fields.items()}
    try:
        around = render(marked, file).reveal().decode().split(_MARK)
        text = render(fields, file).reveal().decode()
    except ContentRefused:
        return []
    places = len(around) - 1
    if not places:
        return []
    if file.template_driver and "{{" in value:
        return [Reading(value, is_certain=False)]  # Docker completes the file for each task
    written = _texts_between(around, text, value)
    if len(written) != places:
        return [Reading(value, is_certain=False)]  # the rest of the file depends on the value
    return [
        _reading(value, each, before[-_NEAR:], after[:_NEAR])
        for each, (before, after) in zip(written, pairwise(around), strict=True)
    ]


def fields_that_break_a_url(fields: Mapping[str, Any], content: Content) -> Iterator[str]:
    """Yield the fields that a template writes into a URL although they need `urlencode`."""
    leaves = leaves_of(fields)
    odd = [name for name, v in leaves.items() if isinstance(v, str) and not _PLAIN.fullmatch(v)]
    for file in content.by_file.values():
        if file.template and "://" in file.template:
            for name in sorted(leaves_used(file, odd)):
                if any(reading.breaks_url for reading in readings_of(name, fields, file)):
                    yield name


def _with_mark(value: object, path: str, name: str) -> object:
    if isinstance(value, dict):
        return {key: _with_mark(part, f"{path}.{key}", name) for key, part in value.items()}
    if isinstance(value, list):
        return [_with_mark(part, f"{path}.{index}", name) for index, part in enumerate(value)]
    return _MARK if path == name else value


def _texts_between(around: list[str], text: str, value: str) -> list[str]:
    """Return what ``text`` has between the parts of ``around``; fewer if it lacks one of those."""
    first, *middle, last = around
    if not (text.startswith(first) and text.endswith(last)):
        return []
    rest, texts = text[len(first) : len(text) - len(last)], []
    for part in middle:
        # A value that is written as it is may itself contain the next part, such as `@`.
        start = next((len(v) for v in (value, value.strip()) if rest.startswith(v + part)), 0)
        if (end := rest.find(part, start)) < 0:
            return []
        texts.append(rest[:end])
        rest = rest[end + len(part) :]
    return [*texts, rest]


def _reading(value: str, written: str, before: str, after: str) -> Reading:
    allowed = None
    if _BEFORE_USER_INFO.search(before) and _AFTER_USER_INFO.match(after):
        allowed = _USER_INFO
    elif _BEFORE_PARAMETER.search(before):
        allowed = _PARAMETER
    if allowed and not allowed.fullmatch(written):
        return Reading(written, is_certain=False, breaks_url=True)  # parsers differ on it
    if written.strip() != value.strip() and not allowed:
        return Reading(value)  # a filter such as `tojson` has escaped it for the reader

    is_certain = set(_SPECIAL_BEFORE.get(after[:1], "")).isdisjoint(written)
    return Reading(percent_decoded(written) if allowed else written, is_certain)
