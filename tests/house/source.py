"""The bridge's modules, parsed for the checks."""

import ast
import gc
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache
from pathlib import Path

ROOT = Path(__file__).parents[2]


@dataclass(frozen=True)
class Module:
    """A module of the bridge."""

    path: Path
    text: str
    tree: ast.Module

    def place(self, node: ast.AST) -> str:
        """Return a node's location as ``file:line``."""
        return f"{self.path}:{getattr(node, 'lineno', 1)}"


@cache
def modules() -> tuple[Module, ...]:
    """Return all modules of the bridge."""
    gc.collect()  # so that no garbage is frozen, with its warning about an unclosed file
    parsed = tuple(_modules())
    gc.freeze()  # else each full collection in the later tests walks all these trees
    return parsed


def _modules() -> Iterator[Module]:
    for path in sorted((ROOT / "bridge").rglob("*.py")):
        text = path.read_text()
        yield Module(path.relative_to(ROOT), text, ast.parse(text))
