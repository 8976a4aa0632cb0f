"""Limits the cyclomatic complexity of every function, without exceptions."""

import ast
import json
import subprocess
import sys
from collections.abc import Iterable, Iterator
from typing import Any

from tests.house.conftest import Measure
from tests.house.source import ROOT, modules

COMPLEXITY = 15


def test_no_function_exceeds_the_complexity_limit(measure: Measure) -> None:
    """Radon also counts `and`, `or` and the conditions of comprehensions."""
    by_function = complexities()
    worst = max(by_function, key=by_function.__getitem__)
    measure(f"paths in one function: {worst}", by_function[worst], COMPLEXITY)
    above = sorted(
        f"{location} has {count}" for location, count in by_function.items() if count > COMPLEXITY
    )
    assert not above, f"at most {COMPLEXITY} paths in a function; part it:\n" + "\n".join(above)

    # Radon skips classes that are nested in functions or other classes.
    functions = {
        f"{module.place(node)} {node.name}"
        for module in modules()
        for node in ast.walk(module.tree)
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
    }
    missed = sorted(functions - by_function.keys())
    assert not missed, "radon does not count these; move their class out:\n" + "\n".join(missed)


def complexities() -> dict[str, int]:
    """Return the complexity of each function, by location and name."""
    command = [sys.executable, "-m", "radon", "cc", "--json", "bridge"]
    answer = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True).stdout
    by_function: dict[str, int] = {}
    for path, blocks in json.loads(answer).items():
        assert isinstance(blocks, list), f"radon cannot read {path}: {blocks}"
        by_function.update(_functions(path, blocks))
    return by_function


def _functions(path: str, blocks: Iterable[dict[str, Any]]) -> Iterator[tuple[str, int]]:
    for block in blocks:
        if block["type"] != "class":
            yield f"{path}:{block['lineno']} {block['name']}", block["complexity"]
        for inner in (block.get("closures", ()), block.get("methods", ())):
            yield from _functions(path, inner)
