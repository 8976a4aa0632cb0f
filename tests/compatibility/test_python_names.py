"""A new Python name is on offer only if an ``__all__`` lists it."""

from types import ModuleType

from bridge.model.cycle.memory import Backoff
from tests.compatibility.importable import importable, is_importable, offered_by
from tests.compatibility.parameters import broken_calls, lines_for
from tests.compatibility.surface import recorded_surface


def module_with(**names):
    module = ModuleType("bridge.example")
    vars(module).update(names)
    return module


def test_a_public_name_outside_all_is_not_offered():
    assert list(offered_by(module_with(Backoff=Backoff, helper=len))) == []
    assert [line for line in recorded_surface() if line.startswith("python ")] == []


def test_an_exported_name_is_offered_with_its_public_members():
    module = module_with(Backoff=Backoff, helper=len, LIMIT=3, __all__=["Backoff", "LIMIT"])
    names = {line.removeprefix("bridge.example:") for line in offered_by(module)}
    assert {name for name in names if "." not in name} == {"Backoff", "LIMIT"}
    assert "Backoff.tries" in names
    assert [name for name in names if "._" in name] == []


def test_a_record_of_todays_names_would_pass_the_checks_of_a_release():
    names = sorted(importable())
    assert "bridge.config:load" in names
    assert [name for name in names if not is_importable(name)] == []
    assert [problem for line in lines_for(names) for problem in broken_calls(line)] == []
