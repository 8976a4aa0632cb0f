"""`make` lists its targets by group, and `make bench` starts only the parts that it is given."""

import re
import subprocess
from unittest.mock import patch

import pytest

from tests.bench.__main__ import PARTS, main
from tests.house.prose import ROOT


def _make(*arguments):
    command = ["make", "--no-print-directory", *arguments]
    return subprocess.check_output(command, cwd=ROOT, text=True)


def _bench(*arguments, code=0):
    """Return the parts that are started if each exits with ``code``, and the program's exit."""
    ending = 0
    with patch("sys.argv", ["", *arguments]), patch("subprocess.call", return_value=code) as call:
        try:
            main()
        except SystemExit as error:
            ending = error.code
    return [each.args[0][-1].removeprefix("tests.bench.") for each in call.call_args_list], ending


def test_each_described_target_is_in_one_group():
    described = re.findall(r"(?m)^([\w-]+):.*## ", (ROOT / "Makefile").read_text())
    listed = re.findall(r"(?m)^  (\S+)", _make())
    assert sorted(listed) == sorted(described)
    assert listed[:2] == ["quick", "test"]


@pytest.mark.parametrize("target", ["test-simulations", "test-servers", "test-delivery"])
def test_a_further_target_takes_a_share_or_all_of_its_tests(target):
    assert " --share=2/3" in _make("-n", target, "SHARE=2/3")
    assert "--share" not in _make("-n", target, "SHARE=")


def test_make_test_has_no_shares():
    assert "--share" not in _make("-n", "main-features", "rule-tests", "other-tests", "SHARE=2/3")


def test_all_simulations_together_check_the_coverage_of_the_core():
    assert "tests.house.branches" in _make("-n", "test-simulations", "SHARE=")


def test_make_passes_on_the_parts():
    assert "-m tests.bench scale rest\n" in _make("-n", "bench", "PARTS=scale rest")


@pytest.mark.parametrize(
    ("arguments", "started", "code"),
    [
        ([], list(PARTS), 0),
        (["rest", "scale"], ["rest", "scale"], 0),
        (["--help"], [], 0),
        (["rest", "scales"], [], 2),
    ],
)
def test_only_the_named_parts_start(arguments, started, code):
    assert _bench(*arguments) == (started, code)


def test_a_failed_part_fails_the_run_at_its_end():
    started, message = _bench("rest", "scale", code=1)
    assert started == ["rest", "scale"]
    assert "rest scale" in message


def test_each_program_is_a_part_and_parses_its_arguments():
    sources = {file.stem: file.read_text() for file in (ROOT / "tests/bench").glob("[a-z]*.py")}
    programs = {name for name, text in sources.items() if '"__main__"' in text}
    assert programs - {"client"} == set(PARTS)
    for name in PARTS:
        assert re.search(r"(parse_args|sizes_and_subject)\(", sources[name]), name
