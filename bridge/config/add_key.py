"""Adds one key to the text of a YAML file, and keeps its comments and layout."""

from __future__ import annotations

from typing import Any

import yaml

from bridge.config.yaml_file import parse_yaml_text
from bridge.config.yaml_parser import Key
from bridge.errors import ConfigError


def yaml_text_with_key_added(text: str, parent: Key, name: str, value: str) -> str | None:
    """Return the text with ``name: value`` in a mapping; None if more than that would change.

    Name and value must need no quotes.
    """
    if text.lstrip().startswith("{"):
        return None  # probably JSON, which its other readers would no longer parse
    try:
        node: Any = yaml.compose(text, Loader=yaml.SafeLoader)
        for part in parent:
            node = {key.value: child for key, child in node.value}[part]
        first_key = node.value[0][0].start_mark
        line_end = "\r\n" if "\r\n" in text else "\n"
        separator = ", " if node.flow_style else line_end + " " * first_key.column
        edited = f"{text[: first_key.index]}{name}: {value}{separator}{text[first_key.index :]}"
        before = parse_yaml_text("", text)
        after = parse_yaml_text("", edited)
    except (LookupError, yaml.YAMLError, ConfigError):
        return None
    # Through an anchor, the key would reach other mappings too.
    if after.problems or after.data != _with_nested_value(before.data, (*parent, name), value):
        return None
    return edited


def _with_nested_value(data: Any, key: Key, value: str) -> Any:
    if not key:
        return value
    return {**data, key[0]: _with_nested_value(data.get(key[0]), key[1:], value)}
