"""Shows what a deploy changes in the bridge's files."""

from __future__ import annotations

from difflib import unified_diff
from typing import Any

from bridge.config.one_file import to_yaml
from bridge.config.yaml_file import parse_yaml_text
from bridge.errors import ConfigError


def text_diff(name: str, old: str, new: str) -> list[str]:
    """Return the lines of a unified diff."""
    names = f"{name} before", f"{name} after"
    return list(unified_diff(old.splitlines(), new.splitlines(), *names, n=1, lineterm=""))


def configuration_diff(old: str, new: str) -> list[str]:
    """Return the diff of two configurations, as written or by their keys, whichever is shorter.

    A file with ``include`` is deployed as generated text, which has no comments and another layout.
    """
    name = "configuration"
    as_written = text_diff(name, old, new)
    try:
        texts = [
            to_yaml(_with_keys_sorted(parse_yaml_text(name, text).data)) for text in (old, new)
        ]
    except ConfigError:
        return as_written  # a stack that was deployed by hand may have any text
    return min(as_written, text_diff(name, *texts), key=len)


def _with_keys_sorted(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _with_keys_sorted(value[key]) for key in sorted(value, key=str)}
    if isinstance(value, list):
        return [_with_keys_sorted(item) for item in value]
    return value
