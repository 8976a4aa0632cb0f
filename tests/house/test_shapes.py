"""Limits the number of positional fields and parameters."""

import ast
from collections.abc import Iterator

from tests.house.conftest import Measure
from tests.house.source import Module, modules

FIELDS = 5
POSITIONAL = 7


def test_large_dataclasses_are_keyword_only(measure: Measure) -> None:
    counts = {where: count for module in modules() for where, count in _positional_fields(module)}
    measure(
        f"fields by position: {max(counts, key=counts.__getitem__)}", max(counts.values()), FIELDS
    )
    above = sorted(f"{where} has {count}" for where, count in counts.items() if count > FIELDS)
    assert not above, f"a record of more than {FIELDS} fields needs kw_only=True:\n" + "\n".join(
        above
    )


def test_few_parameters_are_passed_by_position(measure: Measure) -> None:
    counts = {
        where: count for module in modules() for where, count in _positional_parameters(module)
    }
    measure(
        f"parameters by position: {max(counts, key=counts.__getitem__)}",
        max(counts.values()),
        POSITIONAL,
    )
    above = sorted(f"{where} has {count}" for where, count in counts.items() if count > POSITIONAL)
    assert not above, (
        f"at most {POSITIONAL} parameters by position; name the others, or pass one record:\n"
        + "\n".join(above)
    )


def _positional_fields(module: Module) -> Iterator[tuple[str, int]]:
    """Yield each dataclass that is not keyword-only, with its number of positional fields."""
    for node in ast.walk(module.tree):
        if isinstance(node, ast.ClassDef):
            decorators = [d for d in map(ast.unparse, node.decorator_list) if "dataclass" in d]
            if decorators and "kw_only=True" not in decorators[0]:
                lines = (line for line in node.body if isinstance(line, ast.AnnAssign))
                fields = [line for line in lines if "ClassVar" not in ast.unparse(line.annotation)]
                fields = [line for line in fields if "kw_only=True" not in ast.unparse(line)]
                yield f"{module.place(node)} {node.name}", len(fields)


def _positional_parameters(module: Module) -> Iterator[tuple[str, int]]:
    """Yield each function with its number of positional parameters, ``self`` excluded."""
    for node in ast.walk(module.tree):
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.Lambda):
            names = [arg.arg for arg in (*node.args.posonlyargs, *node.args.args)]
            own = names[1:] if names[:1] in (["self"], ["cls"]) else names
            yield f"{module.place(node)} {getattr(node, 'name', 'lambda')}", len(own)
