"""Lists the small changes that a module's functions allow, and plants some behind switches."""

import ast
from copy import copy, deepcopy
from dataclasses import dataclass

_OPERATORS = {
    ast.Eq: [ast.NotEq],
    ast.NotEq: [ast.Eq],
    ast.Is: [ast.IsNot],
    ast.IsNot: [ast.Is],
    ast.In: [ast.NotIn],
    ast.NotIn: [ast.In],
    ast.Lt: [ast.GtE, ast.LtE],
    ast.LtE: [ast.Gt, ast.Lt],
    ast.Gt: [ast.LtE, ast.GtE],
    ast.GtE: [ast.Lt, ast.Gt],
    ast.And: [ast.Or],
    ast.Or: [ast.And],
    ast.Add: [ast.Sub],
    ast.Sub: [ast.Add],
}
_FUNCTIONS = {"any": "all", "all": "any", "min": "max", "max": "min"}
_FORMULAS = (ast.BoolOp, ast.UnaryOp, ast.Compare, ast.BinOp, ast.IfExp)
_SWITCHES = "__import__('tests.mutants.switches').mutants.switches"


@dataclass(frozen=True)
class Change:
    path: str
    before: ast.expr
    after: ast.expr
    formula: ast.expr
    """The whole condition or sum around ``before``, whose value shows whether it has an effect."""

    def __str__(self):
        lines = (f"- {ast.unparse(self.before)}", f"+ {ast.unparse(self.after)}")
        return "\n    ".join((f"{self.path}:{self.before.lineno}", *lines))


def changes_in(path, tree):
    """Yield every change inside the functions of a module or class."""
    for node in tree.body:
        if isinstance(node, ast.ClassDef):
            yield from changes_in(path, node)
        elif isinstance(node, ast.FunctionDef):
            for statement in node.body:
                yield from _changes_below(path, statement, statement)


def _changes_below(path, parent, outer_formula):
    for node in ast.iter_child_nodes(parent):
        if isinstance(node, ast.pattern):
            continue  # a pattern cannot hold a switch
        formula = outer_formula if isinstance(parent, _FORMULAS) else node
        for after in _replacements(node):
            yield Change(path, node, after, formula)
        # A branch is never taken, or a filter lets everything pass.
        if isinstance(parent, ast.If | ast.IfExp) and node is parent.test:
            yield Change(path, node, ast.Constant(False), formula)
        if isinstance(parent, ast.comprehension) and node in parent.ifs:
            yield Change(path, node, ast.Constant(True), formula)
        yield from _changes_below(path, node, formula)


def _replacements(node):
    if isinstance(node, ast.BoolOp | ast.BinOp):
        for operator in _OPERATORS.get(type(node.op), ()):
            yield _with(node, op=operator())
    match node:
        case ast.BoolOp():
            yield from _without_one_operand(node)
        case ast.Compare(ops=[*others, last]):
            for operator in _OPERATORS[type(last)]:
                yield _with(node, ops=[*others, operator()])
        case ast.UnaryOp(op=ast.Not()):
            yield node.operand
        case ast.Call(func=ast.Name(id=name)) if name in _FUNCTIONS:
            yield _with(node, func=ast.Name(_FUNCTIONS[name]))
        case ast.Constant(value=bool()):
            yield ast.Constant(not node.value)
        case ast.Constant(value=int() | float()):
            yield ast.Constant(node.value + 1)


def _without_one_operand(node):
    for dropped in node.values:
        yield _with(node, values=[value for value in node.values if value is not dropped])


def _with(node, **fields):
    changed = copy(node)
    vars(changed).update(fields)
    return changed


def planted(tree, changes):
    """Return a module's source with a switch for each of its changes, which come by number."""
    # `deepcopy` takes a node from its memo, if it finds it there, and so replaces it.
    switched = {}
    conditions = {node.test for node in ast.walk(tree) if isinstance(node, ast.If)}
    inner_first = sorted(changes, key=lambda number: len(ast.unparse(changes[number].formula)))
    for number in inner_first:
        change = changes[number]
        before = ast.unparse(deepcopy(change.formula, dict(switched)))
        after = ast.unparse(deepcopy(change.formula, {id(change.before): change.after}))
        if change.formula in conditions:  # None and False are then no difference
            before, after = f"bool({before})", f"bool({after})"
        if any(isinstance(node, ast.NamedExpr) for node in ast.walk(change.formula)):
            # A lambda would keep the assigned name to itself.
            source = f"({after}) if {_SWITCHES}.is_on({number}) else ({before})"
        else:
            source = f"{_SWITCHES}.value({number}, lambda: ({before}), lambda: ({after}))"
        switched[id(change.formula)] = ast.parse(source, mode="eval").body
    return ast.unparse(deepcopy(tree, switched))
