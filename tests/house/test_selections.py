"""A test that is renamed or moved does not leave `make test` or join `make quick` unnoticed."""

import subprocess
import sys
from fnmatch import fnmatchcase

import pytest

from tests.house.source import ROOT
from tests.selections import (
    EVERYDAY,
    MAIN_FEATURES,
    SIMULATED_DAYS,
    SIMULATIONS,
    SLOW_UNIT_TESTS,
    WEEKLY,
)


def test_the_test_of_each_main_feature_exists() -> None:
    for file, name in MAIN_FEATURES.items():
        assert f"\ndef {name}(" in (ROOT / "tests/integration" / file).read_text(), file


def test_each_everyday_simulation_exists() -> None:
    files = {f"tests/{name.partition('::')[0]}" for name in EVERYDAY.cases}
    command = [sys.executable, "-m", "pytest", "--collect-only", "--verbosity=-1", *files]
    lines = subprocess.check_output(command, cwd=ROOT, text=True).splitlines()
    collected = [line.removeprefix("tests/").removesuffix("]").partition("[") for line in lines]
    for name, patterns in EVERYDAY.cases.items():
        cases = [case for test, _, case in collected if test == name]
        for pattern in patterns:
            assert any(fnmatchcase(case, pattern) for case in cases), (name, pattern)


def test_each_weekly_test_exists() -> None:
    for name in WEEKLY.cases:
        file, _, test = name.partition("::")
        text = (ROOT / "tests" / file).read_text()
        assert not test or f"\ndef {test}(" in text, name


@pytest.mark.parametrize(
    ("node_id", "is_listed"),
    [
        ("contract/test_overlay.py::test_any", True),
        ("contract/test_updates.py::test_any[real-1]", True),
        ("contract/test_updates.py::test_real[fake-1]", False),
        ("model/test_model.py::test_a_few_random_examples[1]", True),
        ("model/test_model.py::test_a_few_random_examples[0]", False),
        ("model/test_model.py::test_a_few_random_examples_more[1]", False),
    ],
)
def test_a_line_selects_a_file_or_a_test_and_some_of_its_cases(node_id, is_listed) -> None:
    assert (f"tests/{node_id}" in WEEKLY) == is_listed


def test_each_slow_file_exists() -> None:
    listed = SIMULATIONS | SLOW_UNIT_TESTS
    assert [file for file in listed if not (ROOT / "tests/unit" / file).exists()] == []
    assert [file for file in SIMULATED_DAYS if not (ROOT / "tests/days" / file).exists()] == []
