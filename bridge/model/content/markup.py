"""Keeps a filter from changing its neighbours.

``tojson``, ``escape`` and ``safe`` return markup, which HTML-escapes any text that is combined with
it. So ``(username | tojson) + password`` would turn the password ``a&b`` into ``a&amp;b``.
"""

from collections.abc import Callable
from typing import Any

import jinja2
from jinja2.filters import FILTERS, do_mark_safe
from jinja2.nodes import EvalContext


class _Escaped(str):
    """Text that ``escape`` does not escape again. In all else it is plain text."""

    __slots__ = ()

    def __html__(self) -> str:
        return str(self)

    def unescape(self) -> str:
        return do_mark_safe(self).unescape()

    def striptags(self) -> str:
        return do_mark_safe(self).striptags()


def _without_markup(function: Callable[..., str]) -> Callable[..., str]:
    takes_context = hasattr(function, "jinja_pass_arg")

    @jinja2.pass_eval_context
    def plain(context: EvalContext, /, *args: Any, **kwargs: Any) -> str:
        result = function(context, *args, **kwargs) if takes_context else function(*args, **kwargs)
        # Inside `{% autoescape true %}`, the template asks for its text to be escaped.
        return result if context.autoescape else _Escaped(result)

    return plain


FILTERS_WITHOUT_MARKUP = {
    name: _without_markup(FILTERS[name])
    for name in ("e", "escape", "forceescape", "safe", "tojson")
}
"""Replacements for all of jinja2's filters that make markup of plain text."""
