"""The configuration's keys as JSON Schema: for editors, for the reference, and for suggestions."""

from __future__ import annotations

import ast
import copy
import inspect
import sys
from collections.abc import Iterator
from functools import cache
from itertools import pairwise
from typing import Any

from bridge.config.schema import document_model
from bridge.keys.base import Model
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
