"""Builds plain data from libyaml's events, within limits on size and depth.

PyYAML parses the text, and resolves and converts each scalar. Its loaders will not do for the rest.
They keep the last of two equal keys silently, have no limits, and refuse an anchor's name that is
given again. In 6.0.4, the last mapping in ``<<: [*a, *b]`` wins instead of the first. Their tree of
nodes alone takes as long as all of this module, and 45 MiB for 10,000 secrets.
"""

from collections.abc import Iterator
from sys import intern
from typing import Any

import yaml

from bridge.keys.values import IntWithYamlText
from bridge.runtime.text_files import MAX_FILE_BYTES, MIB

Key = tuple[str | int, ...]
"""A key path: the keys and list positions from the top of the file."""

MAX_VALUES = 500_000
MAX_DEPTH = 64
_LONGEST_NUMBER = 100

TOO_DEEP = f"it is nested too deeply: the limit is {MAX_DEPTH} levels"
BRACES_HINT = (
    "text with `{{` goes in quotes that it does not have in it, or below `|-` into lines of its own"
)

_LOADER: Any = getattr(yaml, "CSafeLoader", yaml.SafeLoader)
_TAG = "tag:yaml.org,2002:"
_TEXT_TAGS = frozenset(f"{_TAG}{name}" for name in ("str", "merge", "value", "yaml"))
_NULL_TAG = f"{_TAG}null"


class YamlRefused(Exception):
    """The parser cannot go on. The arguments are the line and a message that quotes nothing."""


class Parser:
    """Parses one document. Each alias becomes a copy, which counts towards the limits.

    Args:
        as_text: Keep every scalar but null as it is written, for a file that follows another
            program's rules.
        lines: Is filled with the line of each key and list item, counted from 1.

    Attributes:
        problems: Line, key and message of each error that does not stop the parser.
        values: How many mappings, lists and scalars the data has.
    """

    def __init__(self, text: str, *, as_text: bool, lines: dict[Key, int] | None = None) -> None:
        self._loader = _LOADER(text)
        self._as_text = as_text
        self._lines = lines
        self._anchors: dict[str, tuple[Any, Key] | None] = {}
        self._line = 0
        self._characters = 0
        self.values = 0
        self.problems: list[tuple[int, Key, str]] = []

    def document(self) -> Any:
        """Return the data; None for an empty file. Raises ``YamlRefused`` or ``yaml.YAMLError``."""
        data = None
        for event in self._events_until(yaml.StreamEndEvent):
            if isinstance(event, yaml.NodeEvent):
                line, value = self._line, self._parse_value(event, ())
                if value is not None and data is not None:
                    raise YamlRefused(line, "a second YAML document begins here: remove the `---`")
                data = data if value is None else value
        return data

    def _events_until(self, end: type) -> Iterator[Any]:
        while type(event := self._loader.get_event()) is not end:
            self._line = event.start_mark.line + 1
            yield event

    def _parse_value(self, event: Any, path: Key) -> Any:
        event_type = type(event)
        if event_type is yaml.AliasEvent:
            return self._expand_yaml_alias(event.anchor, path)
        if event.anchor:
            self._anchors[event.anchor] = None
        if event_type is yaml.ScalarEvent:
            self._count_against_size_limits(event.value, path)
            value = self._parse_scalar(event)
        else:
            self._count_against_size_limits(None, path)
            value = (
                self._parse_mapping(path)
                if event_type is yaml.MappingStartEvent
                else self._parse_sequence(path)
            )
        if event.anchor:
            self._anchors[event.anchor] = value, path
        return value

    def _count_against_size_limits(self, value: object, path: Key) -> None:
        self.values += 1
        self._characters += len(value) if isinstance(value, str | bytes) else 0
        if len(path) > MAX_DEPTH:
            raise YamlRefused(self._line, TOO_DEEP)
        if self.values > MAX_VALUES or self._characters > MAX_FILE_BYTES:
            limit = f"{MAX_VALUES:,} values or {MAX_FILE_BYTES // MIB} MiB"
            raise YamlRefused(
                self._line, f"with its aliases expanded it exceeds the limit of {limit}"
            )

    def _parse_scalar(self, event: Any) -> Any:
        text: str = intern(event.value)  # mounts, fields and services repeat often
        if len(text) > _LONGEST_NUMBER:  # converting a long one takes quadratic time
            return text
        tag = event.tag
        if tag in {None, "!"}:
            tag = self._loader.resolve(yaml.ScalarNode, text, event.implicit)
        if tag in _TEXT_TAGS or (self._as_text and tag != _NULL_TAG):
            return text
        try:
            value = self._loader.construct_document(
                yaml.ScalarNode(tag, text, event.start_mark, event.end_mark)
            )
        except ValueError, LookupError, AttributeError:
            message = "not YAML: an invalid date, number or boolean; put text in quotes"
            raise YamlRefused(self._line, message) from None
        return IntWithYamlText(value, text) if type(value) is int else value

    def _parse_sequence(self, path: Key) -> list[Any]:
        events = enumerate(self._events_until(yaml.SequenceEndEvent))
        return [
            self._parse_value_and_note_line(event, (*path, position)) for position, event in events
        ]

    def _parse_value_and_note_line(self, event: Any, path: Key) -> Any:
        if self._lines is not None:
            self._lines[path] = self._line
        return self._parse_value(event, path)

    def _parse_mapping(self, path: Key) -> dict[str, Any]:
        own: dict[str, Any] = {}
        first_lines: dict[str, int] = {}
        merged: dict[str, tuple[Any, Key]] = {}
        for event in self._events_until(yaml.MappingEndEvent):
            line, key = self._line, self._parse_value(event, (*path, "?"))
            self.values -= 1  # a key is no value
            child_path = (*path, key if isinstance(key, str) else "?")
            value = self._parse_value_and_note_line(self._loader.get_event(), child_path)
            if not isinstance(key, str):
                message = "a key that is not text; put it in quotes"
                self.problems.append(
                    (line, path, BRACES_HINT if isinstance(key, dict) else message)
                )
                continue
            merges = key == "<<" and not getattr(event, "style", None)
            if key in first_lines and not (
                merges and self._as_text
            ):  # Docker 20.10 takes several `<<`
                self.problems.append(
                    (line, child_path, f"given twice, also in line {first_lines[key]}")
                )
            first_lines.setdefault(key, line)
            if merges:
                merged |= self._entries_of_merge_key(value, child_path)
            else:
                own[key] = value
        if not merged:
            return own
        for key in merged.keys() - own.keys():
            self._copy_line_numbers(*merged[key], (*path, key))
        return {key: value for key, (value, _) in merged.items()} | own

    def _entries_of_merge_key(self, value: Any, path: Key) -> dict[str, tuple[Any, Key]]:
        """Return the entries of a merge key, each with its key path. In a list the first wins."""
        parts = [(path, value)]
        if isinstance(value, list):
            parts = [((*path, position), part) for position, part in enumerate(value)]
        if not all(isinstance(part, dict) for _, part in parts):
            raise YamlRefused(self._line, "not YAML: `<<` takes a mapping or a list of mappings")
        return {k: (v, (*origin, k)) for origin, part in reversed(parts) for k, v in part.items()}

    def _expand_yaml_alias(self, name: str, path: Key) -> Any:
        if name not in self._anchors:
            message = "not YAML: found undefined alias; put text that begins with `*` in quotes"
            raise YamlRefused(self._line, message)
        anchored = self._anchors[name]
        if anchored is None:
            raise YamlRefused(self._line, "it contains itself")
        value, origin = anchored
        for key, child in _children(value):
            self._copy_line_numbers(child, (*origin, key), (*path, key))
        return self._copy_anchored_value(value, path)

    def _copy_anchored_value(self, value: Any, path: Key) -> Any:
        self._count_against_size_limits(value, path)
        if isinstance(value, dict):
            self._characters += sum(map(len, value))
            return {
                key: self._copy_anchored_value(child, (*path, key)) for key, child in value.items()
            }
        if isinstance(value, list):
            return [
                self._copy_anchored_value(child, (*path, position))
                for position, child in enumerate(value)
            ]
        return value

    def _copy_line_numbers(self, value: Any, origin: Key, path: Key) -> None:
        """Give a copy the lines of its anchor, since an error in it must be corrected there."""
        if self._lines is not None and origin in self._lines:
            self._lines[path] = self._lines[origin]
            for key, child in _children(value):
                self._copy_line_numbers(child, (*origin, key), (*path, key))


def _children(value: Any) -> Iterator[tuple[str | int, Any]]:
    if isinstance(value, dict):
        yield from value.items()
    elif isinstance(value, list):
        yield from enumerate(value)
