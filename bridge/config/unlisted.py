"""What the file does not list one by one: services that ask by label, and trees of secrets."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import AfterValidator, BeforeValidator

from bridge.keys.base import Model, Text
from bridge.keys.values import Count, MaxAge
from bridge.model.configuration.desired import PATH
from bridge.model.versions.names import is_valid_name
from bridge.sources.kv.tree import KvTreeSection


def _granted(value: object) -> object:
    """Take a list of services for what it is short for: they may ask for any secret."""
    if isinstance(value, list):
        value = dict.fromkeys(value, "*") if all(isinstance(s, str) for s in value) else value
    if isinstance(value, dict):
        return {name: [one] if isinstance(one, str) else one for name, one in value.items()}
    return value


AllowServices = Annotated[
    dict[Text, list[Text]],
    BeforeValidator(_granted, json_schema_input_type=list[Text] | dict[Text, Text | list[Text]]),
]


class Discovery(Model):
    """Which services may ask for a secret by label."""

    allow_services: AllowServices
    """Patterns of services' names, as in `shop_*`: these may ask for every secret of this bridge.
    Or a mapping of such patterns to patterns of secrets' names, as in `shop_*: [shop_*, smtp]`:
    then these may ask for those alone."""


def _pattern(value: str) -> str:
    if value.count(PATH) != 1 or not is_valid_name(value.replace(PATH, "x")):
        raise ValueError(
            f"a name with `{PATH}` in it once is needed, as in shop_{PATH}, and else with letters,"
            " digits, `_`, `-` and `.` alone"
        )
    return value


class Tree(Model):
    """Many secrets: each path below one prefix is one, without a line of its own.

    They go to the services that ask for them by label, or that refer to a version.
    """

    kv: KvTreeSection
    """Where they are."""
    name: Annotated[Text, AfterValidator(_pattern)]
    """Their names, as in `shop_{path}`. `{path}` stands for the path below the prefix, with `_` for
    `/`."""
    format: Literal["raw", "json", "dotenv"] | None = None
    """`raw` takes one `field` of each and is the default; `json` and `dotenv` take all fields."""
    field: Text | None = None
    """The one field to take, for the format `raw`."""
    template: Text | None = None
    """A jinja2 template in place of a format, as for one secret."""
    decode: Literal["base64", "base64url"] | None = None
    """As for one secret."""
    trailing_newline: Literal["keep", "strip", "add"] | None = None
    """As for one secret."""
    template_driver: Literal["golang"] | None = None
    """As for one secret."""
    include: list[Text] = []
    """Patterns of paths below the prefix, as in `*/db`; all others are left out. `*` stands for any
    characters, `/` too."""
    exclude: list[Text] = []
    """Patterns of paths below the prefix that are left out."""
    mirror: Literal["used", "always"] = "used"
    """Whether a path is only mirrored once a service needs it, or always."""
    max_secrets: Count = 500
    """Most paths that it may have. Where there are more, nothing new is mirrored."""
    max_age: MaxAge | None = None
    """As for one secret."""
