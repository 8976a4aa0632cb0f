"""The core reads no clock and does no I/O. The import rules alone cannot show that."""

import ast
import re
from pathlib import Path

import bridge
from tests.house.source import modules

CORE = ("bridge/model/", "bridge/decide/")
SOURCES = "bridge/sources/*/source.py"
IMPURE = frozenset(
    ("open", "print", "input", "eval", "exec", "__import__", "breakpoint", "now", "utcnow", "today")
)
"""Builtins that reach out of the process, and the clocks of ``datetime``, which it may import."""


def test_the_core_reads_no_clock_and_no_file() -> None:
    core = [m for m in modules() if str(m.path).startswith(CORE) or m.path.match(SOURCES)]
    assert core
    impure_calls = [
        f"{module.place(call)} {ast.unparse(call.func)}"
        for module in core
        for call in ast.walk(module.tree)
        if isinstance(call, ast.Call) and _name(call.func) in IMPURE
    ]
    assert not impure_calls, "pass in what is needed:\n" + "\n".join(impure_calls)


def _name(function: ast.expr) -> str:
    """Return the last part of a called name."""
    match function:
        case ast.Name(name) | ast.Attribute(attr=name):
            return name
        case _:
            return ""


def test_only_the_model_names_the_states_of_ended_tasks():
    comparison = re.compile(
        r'\.state (==|!=|in|not in) .*"(complete|failed|rejected|shutdown)"|task\.exit_code'
    )
    package = Path(bridge.__file__).parent
    readers = {path.parent for path in package.rglob("*.py") if comparison.search(path.read_text())}
    assert readers == {package / "model/swarm"}
