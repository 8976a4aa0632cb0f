"""No file imports a test file: what tests share stands in a support module."""

import ast

import pytest

from tests.house.source import ROOT


def imports_a_test_file(text):
    for node in ast.walk(ast.parse(text)):
        if not isinstance(node, ast.Import | ast.ImportFrom):
            continue
        paths = [getattr(node, "module", None) or "", *(alias.name for alias in node.names)]
        if any(part.startswith("test_") for path in paths for part in path.split(".")):
            return True
    return False


@pytest.mark.parametrize(
    "text",
    [
        "from tests.unit.test_a import b",
        "from tests.unit import test_a as a",
        "from . import test_a",
        "def b():\n    import tests.unit.test_a",
    ],
)
def test_each_form_of_such_an_import_is_found(text):
    assert imports_a_test_file(text)


def test_no_file_imports_a_test_file():
    importers = [
        str(path.relative_to(ROOT))
        for folder in ("tests", "docs", "demo")
        for path in sorted((ROOT / folder).rglob("*.py"))
        if imports_a_test_file(path.read_text())
    ]
    assert not importers, "Move what these files import into a module whose name lacks `test_`."
