"""Translates pydantic's errors into problems with a location and a plain message."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from pydantic import ValidationError

from bridge.config.editor_schema import allowed_keys_below
from bridge.config.yaml_file import YamlDocument
from bridge.config.yaml_parser import Key
from bridge.errors import ConfigProblem
from bridge.model.configuration.auth import METHODS
from bridge.model.text.suggestions import closest_name

_MESSAGES = {
    "missing": "it is needed",
    "string_type": "text is needed; put it in quotes",
    "string_too_short": "it is empty",
    "int_type": "a whole number is needed",
    "int_parsing": "a whole number is needed",
    "float_type": "a number is needed",
    "float_parsing": "a number is needed",
    "bool_type": "true or false is needed, without quotes",
    "list_type": "a list is needed",
    "dict_type": "a mapping is needed",
    "model_type": "a mapping is needed",
    "model_attributes_type": "a mapping is needed",
    "union_tag_not_found": f"`method` is needed: one of {', '.join(METHODS)}",
    "union_tag_invalid": f"`method` is one of {', '.join(METHODS)}",
    "value_error": "{error}",
    "greater_than": "a number above {gt} is needed",
    "greater_than_equal": "a number of at least {ge} is needed",
    "less_than_equal": "a number up to {le} is needed",
    "too_short": "{min_length} at least",
    "too_long": "{max_length} at most",
}
"""Messages by pydantic's error type; the error's context fills the braces."""


def problems_from_pydantic(source: YamlDocument, error: ValidationError) -> Iterator[ConfigProblem]:
    """Yield a problem for each pydantic error, at its key in the file."""
    for detail in error.errors(include_url=False, include_input=False):
        key = _yaml_key_of_pydantic_location(source.data, detail["loc"])
        yield source.problem(key, _message_for_pydantic_error(key, detail["type"], detail))


def _yaml_key_of_pydantic_location(data: Any, location: tuple[str | int, ...]) -> Key:
    """Turn pydantic's location into the file's: union tags and ``[key]`` are not in the file."""
    key: list[str | int] = []
    for position, part in enumerate(location):
        is_last = position == len(location) - 1
        if part == "[key]" or (isinstance(part, int) and not isinstance(data, list)):
            continue  # a single file is validated as a list of one
        if isinstance(data, dict):
            if part not in data and not is_last:
                continue
            data = data.get(str(part))
        elif isinstance(data, list) and isinstance(part, int) and part < len(data):
            data = data[part]
        key.append(part)
    return tuple(key)


def _message_for_pydantic_error(key: Key, error_type: str, detail: Any) -> str:
    context = detail.get("ctx") or {}
    if error_type == "extra_forbidden":
        valid_keys = allowed_keys_below(key[:-1])
        if key[-1] in valid_keys:
            return "this key is for another `method`: leave it out"
        suggestion = closest_name(str(key[-1]), valid_keys)
        if suggestion:
            return f"unknown key; did you mean `{suggestion}`?"
        return f"unknown key; known here: {', '.join(valid_keys)}"
    if error_type == "literal_error":
        return f"one of {str(context['expected']).replace(chr(39), '')} is needed"
    if error_type == "dict_type" and key == ("rollout", "services"):
        return "a mapping of services to settings is needed, as in `shop_migrate: {kind: job}`"
    if error_type == "dict_type" and key[-1:] == ("services",):
        return "a mapping of services to files is needed, as in `shop_api: {}`"
    return (
        _MESSAGES[error_type].format_map(context) if error_type in _MESSAGES else str(detail["msg"])
    )
