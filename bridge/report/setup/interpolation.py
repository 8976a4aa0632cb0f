"""Substitutes variables in a value of a stack file, as ``docker stack deploy`` does."""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping

from bridge.runtime.text_files import MIB

_NAME = r"[_a-zA-Z][_a-zA-Z0-9]*(?::?[-?][^}]*)?"
_VARIABLE = re.compile(rf"\$(?:(\$)|({_NAME})|\{{({_NAME})\}}|)")


def interpolate(
    text: str, environ: Mapping[str, str], unset: Callable[[str], str] | None = None
) -> str:
    """Return a text with its variables replaced.

    Args:
        unset: Gives the text for a variable that has no value and no default. Without it, that is
            empty, or an error for ``${NAME:?}``.

    Raises:
        ValueError: The syntax is invalid, or a required variable has no value.
    """
    length = 0

    def replace(match: re.Match[str]) -> str:
        nonlocal length
        if not match.lastindex:
            raise ValueError("Docker cannot read this `$`: write `${NAME}`, or `$$` for the sign")
        value = match[1] or _value(match[match.lastindex], environ, unset)
        length += len(value)
        if length > MIB:
            raise ValueError("its variables exceed the limit of 1 MiB")
        return value

    return _VARIABLE.sub(replace, text)


def _value(expression: str, environ: Mapping[str, str], unset: Callable[[str], str] | None) -> str:
    # Docker looks for the operators in this order, so `${NAME:?a-b}` is the default `b`.
    operator = next((each for each in (":-", "-", ":?", "?") if each in expression), "")
    name, _, default = expression.partition(operator) if operator else (expression, "", "")
    value = environ.get(name)
    if value or (value is not None and ":" not in operator):
        return value
    if "-" in operator:
        if unset and "${" in default:
            raise ValueError(
                f"Docker replaces no variable inside the default of ${name}: export it"
            )
        return default
    if operator and not unset:
        raise ValueError(f"the required variable {name} has no value")
    return unset(name) if unset else ""
