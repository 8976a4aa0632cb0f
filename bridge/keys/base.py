"""The base classes of all configuration models."""

from collections.abc import Iterator, Mapping
from typing import Annotated, Any, Self

from pydantic import (
    BaseModel,
    ConfigDict,
    Field,
    ModelWrapValidatorHandler,
    ValidationError,
    model_validator,
)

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


KeyErrors = Iterator[tuple[tuple[str | int, ...], str]]
"""Errors of the configuration: each has the path to a key, and a message without values."""


class ModelWithRules(Model):
    """A section in which some keys need or exclude others."""

    @classmethod
    def key_errors(cls, given: Mapping[str, Any]) -> KeyErrors:
        """Yield the errors between its keys, with paths from this section.

        Args:
            given: The section as it is written. Its values may be invalid, so that a wrong value
                does not hide a missing key.
        """
        raise NotImplementedError

    @model_validator(mode="wrap")
    @classmethod
    def _validate_keys_too(cls, given: Any, validate: ModelWrapValidatorHandler[Self]) -> Self:
        errors: list[Any] = [
            {"type": "value_error", "loc": key, "input": None, "ctx": {"error": message}}
            for key, message in (cls.key_errors(given) if isinstance(given, dict) else ())
        ]
        if not errors:
            return validate(given)
        try:
            validate(given)
        except ValidationError as error:
            errors += error.errors()
        raise ValidationError.from_exception_data(cls.__name__, errors, hide_input=True)


def default_of(record: Any, field: str) -> Any:
    """Return the default of a field of the model's dataclass, where each default is written."""
    return record.__dataclass_fields__[field].default
