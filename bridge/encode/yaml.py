"""Writes YAML that PyYAML (YAML 1.1) and Docker (YAML 1.2 numbers) parse identically."""

import re
import sys
from collections.abc import Mapping

import yaml

_AMBIGUOUS = re.compile(r"[yYnN]|[-+.]*\d[\d_a-fA-FxXoO.:+-]*")
"""Strings that Docker may parse as a boolean or number: ``y``, ``1e3``, ``0o17``, ``09``."""


class Dumper(yaml.SafeDumper):
    """Writes no anchors, indents lists, and keeps each string on one line."""

    def ignore_aliases(self, data: object) -> bool:  # noqa: ARG002, D102
        return True

    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:  # noqa: ARG002, D102
        super().increase_indent(flow, indentless=False)

    def choose_scalar_style(self) -> str:
        """Use double quotes wherever quotes are needed, since only they support escapes."""
        return '"' if super().choose_scalar_style() else ""


def _represent_string(dumper: Dumper, text: str) -> yaml.ScalarNode:
    quoted = _AMBIGUOUS.fullmatch(text) or not text.isprintable()
    return dumper.represent_scalar("tag:yaml.org,2002:str", str(text), '"' if quoted else None)


Dumper.add_representer(str, _represent_string)
Dumper.add_multi_representer(str, _represent_string)


def dump(
    data: object, *, dumper: type[Dumper] = Dumper, flow: bool = False, sort_keys: bool = False
) -> str:
    """Return a YAML document, by default with keys in their given order."""
    return yaml.dump(
        data,
        Dumper=dumper,
        sort_keys=sort_keys,
        allow_unicode=True,
        width=sys.maxsize,
        default_flow_style=flow,
    )


def inline(data: object) -> str:
    """Return a value as one line of YAML, for insertion into a file with comments."""
    return dump([data], flow=True).removeprefix("[").removesuffix("]\n")


def dump_compose(data: object) -> str:
    """Return a Compose file in which Docker substitutes no variable."""
    return dump(escape_dollars(data))


def escape_dollars(data: object) -> object:
    """Return data with each ``$`` doubled in values. Compose does not interpolate keys."""
    if isinstance(data, str):
        return data.replace("$", "$$")
    if isinstance(data, Mapping):
        return {key: escape_dollars(value) for key, value in data.items()}
    if isinstance(data, list | tuple):
        return [escape_dollars(value) for value in data]
    return data
