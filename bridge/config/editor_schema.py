"""The configuration's keys as JSON Schema, and plain messages for the errors against it."""

import ast
import copy
import inspect
import sys
from collections.abc import Iterator
from functools import cache
from itertools import pairwise
from typing import Any

from pydantic import ValidationError

from bridge.config.schema import document_model
from bridge.config.yaml_file import YamlDocument
from bridge.config.yaml_parser import Key
from bridge.errors import ConfigProblem
from bridge.keys.base import Model
from bridge.model.configuration.auth import METHODS
from bridge.model.text.suggestions import closest_name
from bridge.model.text.times import duration_text
from bridge.sources import kinds
from bridge.sources.kind import AnyKind


@cache
def _model_schema(source_kinds: tuple[AnyKind, ...]) -> dict[str, Any]:
    return document_model(source_kinds).model_json_schema()


def json_schema() -> dict[str, Any]:
    """Return the configuration's JSON Schema, for editors."""
    schema = copy.deepcopy(_model_schema(kinds.KINDS))
    docs = _field_docstrings()
    for model in (schema, *schema["$defs"].values()):
        for name, field in model["properties"].items():
            if (model["title"], name) in docs:
                field.setdefault("description", docs[model["title"], name])
            model["properties"][name] = _format_field_for_json_schema(field)
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        **schema,
        "title": "vault-bridge",
        "patternProperties": {"^x-": {}},
        "description": "Configuration of vault-swarm-bridge.",
    }


def _field_docstrings() -> dict[tuple[str, str], str]:
    """Return the docstring of each model field, by model name and field name."""
    models = [Model]
    for model in models:  # the list grows while iterating, to reach all subclasses
        models += model.__subclasses__()
    declared = dict(_declared_docstrings({model.__module__ for model in models}))
    # An inherited field has the docstring of the nearest class, which comes last here.
    return {
        (model.__name__, name): declared[base.__name__, name]
        for model in models
        for base in reversed(model.__mro__)
        for name in model.model_fields
        if (base.__name__, name) in declared
    }


def _declared_docstrings(modules: set[str]) -> Iterator[tuple[tuple[str, str], str]]:
    for module in modules:
        tree = ast.parse(inspect.getsource(sys.modules[module]))
        for class_def in (node for node in ast.walk(tree) if isinstance(node, ast.ClassDef)):
            for field, text in pairwise(class_def.body):
                if (
                    isinstance(field, ast.AnnAssign)
                    and isinstance(field.target, ast.Name)
                    and isinstance(text, ast.Expr)
                    and isinstance(text.value, ast.Constant)
                ):
                    yield (class_def.name, field.target.id), inspect.cleandoc(str(text.value.value))


def _format_field_for_json_schema(field: dict[str, Any]) -> dict[str, Any]:
    """Return a field with its default in the file's notation; a section's default is dropped."""
    field.pop("title", None)
    if "description" in field:
        field["description"] = " ".join(field["description"].split())
    default = field.get("default")
    if isinstance(default, float) and field.get("type") == "string":
        field["default"] = duration_text(default)
    elif default is None or isinstance(default, dict | list):
        field.pop("default", None)
    return dict(sorted(field.items()))


def allowed_keys_below(key_path: tuple[str | int, ...]) -> list[str]:
    """Return the keys allowed below a key path, for suggestions; empty if any key is allowed."""
    schema = _model_schema(kinds.KINDS)
    nodes = [schema]
    for part in key_path:
        children = [_child_schema(node, part) for node in nodes]
        nodes = [node for child in children for node in alternative_schemas(schema, child)]
    return sorted({key for node in nodes for key in node.get("properties", {})})


def _child_schema(node: dict[str, Any], part: str | int) -> Any:
    if isinstance(part, int):
        return node.get("items")
    return node.get("properties", {}).get(part) or node.get("additionalProperties")


def alternative_schemas(schema: dict[str, Any], node: object) -> Iterator[dict[str, Any]]:
    """Yield the schemas that a node stands for, following references and unions."""
    if not isinstance(node, dict):
        return
    if "$ref" in node:
        yield schema["$defs"][node["$ref"].rsplit("/", 1)[1]]
    elif options := node.get("anyOf") or node.get("oneOf"):
        for option in options:
            yield from alternative_schemas(schema, option)
    else:
        yield node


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
        key = key_as_written(source.data, detail["loc"])
        yield source.problem(key, _message_for_pydantic_error(key, detail["type"], detail))


def key_as_written(data: Any, location: tuple[str | int, ...]) -> Key:
    """Turn a location in the models into the file's, which has no union tags and no ``[key]``."""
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
