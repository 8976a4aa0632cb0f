"""Detects templates that jinja2 would misread: field names like ``db-password``.

KV v2 allows any string as a field name, but a jinja2 name has only letters, digits and ``_``.
``fields["db-password"]`` works for every field, so the error messages suggest that form.
"""

import re
from collections.abc import Iterator
from collections.abc import Set as AbstractSet
from dataclasses import dataclass

import jinja2

from bridge.model.content.fields import FIELDS_VARIABLE, field_expression

_EXPRESSION_TOKENS = frozenset({"name", "integer", "float", "operator"})
_NAME_RUN = re.compile(r"[^\W\d]\w*(?:[./-]\w+)*")
_PART = re.compile(r"([./-]?)(\w+)")
_OPERATIONS = {"-": "a difference", "/": "a quotient"}


@dataclass(frozen=True, slots=True)
class _PossibleFieldName:
    """A text in a template that may be meant as one field name, such as ``tls-key.pem``.

    It consists of names, dots, dashes and slashes, without a space.

    Attributes:
        roots: The names in it that jinja2 looks up: ``tls`` and ``key``.
        sign: The ``-`` or ``/`` that precedes one of those names; otherwise empty.
    """

    text: str
    line: int
    roots: frozenset[str]
    sign: str


def _possible_field_names(
    environment: jinja2.Environment, template: str
) -> Iterator[_PossibleFieldName]:
    """Yield each text in a template's expressions that may be meant as one field name.

    Examples are ``tls-key.pem`` and plain names such as ``password``.
    """
    expressions = "".join(
        text if kind in _EXPRESSION_TOKENS else "\n" * text.count("\n") or " "
        for _, kind, text in environment.lex(template)
    )
    for match in _NAME_RUN.finditer(expressions):
        parts = _PART.findall(match[0])
        roots = {name: sign for sign, name in parts if sign != "." and not name[0].isdigit()}
        sign = next(filter(None, roots.values()), "")
        line = expressions.count("\n", 0, match.start()) + 1
        yield _PossibleFieldName(match[0], line, frozenset(roots), sign)


def misparsed_name_error(
    environment: jinja2.Environment, template: str, looked_up: AbstractSet[str]
) -> str:
    """Return an error if jinja2 reads a field name such as ``tls-key`` as arithmetic; else "".

    Args:
        looked_up: The names that the template does not define itself.
    """
    for spelling in _possible_field_names(environment, template):
        if spelling.sign and spelling.roots <= looked_up:
            return (
                f"line {spelling.line} of the template: `{spelling.text}` is"
                f" {_OPERATIONS[spelling.sign]} of fields; the field of this name is"
                f" {field_expression(spelling.text)}, "
                f"and where you mean {_OPERATIONS[spelling.sign]}"
                f" put spaces around the `{spelling.sign}`"
            )
    return ""


def misread_field_message(
    environment: jinja2.Environment, template: str, fields: AbstractSet[str]
) -> str:
    """Return an error for a field that jinja2 would not find as the template writes it; else "".

    An example is ``tls.crt``, which jinja2 reads as an attribute of ``tls``.
    """
    for name in (spelling.text for spelling in _possible_field_names(environment, template)):
        if name in fields and (name == FIELDS_VARIABLE or not name.isidentifier()):
            expression = field_expression(name)
            return f"`{name}` in the template is not the field {name!r}: write {expression}"
    return ""
