"""No test that each commit needs leaves CI unnoticed, and the shares and the record lose none."""

import os
import shutil
import subprocess
import sys

import pytest

from tests.house.source import ROOT
from tests.selections import MAIN_FEATURES, MAIN_PAGES, WEEKLY, Selection, share_of


def test_the_test_of_each_main_feature_exists() -> None:
    for file, name in MAIN_FEATURES.items():
        assert f"\ndef {name}(" in (ROOT / "tests/integration" / file).read_text(), file


def test_the_test_of_each_main_page_exists() -> None:
    for name in MAIN_PAGES:
        file, _, test = name.partition("::")
        assert f"\ndef {test}(" in (ROOT / file).read_text(), name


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


@pytest.mark.parametrize("count", [1, 2, 7])
def test_each_test_is_in_one_share_and_the_main_pages_are_in_all(count) -> None:
    others = [f"tests/test_{file}.py::test[{case}]" for file in "ab" for case in range(10)]
    node_ids = [*others, *MAIN_PAGES]
    shares = [share_of(node_ids, number + 1, count) for number in range(count)]
    assert sorted(each for share in shares for each in share) == sorted(
        [*others, *MAIN_PAGES * count]
    )
    assert max(map(len, shares)) - min(map(len, shares)) <= 1
    assert share_of(node_ids[::-1], 1, count) == shares[0]


def _pytest(*arguments, cwd=ROOT):
    command = [sys.executable, "-m", "pytest", "-p", "no:cacheprovider", *arguments]
    environ = os.environ | {"PYTEST_ADDOPTS": ""}
    return subprocess.run(
        command, cwd=cwd, env=environ, capture_output=True, text=True, check=False
    )


def test_pytest_deals_only_the_selected_tests(request) -> None:
    selected = ("-k", "main_feature_exists or main_page_exists", request.path)
    output = _pytest("--collect-only", "-q", "--share=2/2", *selected).stdout
    names = [line.partition("::")[2] for line in output.splitlines() if "::" in line]
    assert names == ["test_the_test_of_each_main_page_exists"]


_MIXED = """\
import pytest

def test_endless():
    try:
        while True:
            pass
    finally:
        raise ValueError("its clean-up fails when it is stopped")

@pytest.mark.parametrize("case", range(3))
def test_fast(case):
    pass
"""


def test_recording_renews_the_measured_files_and_forgets_the_deleted_ones(tmp_path) -> None:
    tests = tmp_path / "tests"
    tests.mkdir()
    for name in ("__init__.py", "selections.py", "times.py", "weekly.txt"):
        shutil.copy(ROOT / "tests" / name, tests)
    (tests / "test_mixed.py").write_text(_MIXED)
    (tests / "test_slow.py").write_text(_MIXED.partition("@")[0])
    (tests / "test_other.py").touch()
    (tests / "slow.txt").write_text("test_gone.py\ntest_mixed.py::test_fast\ntest_other.py\n")

    result = _pytest("-p", "tests.times", "tests/test_mixed.py", "tests/test_slow.py", cwd=tmp_path)
    assert result.returncode == 0, result.stdout
    recorded = list(Selection(tests / "slow.txt").cases)
    assert recorded == ["test_mixed.py::test_endless", "test_other.py", "test_slow.py"]
