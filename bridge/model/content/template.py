"""The ``template`` format: sandboxed jinja2 without file access, where undefined names are errors.

Rendering errors are reported without jinja2's own message, which may quote a value.
"""

from base64 import b64encode
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import cache, lru_cache
from typing import Any
from urllib.parse import quote

import jinja2
import jinja2.defaults
import jinja2.meta

from bridge.errors import ContentRefused
from bridge.model.configuration.desired import Decode
from bridge.model.content.agent_templates import advice_for_vault_agent_template
from bridge.model.content.costs import OverBudget
from bridge.model.content.fields import FIELDS_VARIABLE, field_expression, from_base64
from bridge.model.content.markup import FILTERS_WITHOUT_MARKUP
from bridge.model.content.misread import (
    misparsed_name_error,
    misread_field_message,
)
from bridge.model.content.sandbox import Sandbox, render
from bridge.model.reasons import Reason
from bridge.model.text.suggestions import same_name_respelled

MAX_LENGTH = 512_000
MAX_TOKENS = 20_000
MAX_BRACKETS = 40

_FUNCTIONS: Mapping[str, Any] = {
    name: function
    for name, function in jinja2.defaults.DEFAULT_NAMESPACE.items()
    if name != "lipsum"
}
"""The functions that a template may call. Outside a call, these are ordinary field names."""

_INCLUDE_NODES = (
    jinja2.nodes.Include,
    jinja2.nodes.Import,
    jinja2.nodes.FromImport,
    jinja2.nodes.Extends,
)


class _NotPrintable(Exception):
    """A template prints a value such as null or a list, which would come out in Python's syntax."""


def _to_printable(value: object) -> object:
    """Convert a value that the template prints; booleans are written as in JSON."""
    match value:
        case bool():
            return "true" if value else "false"
        case str() | int() | float() | jinja2.Undefined():
            return value
        case _:
            raise _NotPrintable


def _urlencode(value: object, safe: str = "") -> str:
    """Percent-encode a value, including ``/``, which would end a password in a DSN."""
    return quote(str(_to_printable(value)), safe=safe)


def _b64encode(value: object) -> str:
    return b64encode(str(_to_printable(value)).encode()).decode()


def _b64decode(value: object) -> str:
    """Decode base64 or base64url to text."""
    data = str(_to_printable(value)).encode()
    decoded = from_base64(data, Decode.BASE64) or from_base64(data, Decode.BASE64URL)
    if decoded is None:
        raise ContentRefused(Reason.NOT_BASE64, "`b64decode` gets a value that is not base64")
    text = decoded.decode(errors="replace")
    if text.encode() != decoded:
        message = "`b64decode` gives bytes that are not UTF-8 text; use `decode: base64` for these"
        raise ContentRefused(Reason.TEMPLATE_FAILED, message)
    return text


@cache
def _jinja_environment() -> Sandbox:
    environment = Sandbox(
        {
            **FILTERS_WITHOUT_MARKUP,
            "urlencode": _urlencode,
            "b64encode": _b64encode,
            "b64decode": _b64decode,
        },
        undefined=jinja2.StrictUndefined,
        autoescape=False,
        keep_trailing_newline=True,
        loader=None,
        finalize=_to_printable,
    )
    environment.globals.clear()  # a global would hide a missing field of the same name
    return environment


@dataclass(frozen=True, slots=True)
class _UndefinedNames:
    """The names that a template uses but does not define.

    Attributes:
        called: The names that are only ever called, each with its line.
        wanted: The fields that the template names, including those written ``fields["tls.crt"]``.
    """

    called: Mapping[str, int]
    wanted: frozenset[str]

    @classmethod
    def read(cls, tree: jinja2.nodes.Template) -> _UndefinedNames:
        undeclared = jinja2.meta.find_undeclared_variables(tree)
        names = [n for n in tree.find_all(jinja2.nodes.Name) if n.name in undeclared]
        callees = {id(call.node) for call in tree.find_all(jinja2.nodes.Call)}
        plain = {name.name for name in names if id(name) not in callees}
        called = {name.name: name.lineno for name in names if name.name not in plain}
        return cls(
            called,
            frozenset(plain - {FIELDS_VARIABLE} | set(_keys_read_from_fields_variable(tree))),
        )

    @property
    def functions(self) -> dict[str, Any]:
        """The jinja2 functions that the template calls."""
        return {name: _FUNCTIONS[name] for name in self.called if name in _FUNCTIONS}


def _keys_read_from_fields_variable(tree: jinja2.nodes.Template) -> Iterator[str]:
    """Yield the fields that a template names as ``fields["x"]`` or ``fields.x``."""
    for item in tree.find_all(jinja2.nodes.Getitem):
        name = item.arg.value if isinstance(item.arg, jinja2.nodes.Const) else None
        if _is_fields_variable(item.node) and isinstance(name, str):
            yield name
    for attribute in tree.find_all(jinja2.nodes.Getattr):
        if _is_fields_variable(attribute.node) and not hasattr(dict, attribute.attr):
            yield attribute.attr


def _is_fields_variable(node: jinja2.nodes.Expr) -> bool:
    return isinstance(node, jinja2.nodes.Name) and node.name == FIELDS_VARIABLE


@lru_cache(maxsize=64)
def _compile_within_limits(template: str) -> tuple[_UndefinedNames, jinja2.Template]:
    """Compile a template. Raises ``OverBudget`` or ``jinja2.TemplateError``."""
    if len(template) > MAX_LENGTH:
        raise OverBudget(f"it has more than {MAX_LENGTH:,} characters")
    environment, depth = _jinja_environment(), 0
    tokens = (token for token in environment.lex(template) if token[1] != "whitespace")
    for count, (_, kind, text) in enumerate(tokens, 1):
        if kind == "operator":
            depth += (text in "([{") - (text in ")]}")
        if depth > MAX_BRACKETS:
            raise OverBudget(f"its brackets are nested more than {MAX_BRACKETS} deep")
        if count > MAX_TOKENS:
            raise OverBudget(f"it has more than {MAX_TOKENS:,} names, operators and delimiters")
    try:
        names = _UndefinedNames.read(environment.parse(template))
        return names, environment.compile_metered(template, names.functions)
    except RecursionError, SyntaxError, MemoryError:  # how Python's compiler reports its limits
        raise OverBudget("its blocks or expressions are nested too deeply") from None
    except ValueError:
        raise OverBudget("a number has too many digits") from None


@lru_cache(maxsize=1024)
def fields_read_by_template(template: str) -> frozenset[str] | None:
    """Return the names of the fields that a valid template reads.

    Return None if it may read any field, as when it loops over ``fields``.
    """
    tree = _jinja_environment().parse(template)
    uses = sum(map(_is_fields_variable, tree.find_all(jinja2.nodes.Name)))
    return (
        _UndefinedNames.read(tree).wanted
        if uses == len(list(_keys_read_from_fields_variable(tree)))
        else None
    )


@lru_cache(maxsize=1024)
def parts_read_by_template(template: str) -> frozenset[str]:
    """Return the parts of nested JSON that a valid template names, such as `db.password`."""
    return frozenset(_parts_read_in(_jinja_environment().parse(template)))


def _parts_read_in(node: jinja2.nodes.Node) -> Iterator[str]:
    if (part := _dotted_name(node)) is not None:
        yield part.removeprefix(f"{FIELDS_VARIABLE}.")
    else:
        for child in node.iter_child_nodes():
            yield from _parts_read_in(child)


def _dotted_name(node: jinja2.nodes.Node) -> str | None:
    """Return "db.password" for ``db.password`` or ``db["password"]``; None for other syntax."""
    match node:
        case jinja2.nodes.Name(name=name):
            return name
        case jinja2.nodes.Getattr(node=parent, attr=key) if not hasattr(dict, key):
            pass
        case jinja2.nodes.Getitem(node=parent, arg=jinja2.nodes.Const(value=key)):
            pass
        case _:
            return None
    start = _dotted_name(parent)
    return None if start is None else f"{start}.{key}"


@lru_cache(maxsize=64)
def template_error(template: str) -> str:
    """Validate a template; return the error message, or an empty string if it is valid.

    The template is configuration and is not rendered here, so jinja2's message cannot quote a
    value.
    """
    try:
        names, _ = _compile_within_limits(template)
    except OverBudget as error:
        return f"the template exceeds a limit: {error}"
    except jinja2.TemplateSyntaxError as error:
        message = f"line {error.lineno} of the template: {error.message}"
        if "unexpected char" in message or "expected token 'end of" in message:
            # As for a field such as `user@host` or `my field`.
            message += (
                "; a field whose name has more than letters, digits and `_` is written"
                f" {field_expression('its name')}"
            )
        return advice_for_vault_agent_template(template) or message
    except jinja2.TemplateError as error:
        return str(error)
    tree = _jinja_environment().parse(template)
    if any(tree.find_all(_INCLUDE_NODES)):
        return "it cannot take in other files"
    for name, line in names.called.items():
        if name not in _FUNCTIONS:
            functions = ", ".join(sorted(_FUNCTIONS))
            return (
                f"line {line} of the template: `{name}` is called, and is none of the functions"
                f" that there are ({functions}); fields are named without brackets"
            )
    if any(name.name == "self" for name in tree.find_all(jinja2.nodes.Name)):
        return f"`self` is jinja2's own; a field of this name is {field_expression('self')}"
    return misparsed_name_error(_jinja_environment(), template, names.wanted | names.called.keys())


def render_template(template: str, fields: Mapping[str, Any]) -> str:
    """Render a template. The version's fields are available by name and through ``fields``.

    Raises:
        ContentRefused: A field is missing, or the template fails on these fields.
    """
    reason = Reason.TEMPLATE_FAILED
    try:
        names, compiled = _compile_within_limits(template)
        return render(compiled, {**fields, FIELDS_VARIABLE: dict(fields)})
    except OverBudget as error:
        message = f"the template exceeds a limit with this version: {error}"
    except ContentRefused:
        raise
    except jinja2.UndefinedError:
        reason, message = Reason.FIELD_MISSING, _missing_fields_message(names, fields)
    except _NotPrintable:
        message = "the template prints null, a list or a map; `| tojson` writes these as JSON"
    except Exception as error:  # noqa: BLE001 - a template can raise anything
        kind = type(error).__name__
        message = f"the template cannot be filled in with this version ({kind})"
    message = misread_field_message(_jinja_environment(), template, fields.keys()) or message
    raise ContentRefused(reason, message) from None


def _missing_fields_message(names: _UndefinedNames, fields: Mapping[str, Any]) -> str:
    """Return an error that lists the fields which the template names and the version lacks."""
    missing = sorted(names.wanted - fields.keys())
    if not missing:
        return "the template reaches for a part of a field that the version has not"
    listed = ", ".join(repr(name) for name in missing)
    message = f"the template names {listed}, and the version has no such field"
    suggestion = next(filter(None, (same_name_respelled(name, fields) for name in missing)), "")
    return (
        f"{message}: did you mean {suggestion!r}? It is {field_expression(suggestion)}"
        if suggestion
        else message
    )
