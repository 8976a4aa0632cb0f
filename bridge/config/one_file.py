"""The configuration as one file: with what it includes, and with its defaults."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, cast

from bridge.config.defaults import fill_in
from bridge.config.editor_schema import json_schema
from bridge.config.include import read_whole
from bridge.config.load import fill_from
from bridge.encode.yaml import Dumper, dump
from bridge.keys.written import WrittenInt

Json = dict[str, Any]


def one_file(file: str, environ: Mapping[str, str] | None) -> Json:
    """Return a configuration that can be used as a single file's content.

    Args:
        environ: Fills absent keys, and each key with a default gets that; None for neither.

    Raises:
        ConfigError: It cannot be read.
    """
    data = read_whole(file).data
    fill_in(data)
    for key in ("include", "defaults"):  # which are in there now
        data.pop(key, None)
    if environ is None:
        return data
    fill_from(data, environ)
    schema = json_schema()
    return cast("Json", _with_defaults(data, schema, schema["$defs"]))


def _with_defaults(value: Any, node: Json, known: Json) -> Any:
    """Return a value with the defaults of its keys, in the order of the schema."""
    node = _meant(value, node, known)
    if isinstance(value, list):
        return [_with_defaults(each, node.get("items", {}), known) for each in value]
    if not isinstance(value, dict):
        return value
    properties = node.get("properties")
    if properties is None:
        below = node.get("additionalProperties")
        below = below if isinstance(below, dict) else {}
        return {key: _with_defaults(each, below, known) for key, each in value.items()}
    found: Json = {}
    for key, child in properties.items():
        if key in value:
            found[key] = _with_defaults(value[key], child, known)
        elif "default" in child:
            found[key] = child["default"]
        elif "$ref" in child and key not in node.get("required", ()):
            found[key] = _with_defaults({}, child, known)
    return {key: each for key, each in found.items() if each != {} or key in value}


def _meant(value: Any, node: Json, known: Json) -> Json:
    """Return what a schema says of a value: of several forms the one that it has."""
    if "$ref" in node:
        return _meant(value, known[node["$ref"].rsplit("/", 1)[1]], known)
    for option in node.get("anyOf") or node.get("oneOf") or ():
        found = _meant(value, option, known)
        form = {"object": dict, "array": list}.get(found.get("type", ""))
        if form is None or not isinstance(value, form):
            continue
        method = found.get("properties", {}).get("method", {}).get("const")
        if method is None or value.get("method") == method:
            return found
    return node


class _Dumper(Dumper):
    """Writes numbers as they were written: ``0400`` stays octal."""


_Dumper.add_representer(
    WrittenInt, lambda dumper, number: dumper.represent_scalar("tag:yaml.org,2002:int", number.text)
)


def written(data: Json) -> str:
    """Return it as YAML."""
    return dump(data, dumper=_Dumper)


def for_json(value: Any, key: str = "") -> Any:
    """Return it with file modes as text, since JSON has no octal numbers."""
    if isinstance(value, dict):
        return {name: for_json(each, name) for name, each in value.items()}
    if isinstance(value, list):
        return [for_json(each) for each in value]
    return value.text if key == "mode" and isinstance(value, WrittenInt) else value
