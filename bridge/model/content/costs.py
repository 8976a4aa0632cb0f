"""Upper bounds for the cost of a template's operations, counted in characters.

Most operations are linear in their arguments and need no entry in the tables. The tables list those
that can build a huge value or run long in a single call. Each cost function takes the operation's
own arguments, and returns the cost or raises ``OverBudget``.
"""

import re
from collections.abc import Callable, Iterable, Mapping, MappingView, Sized
from typing import Any

from jinja2.sandbox import SandboxedEnvironment, SandboxedFormatter
from jinja2.utils import Namespace

STEP_COST = 16
"""The cost of one step or one list item, in characters."""

MAX_SIZE = 2_000_000
MAX_BITS = 4096
_NATIVE_OPS_PER_CHARACTER = 64
"""How many comparisons or copies inside a native call cost as much as one character."""

Cost = Callable[..., int]


class OverBudget(Exception):
    """A template needs more work, or builds a larger value, than the bridge allows.

    The message names the limit and quotes no value.
    """


def size_of(value: object) -> int:
    """Return the size of a value in a template, in characters, including nested values.

    Raises:
        OverBudget: The value exceeds a limit.
    """
    size, pending = 0, [value]
    for item in pending:
        if isinstance(item, str | bytes):
            size += _length(item)
        elif isinstance(item, int):
            size += _checked_bit_length(item.bit_length()) // 3
        elif isinstance(item, range):
            size += len(item) * STEP_COST
        elif isinstance(item, list | tuple | set | MappingView):
            pending += item  # type: ignore[arg-type]
        elif isinstance(item, Namespace):
            pending.append(item._Namespace__attrs)  # noqa: SLF001 - it has no public view
        elif isinstance(item, Mapping):
            pending += (*item, *item.values())
        checked_size(size + len(pending) * STEP_COST)
    return size + len(pending) * STEP_COST


def checked_size(size: int) -> int:
    """Return ``size``, or raise ``OverBudget`` if a template may not build so large a value."""
    if size > MAX_SIZE:
        raise OverBudget(f"a value has more than {MAX_SIZE:,} characters")
    return size


def _checked_bit_length(count: int) -> int:
    if count > MAX_BITS:
        raise OverBudget(f"a number has more than {MAX_BITS:,} bits")
    return count


def _length_implied_by(value: object) -> int:
    """Return the length that a template argument stands for: a number's value, or its ``len``.

    For example, the width 80 gives 80, and the string "ab" gives 2.
    """
    if isinstance(value, int):
        return abs(value)
    return _length(value) if isinstance(value, Sized) else 0


def _length(value: Sized) -> int:
    """Return a length, and for any text in characters: that of ``ca_chain`` counts certificates."""
    return len(str(value) if isinstance(value, str) else value)


def _as_str(value: object) -> str:
    return value.decode("latin-1") if isinstance(value, bytes) else str(value)


def _sum_of_numbers_in(text: str) -> int:
    return sum(map(int, re.findall(r"\d+", text)))


def _multiplication_cost(left: object, right: object) -> int:
    if isinstance(left, int) == isinstance(right, int):
        return 0
    count, repeated = (left, right) if isinstance(left, int) else (right, left)
    return checked_size(_length_implied_by(count) * (size_of(repeated) - STEP_COST))


def _power_cost(base: object, exponent: object) -> int:
    if isinstance(base, int) and isinstance(exponent, int):
        return _checked_bit_length((base.bit_length() - 1) * exponent)
    return 0


def _printf_cost(text: object, /, *args: Any, **kwargs: Any) -> int:
    specs = " ".join(re.findall(r"[%)][-#+ ]*([-#+ \d.*]*)", _as_str(text)))
    stars = sum(map(_length_implied_by, args)) if "*" in specs else 0
    named = _as_str(text).count("%(") * max(map(size_of, kwargs.values()), default=0)
    return checked_size(_sum_of_numbers_in(specs) + stars + named)


def _modulo_cost(left: object, num: object = 2) -> int:
    if not isinstance(left, str | bytes):
        return 0
    if isinstance(num, Mapping):
        return _printf_cost(left, **{str(key): value for key, value in num.items()})
    return _printf_cost(left, *(num if isinstance(num, tuple) else (num,)))


class _SizeCheckingFormatter(SandboxedFormatter):
    """Runs a template's ``str.format``, raising ``OverBudget`` before the output gets too large."""

    size = 0

    def format_field(self, value: Any, format_spec: str) -> Any:
        self.size = checked_size(self.size + size_of(value) + _sum_of_numbers_in(format_spec))
        return super().format_field(value, format_spec)


_PLAIN_SANDBOX = SandboxedEnvironment()


def _format_cost(text: str, /, *args: Any, **kwargs: Any) -> int:
    formatter = _SizeCheckingFormatter(_PLAIN_SANDBOX)
    formatter.vformat(text, args, kwargs)
    return formatter.size


def _padding_cost(_subject: object, /, *args: Any, **kwargs: Any) -> int:
    return checked_size(sum(map(_length_implied_by, (*args, *kwargs.values()))))


def per_item_cost(items: object, /, *_args: Any, **_kwargs: Any) -> int:
    """Return the work, in characters, of a template filter that visits each item or character."""
    return checked_size(_length(items) * STEP_COST) if isinstance(items, Sized) else 0


def _join_cost(items: Iterable[object], d: object = "", attribute: object = None) -> int:
    return checked_size(_length_implied_by(items) * len(_as_str(d))) + per_item_cost(
        items, attribute
    )


def _replace_cost(text: object, old: object, new: object, count: object = None) -> int:
    replacements = _as_str(text).count(_as_str(old))
    replacements = (
        min(replacements, count) if isinstance(count, int) and count >= 0 else replacements
    )
    return checked_size(replacements * len(_as_str(new)))


def _indent_cost(text: object, width: object = 4, *_args: Any, **_kwargs: Any) -> int:
    return checked_size((len(_as_str(text).splitlines()) + 1) * _length_implied_by(width))


def _json_cost(value: object, indent: object = None) -> int:
    size, depth, level = checked_size(_length_implied_by(indent)), 0, [value]
    while indent and level:
        size = checked_size(size + 2 * depth * len(level) * _length_implied_by(indent))
        inner = (
            container.values() if isinstance(container, dict) else container for container in level
        )
        lists: list[Any] = [
            candidate for candidate in inner if isinstance(candidate, list | tuple | MappingView)
        ]
        depth, level = depth + 1, [item for container in lists for item in container]
    return size


def _wordwrap_cost(text: str, width: int = 79, *args: Any, **kwargs: Any) -> int:
    lines = 2 * _length(text) // max(1, int(width)) + len(text.splitlines())
    breaks = checked_size(lines * _padding_cost(text, *args, **kwargs))
    return (
        breaks + _length(text) * STEP_COST + lines * _length(text) // _NATIVE_OPS_PER_CHARACTER**2
    )


def _search_cost(text: object, /, *args: Any, **kwargs: Any) -> int:
    """Return the work, in characters, of a template's search in a string, in the worst case."""
    texts = (
        argument for argument in (*args, *kwargs.values()) if isinstance(argument, str | bytes)
    )
    return size_of(text) * sum(map(len, texts)) // _NATIVE_OPS_PER_CHARACTER


def _quadratic_cost(subject: object, /, *args: Any, **kwargs: Any) -> int:
    return size_of((subject, args, kwargs)) ** 2 // 4


def _sum_cost(items: object, attribute: object = None, start: object = 0) -> int:
    copied = size_of((items, start)) if isinstance(start, Sized) else 0
    return (
        per_item_cost(items, attribute)
        + _length_implied_by(items) * copied // _NATIVE_OPS_PER_CHARACTER
    )


def _codec_cost(text: object, encoding: str = "utf-8", errors: str = "") -> int:
    slow = re.search("idna|puny|name", f"{encoding} {errors}", re.IGNORECASE)
    return _quadratic_cost(text) if slow else 0


def _expandtabs_cost(text: object, tabsize: int = 8) -> int:
    return checked_size(_as_str(text).count("\t") * tabsize)


def _translate_cost(text: str, table: Any, *_args: Any, **_kwargs: Any) -> int:
    new = table.values() if isinstance(table, Mapping) else table or ()
    return checked_size(
        _length(text)
        * max(
            (_length(replacement) for replacement in new if isinstance(replacement, str)), default=1
        )
    )


OPERATION_COSTS: dict[str, Cost] = {
    "*": _multiplication_cost,
    "**": _power_cost,
    **dict.fromkeys(("%", "divisibleby", "even", "odd"), _modulo_cost),
    **dict.fromkeys(("groupby", "list", "max", "min", "sort", "unique"), per_item_cost),
    **dict.fromkeys(("reject", "select", "slice", "title", "wordcount"), per_item_cost),
    **dict.fromkeys(("pprint", "striptags", "urlize"), _quadratic_cost),
    "batch": lambda items, linecount, fill_with=None: (
        per_item_cost(items) + (0 if fill_with is None else checked_size(linecount * STEP_COST))
    ),
    "center": _padding_cost,
    "format": _printf_cost,
    "indent": _indent_cost,
    "join": _join_cost,
    "replace": _replace_cost,
    "round": lambda _number, precision=0, *_, **__: _checked_bit_length(
        _length_implied_by(precision)
    ),
    "sum": _sum_cost,
    "tojson": _json_cost,
    "trim": _search_cost,
    "wordwrap": _wordwrap_cost,
}
"""The cost functions of operators, filters and tests, by name."""

METHOD_COSTS: dict[str, Cost] = {
    **dict.fromkeys(("center", "ljust", "rjust", "to_bytes", "zfill"), _padding_cost),
    **dict.fromkeys(("lstrip", "rstrip", "strip"), _search_cost),
    **dict.fromkeys(("rfind", "rindex", "rpartition", "rsplit"), _search_cost),
    **dict.fromkeys(("decode", "encode"), _codec_cost),
    "expandtabs": _expandtabs_cost,
    "format": _format_cost,
    "fromkeys": lambda _type, keys, *_: per_item_cost(keys),
    "format_map": lambda text, mapping, *_: _format_cost(text, **mapping),
    "join": lambda separator, items, *_: _join_cost(items, separator),
    "replace": _replace_cost,
    "striptags": _quadratic_cost,
    "translate": _translate_cost,
}
"""The cost functions of string and number methods, by name."""
