"""The walk through one rotation names files and functions that exist."""

import ast
import re

from tests.house.source import ROOT

STEP = re.compile(r"\| `([\w/]+\.py)` \| `(\w+)` \|$")


def test_each_step_of_the_walk_is_in_the_code():
    page = (ROOT / "docs/design/architecture.md").read_text()
    section = page.partition("## One rotation, step by step")[2].partition("\n## ")[0]
    _titles, _rule, *rows = (line for line in section.splitlines() if line.startswith("|"))
    assert rows
    for row in rows:
        file, function = STEP.search(row).groups()
        nodes = ast.walk(ast.parse((ROOT / "bridge" / file).read_text()))
        assert function in {node.name for node in nodes if isinstance(node, ast.FunctionDef)}, row
