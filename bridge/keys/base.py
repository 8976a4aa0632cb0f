"""The base class of all configuration models."""

from typing import Annotated

from pydantic import BaseModel, ConfigDict, Field

Text = Annotated[str, Field(min_length=1)]


class Model(BaseModel):
    """A strict model: rejects unknown keys and wrong types, and never quotes a value in an error.

    The docstring below a field is its description in the JSON Schema and in the reference. Those
    docstrings are parsed only when the schema is requested, because that is slower than everything
    else about the models.
    """

    model_config = ConfigDict(
        extra="forbid",
        frozen=True,
        strict=True,
        hide_input_in_errors=True,
        defer_build=True,
    )
