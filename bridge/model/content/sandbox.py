"""jinja2's sandbox with a budget, so that no template or field can stall the bridge (I8).

The budget counts work, not time, so a version gets the same verdict on every machine. A template
pays for each pass through a loop or macro, and for the size of each value that an operation reads
or builds. An operation that can cost much more than its arguments pays in advance: see ``costs``.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping
from contextvars import ContextVar
from functools import wraps
from types import GeneratorType
from typing import Any

import jinja2
from jinja2 import nodes
from jinja2.runtime import Context
from jinja2.sandbox import ImmutableSandboxedEnvironment
from jinja2.visitor import NodeTransformer

from bridge.model.content import costs
from bridge.model.content.costs import STEP_COST, OverBudget, size_of

MAX_STEPS = 1_000_000

# Unset outside `render`, so jinja2's attempts to evaluate constants while it compiles fail at once.
_remaining_budget: ContextVar[int] = ContextVar("left")

_CONSTANT_TIME = frozenset(("count", "d", "default", "defined", "first", "get", "last", "length"))
"""Filters, tests and methods whose cost does not depend on the size of their subject."""


def _charge_budget(cost: int) -> None:
    left = _remaining_budget.get() - max(cost, 0)
    if left < 0:
        raise OverBudget(f"it takes more than {MAX_STEPS:,} steps")
    _remaining_budget.set(left)


def _paid(value: Any) -> Any:
    """Charge a value's size to the work that the template may still do, and return the value.

    A generator is charged for each item as the item is consumed.
    """
    if isinstance(value, GeneratorType):
        return _charge_for_each_yielded_item(value)
    _charge_budget(size_of(value))
    return value


def _charge_for_each_yielded_item(items: Iterable[Any]) -> Iterator[Any]:
    total = 0
    for item in items:
        size = size_of(item)
        total = costs.checked_size(total + size)
        _charge_budget(size)
        yield item


def _iterated(value: Any) -> Any:
    """Charge the template's budget for a loop over a value, and return the value."""
    _charge_budget(costs.per_item_cost(value))
    return value


def _steps(value: Any, count: int) -> Any:
    """Charge ``count`` steps to the template's budget, and return the value."""
    _charge_budget(count * STEP_COST)
    return value


def _searched(value: Any) -> Any:
    """Charge the template's budget for an ``in`` test on a value, and return the value.

    A lookup in a dict is free.
    """
    return value if isinstance(value, dict) else _paid(value)


def _charge_for_operation(
    name: str, cost: costs.Cost | None, args: Iterable[Any], kwargs: Mapping[str, Any]
) -> list[Any]:
    """Charge a filter, operator or call to the template's budget; return its arguments.

    The budget is the work that one rendering may do. The first of ``args`` is the value that the
    filter or method works on. For ``join`` and ``sum``, iterators become lists, so that their items
    can be counted.
    """
    counts_items = name in {"join", "sum"}
    args = [
        list(argument) if counts_items and isinstance(argument, Iterator) else argument
        for argument in args
    ]
    read = args[1:] if name in _CONSTANT_TIME else args
    _charge_budget(STEP_COST + sum(map(size_of, (*read, *kwargs.values()))))
    if cost:
        _charge_budget(cost(*args, **kwargs))
    return args


def _wrap_with_budget_charges(
    name: str, function: Callable[..., Any], cost: costs.Cost | None
) -> Any:
    skipped = int(hasattr(function, "jinja_pass_arg"))  # jinja2 passes its context first

    @wraps(function)
    def metered(*args: Any, **kwargs: Any) -> Any:
        return _paid(
            function(
                *args[:skipped],
                *_charge_for_operation(name, cost, args[skipped:], kwargs),
                **kwargs,
            )
        )

    return metered


class Sandbox(ImmutableSandboxedEnvironment):
    """A sandboxed jinja2 environment that limits how much work a template may do.

    Each operation is charged to a budget. Compile a template with ``compile_metered``, and run it
    with ``render``.
    """

    intercepted_binops = frozenset(ImmutableSandboxedEnvironment.default_binop_table)

    def __init__(self, filters: Mapping[str, Callable[..., Any]], **options: Any) -> None:
        super().__init__(optimized=False, **options)
        self.filters.update(filters)
        tables: tuple[dict[str, Any], ...] = self.filters, self.tests, self.binop_table
        for table in tables:
            table.update(
                {
                    n: _wrap_with_budget_charges(n, f, costs.OPERATION_COSTS.get(n))
                    for n, f in table.items()
                }
            )
        self.filters.update(
            {payment.__name__: payment for payment in (_paid, _iterated, _steps, _searched)}
        )

    def call(self, context: Context, function: Any, /, *args: Any, **kwargs: Any) -> Any:
        """Call a function, macro or method, and charge its cost to the budget."""
        if isinstance(function, jinja2.Undefined):
            return function()
        method = getattr(function, "__wrapped__", function)  # the sandbox wraps `str.format`
        name, subject = getattr(method, "__name__", ""), getattr(method, "__self__", None)
        keywords = {k: v for k, v in kwargs.items() if k not in {"_loop_vars", "_block_vars"}}
        _, *paid = _charge_for_operation(
            name, costs.METHOD_COSTS.get(name), (subject, *args), keywords
        )
        return _paid(super().call(context, function, *paid, **kwargs))

    def getitem(self, obj: Any, argument: Any) -> Any:
        """Look up an item, and charge the key's size to the budget.

        jinja2 also calls this for the ``attribute`` argument of a filter.
        """
        key = _paid(argument)
        if (
            isinstance(obj, dict)
            and isinstance(key, str)
            and key in DICT_METHODS
            and key not in obj
        ):
            return self.undefined(obj=obj, name=key)  # jinja2 would return the map's method
        return super().getitem(obj, key)

    def parse(
        self, source: str, name: str | None = None, filename: str | None = None
    ) -> nodes.Template:
        """Parse a template so that ``fields.values`` means a field, and not the dict's method."""
        tree = super().parse(source, name, filename)
        prefer_fields_to_dict_methods(tree)
        tree.set_environment(self)
        return tree

    def compile_metered(self, text: str, functions: dict[str, Any]) -> jinja2.Template:
        """Compile a template so that its loops and expressions count towards the limit on work.

        jinja2 has no hook for them, so the charges are inserted into the syntax tree.
        """
        tree = self.parse(text)
        for node in list(tree.find_all(nodes.Node)):
            _insert_budget_charges(node)
        tree.set_lineno(1).set_environment(self)
        return self.from_string(tree, functions)


def _wrap_in_filter(function: Callable[..., Any], node: nodes.Node, *args: int) -> nodes.Expr:
    return nodes.Filter(node, function.__name__, [nodes.Const(a) for a in args], [], None, None)


def _insert_charges_into_loop_or_macro(node: nodes.For | nodes.Macro | nodes.CallBlock) -> None:
    count = sum(1 for _ in node.find_all(nodes.Node))
    node.body.insert(0, nodes.ExprStmt(_wrap_in_filter(_steps, nodes.Const(None), count)))
    if isinstance(node, nodes.For):
        node.iter = _wrap_in_filter(_iterated, node.iter)
        node.test = node.test and _wrap_in_filter(_steps, node.test, count)


def _insert_budget_charges(node: nodes.Node) -> None:
    if isinstance(node, nodes.Call | nodes.Filter | nodes.Test) and node.dyn_args:
        node.dyn_args = _wrap_in_filter(_iterated, node.dyn_args)
    match node:
        case nodes.For() | nodes.Macro() | nodes.CallBlock():
            _insert_charges_into_loop_or_macro(node)
        case nodes.Output() | nodes.Concat():
            node.nodes = [_wrap_in_filter(_paid, child) for child in node.nodes]
        case nodes.List() | nodes.Tuple(ctx="load"):
            node.items = [_wrap_in_filter(_paid, child) for child in node.items]
        case nodes.Pair():
            node.key, node.value = (
                _wrap_in_filter(_paid, node.key),
                _wrap_in_filter(_paid, node.value),
            )
        case nodes.Compare() | nodes.Operand():
            searched = isinstance(node, nodes.Operand) and node.op in {"in", "notin"}
            node.expr = _wrap_in_filter(_searched if searched else _paid, node.expr)
        case nodes.Getitem(arg=nodes.Slice()):
            node.node = _wrap_in_filter(_paid, node.node)
        case _:
            pass


def render(template: jinja2.Template, variables: Mapping[str, Any]) -> str:
    """Render a template within the limit on work; raise ``OverBudget`` or the template's error."""
    token = _remaining_budget.set(MAX_STEPS * STEP_COST)
    try:
        return template.render(variables)
    finally:
        _remaining_budget.reset(token)


DICT_METHODS = frozenset(name for name in dir(dict) if not name.startswith("_"))


def prefer_fields_to_dict_methods(tree: nodes.Template) -> None:
    """Rewrite a parsed template so that ``x.values`` means the key, not the dict's method.

    ``x.values`` becomes ``x["values"]``, unless it is called.
    """
    callees: list[nodes.Node] = [call.node for call in tree.find_all(nodes.Call)]
    called_names = {callee.name for callee in callees if isinstance(callee, nodes.Name)}
    for assignment in tree.find_all(nodes.Assign):  # as in {% set get = fields.get %}
        target = assignment.target
        if isinstance(target, nodes.Name) and target.name in called_names:
            callees.append(assignment.node)
    ambiguous = {id(node) for node in tree.find_all(nodes.Getattr) if node.attr in DICT_METHODS}
    if uncalled := ambiguous - set(map(id, callees)):
        _AttributesToKeys(uncalled).visit(tree)


class _AttributesToKeys(NodeTransformer):
    def __init__(self, node_ids: set[int]) -> None:
        self._node_ids = node_ids

    def visit_Getattr(self, node: nodes.Getattr) -> nodes.Expr:  # noqa: N802 - jinja2's name
        self.generic_visit(node)
        if id(node) in self._node_ids:
            return nodes.Getitem(node.node, nodes.Const(node.attr), node.ctx)
        return node
