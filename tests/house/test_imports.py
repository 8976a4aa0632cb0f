"""No import goes round, and no file imports a test file. ``make contracts`` checks the layers."""

import ast
import re
from graphlib import TopologicalSorter

import grimp
import pytest

from tests.house.source import ROOT, modules


def imports_a_test_file(text):
    if not re.search(r"(?<!def )\btest_", text):
        return False  # to parse all files would take seconds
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


def test_no_import_goes_round():
    """Imports inside functions count, and so do those between a package and its own modules."""
    graph = grimp.build_graph("bridge", cache_dir=None)
    imports = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}
    assert set(TopologicalSorter(imports).static_order()) == graph.modules  # a circle raises


def test_no_module_is_loaded_by_its_name():
    """Neither the test above nor the contracts would see such an import."""
    loaders = [str(module.path) for module in modules() if "import_module" in module.text]
    assert loaders == ["bridge/evidence/log_files.py"]  # it loads `gzip` and the like


def test_no_rule_of_a_rollout_reads_a_finding():
    """A new message must not change what is rolled. So findings are worded after all the rules."""
    graph = grimp.build_graph("bridge", cache_dir=None)
    wording = graph.find_descendants("bridge.decide.rollout.reporting")
    rules = graph.find_descendants("bridge.decide.rollout") - wording
    rules |= graph.find_descendants("bridge.decide.aliases")
    findings = wording | {"bridge.model.cycle.findings", "bridge.model.cycle.ranks"}
    findings |= graph.find_descendants("bridge.decide.status")
    assert not {rule for rule in rules if graph.find_modules_directly_imported_by(rule) & findings}
