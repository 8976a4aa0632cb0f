"""Each manual change that the drift page describes is made by a test."""

import ast
import re
from collections.abc import Iterator

from tests.support.lab import ROOT

_ROW = re.compile(r"^\| (?!somebody |---)(.+?) \| .+ \|$", re.MULTILINE)


def test_every_row_has_a_test_on_real_servers() -> None:
    """The tests name their rows with the mark ``drift``, so a new row is red without a test."""
    rows = _ROW.findall((ROOT / "docs/design/drift.md").read_text())
    assert len(rows) == len(set(rows))
    assert set(_marked()) == set(rows)


def _marked() -> Iterator[str]:
    """Yield the rows that integration tests are marked with, without importing these."""
    for file in (ROOT / "tests/integration").rglob("*.py"):
        text = file.read_text()
        for node in ast.walk(ast.parse(text)) if "mark.drift(" in text else ():
            if isinstance(node, ast.Call) and ast.unparse(node.func) == "pytest.mark.drift":
                yield from map(ast.literal_eval, node.args)
