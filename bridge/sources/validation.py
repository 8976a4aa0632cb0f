"""Validation rules that several kinds share, applied to the raw data of one secret."""

from collections.abc import Mapping, Sequence
from typing import Any

from bridge.errors import ContentRefused
lazy from bridge.keys.base import KeyErrors
lazy from bridge.model.content.template import render_template, template_error


def as_mapping(value: object) -> Mapping[str, Any]:
    """Return a value if it is a mapping, and otherwise an empty one."""
    return value if isinstance(value, Mapping) else {}


def template_config_errors(secret: Mapping[str, Any]) -> KeyErrors:
    """Yield errors in a ``template``, and for keys that it replaces."""
    for key in ("format", "decode"):
        if key in secret:
            yield (key,), "`template` defines the whole content: leave this out"
    text = secret["template"]
    if isinstance(text, str) and (error := template_error(text)):
        yield ("template",), error


def credential_content_errors(secret: Mapping[str, Any], fields: Sequence[str]) -> KeyErrors:
    """Yield errors in the content keys of a secret whose source issues credentials.

    Args:
        fields: The credential's fields, with which the template is tested; empty if unknown.
    """
    field_list = " and ".join(", ".join(f"`{field}`" for field in fields).rsplit(", ", 1))
    if "template" not in secret:
        if secret.get("format", "raw") == "raw":
            message = (
                f"a credential has {field_list or 'several fields'}: `format: json`, or `template`"
            )
            yield ("format",), message
        if "decode" in secret:
            yield ("decode",), "it is for one field of a KV path: leave this out"
        return
    errors = list(template_config_errors(secret))
    yield from errors
    if fields and not errors and isinstance(secret["template"], str):
        try:
            render_template(secret["template"], {field: field[0] for field in fields})
        except ContentRefused as error:
            message = f"with {field_list}: {error.message}"
            yield ("template",), message
