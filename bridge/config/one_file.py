"""Merges the configuration into one file, with its includes and defaults applied."""

from collections.abc import Mapping
from typing import Any, cast

from bridge.config.editor_schema import alternative_schemas, json_schema
from bridge.config.load import fill_from_environment
from bridge.config.schema import apply_defaults
from bridge.config.yaml_file import read_with_includes
from bridge.encode.yaml import Dumper, dump
from bridge.keys.values import IntWithYamlText

Json = dict[str, Any]


def merged_configuration(file: str, environ: Mapping[str, str] | None) -> Json:
    """Return the data of a single file that is equivalent to the configuration.

    Args:
        environ: If given, absent keys are filled from it and from the schema's defaults.

    Raises:
        ConfigError: The configuration cannot be read.
    """
    data = read_with_includes(file).data
    apply_defaults(data)
    for key in ("include", "defaults"):  # both have been applied
        data.pop(key, None)
    if environ is None:
        return data
    fill_from_environment(data, environ)
    schema = json_schema()
    filled = cast("Json", _with_defaults(data, schema, schema))
    if "bake" not in (data.get("rollout") or {}):
        # Written out, the default would no longer follow the services' health checks.
        (filled.get("rollout") or {}).pop("bake", None)
    return filled


def _with_defaults(value: Any, described_by: object, schema: Json) -> Any:
    """Return a value with the defaults of its keys, in the order of the schema."""
    if not isinstance(value, dict | list):
        return value
    node = _matching_schema(value, described_by, schema)
    if isinstance(value, list):
        return [_with_defaults(item, node.get("items"), schema) for item in value]
    properties = node.get("properties")
    if properties is None:
        of_items = node.get("additionalProperties")
        return {key: _with_defaults(item, of_items, schema) for key, item in value.items()}
    filled: Json = {}
    for key, child in properties.items():
        if key in value:
            filled[key] = _with_defaults(value[key], child, schema)
        elif "default" in child:
            filled[key] = child["default"]
        elif "$ref" in child and key not in node.get("required", ()):
            filled[key] = _with_defaults({}, child, schema)
    return {key: item for key, item in filled.items() if item != {} or key in value}


def _matching_schema(value: Any, node: object, schema: Json) -> Json:
    """Return the one of a node's alternatives that describes a list or a mapping."""
    wanted_type = "array" if isinstance(value, list) else "object"
    for candidate in alternative_schemas(schema, node):
        method = candidate.get("properties", {}).get("method", {}).get("const")
        if candidate.get("type") == wanted_type and (not method or value.get("method") == method):
            return candidate
    return {}


class _Dumper(Dumper):
    """Writes numbers as they were written: ``0400`` stays octal."""


_Dumper.add_representer(
    IntWithYamlText,
    lambda dumper, number: dumper.represent_scalar("tag:yaml.org,2002:int", number.text),
)


def to_yaml(data: Json, *, sort_keys: bool = False) -> str:
    """Serialize configuration data as YAML."""
    return dump(data, dumper=_Dumper, sort_keys=sort_keys)


def with_file_modes_as_strings(value: Any, key: str = "") -> Any:
    """Return configuration data with file modes as strings, since JSON has no octal numbers."""
    if isinstance(value, dict):
        return {name: with_file_modes_as_strings(item, name) for name, item in value.items()}
    if isinstance(value, list):
        return [with_file_modes_as_strings(item) for item in value]
    return value.text if key == "mode" and isinstance(value, IntWithYamlText) else value
