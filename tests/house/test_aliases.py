"""Former names stand in the table of ``bridge/released``, and not in the working code."""

import ast

import pytest

from bridge.released.names import FORMER_KEYWORDS, FORMER_NAMES
from tests.house.source import modules

NEEDED = {
    "told",  # by the released protocol `RunningLoop`
    "ConnectionCls",  # by urllib3's pools
}


def aliases(tree):
    """Yield each second name that the module neither exports nor reads."""
    read = {n.id for n in ast.walk(tree) if isinstance(n, ast.Name) and isinstance(n.ctx, ast.Load)}
    classes = [node for node in ast.walk(tree) if isinstance(node, ast.ClassDef)]
    assignments = {
        node: ast.unparse(node.targets[0])
        for scope in (tree, *classes)
        for node in scope.body
        if isinstance(node, ast.Assign)
    }
    exported = [ast.literal_eval(n.value) for n, name in assignments.items() if name == "__all__"]
    for node, name in assignments.items():
        forwards = ast.unparse(node.value).startswith("property(lambda")
        if (isinstance(node.value, ast.Name) or forwards) and name not in read.union(*exported):
            yield name


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("former = present", ["former"]),
        ("class A:\n    former = present", ["former"]),
        ("class A:\n    former = property(lambda self: self.present)", ["former"]),
        ("__all__ = ['former']\nformer = present", []),
        ("Key = Hashable\ndef f(key: Key): ...", []),
        ("def f():\n    local = other", []),
    ],
)
def test_each_form_of_an_alias_is_found(text, found):
    assert list(aliases(ast.parse(text))) == found


def test_the_working_code_has_no_alias():
    found = [f"{m.path}: {name}" for m in modules() for name in set(aliases(m.tree)) - NEEDED]
    assert not found, "Move these to the table in bridge/released/names.py."


def test_the_modules_in_the_table_and_no_others_end_with_the_call():
    calling = {
        ".".join(module.path.with_suffix("").parts[1:]).removesuffix(".__init__")
        for module in modules()
        if module.text.endswith("\nkeep_former_names(__name__)\n")
    }
    assert calling == FORMER_NAMES.keys() | FORMER_KEYWORDS.keys()
