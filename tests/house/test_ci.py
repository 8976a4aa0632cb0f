"""`.ci/run` calls the right targets and reports their failures, and the workflows miss no stage."""

import json
import os
import re
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from tests.house.source import ROOT

_MAKE = """\
#!/bin/sh
echo "$1 $BRIDGE_MODEL_SEED $SHARE" >>calls
echo "output of $1 with $PYTEST_ADDOPTS"
[ "$CI" = true ] && [ "$1" != "$FAILING" ]
"""
BEFORE_SIMULATIONS = ["test", "chaos"]
BESIDE_SIMULATIONS = ["test-servers", "test-delivery", "test-guard", "test-vault", "types-macos"]


@dataclass(frozen=True, slots=True)
class Run:
    code: int
    output: str
    targets: list[str]
    seeds: list[str]
    shares: set[str]


@pytest.fixture
def ci(tmp_path: Path):
    """Runs a copy of `.ci/run` with a `make` that only records its calls."""
    shutil.copytree(ROOT / ".ci", tmp_path / ".ci")
    (tmp_path / "make").write_text(_MAKE)
    (tmp_path / "make").chmod(0o755)

    def run(*arguments: str, **environ: str) -> Run:
        calls = tmp_path / "calls"
        calls.write_text("")
        result = subprocess.run(
            [tmp_path / ".ci/run", *arguments],
            env={"PATH": f"{tmp_path}:{os.defpath}", **environ},
            capture_output=True,
            text=True,
            check=False,
        )
        lines = [line.split(" ") for line in calls.read_text().splitlines()]
        targets = [target for target, _, _ in lines]
        seeds = [seed for _, seed, _ in lines if seed]
        shares = {share for _, _, share in lines}
        return Run(result.returncode, result.stdout + result.stderr, targets, seeds, shares)

    return run


def _listed(ci) -> list[list[str]]:
    """Return the stages of each commit, and those of each week."""
    return [line.partition(":")[2].split() for line in ci("--list").output.splitlines()]


@pytest.mark.parametrize("arguments", [(), ("--all",)])
def test_a_whole_run_has_the_stages_of_a_commit(ci, arguments) -> None:
    run = ci(*arguments)
    assert (run.code, run.seeds) == (0, [])
    assert sorted(run.targets) == sorted(ci(*_listed(ci)[0]).targets)
    run.targets.remove("test-simulations")
    assert run.targets == BEFORE_SIMULATIONS + BESIDE_SIMULATIONS


@pytest.mark.parametrize("target", [*BEFORE_SIMULATIONS, "test-simulations", *BESIDE_SIMULATIONS])
def test_any_failure_fails_the_whole_run(ci, target: str) -> None:
    run = ci(FAILING=target)
    assert run.code == 1
    assert ("output of test-simulations" in run.output) == (target not in BEFORE_SIMULATIONS)


def test_named_stages_run_in_their_order_until_one_fails(ci) -> None:
    run = ci("guard", "servers", "macos", FAILING="test-servers")
    assert (run.code, run.targets) == (1, ["test-guard", "test-servers"])


def test_each_stage_prints_its_time_even_if_it_fails(ci) -> None:
    output = ci("guard", "servers", FAILING="test-servers").output
    stages = re.findall(r"Stage (\S+) took \d+:\d\d, and exited with (\d)", output)
    assert stages == [("guard", "0"), ("servers", "1")]


@pytest.mark.parametrize("stage", ["test", "simulations"])
def test_the_callers_options_reach_pytest_last(ci, stage: str) -> None:
    output = ci(stage, PYTEST_ADDOPTS="--durations=9").output
    assert re.search(r"output of .* --randomly-seed=\d+ --durations=9\n", output)


def test_the_order_of_the_tests_comes_from_the_commit_and_is_printed(ci, tmp_path: Path) -> None:
    git = ["git", "-C", tmp_path, "-c", "user.name=a", "-c", "user.email=a@example.net"]
    subprocess.run([*git, "init", "--quiet"], check=True)
    seeds = []
    for message in ("one", "two"):
        subprocess.run([*git, "commit", "--quiet", "--allow-empty", "-m", message], check=True)
        for _ in range(2):
            printed, used = re.findall(r"--randomly-seed=(\d+)", ci("guard").output)
            assert printed == used
            seeds.append(used)
    assert seeds[0] == seeds[1] != seeds[2] == seeds[3]


def test_the_commit_draws_a_printed_share_and_each_share_has_its_turn(ci, tmp_path: Path) -> None:
    (tmp_path / "git").write_text("#!/bin/sh\necho $COMMIT")
    (tmp_path / "git").chmod(0o755)
    count = int(ci(COMMIT="0").shares.pop().partition("/")[2])
    shares = set()
    for number in range(count):
        commit = f"{0xABCDEF0 + number:x}{'f' * 33}"
        run = ci(COMMIT=commit)
        (share,) = run.shares
        assert f"Stage servers runs as: SHARE={share} " in run.output
        assert ci(COMMIT=commit).shares == {share}
        shares.add(share)
    assert shares == {f"{number + 1}/{count}" for number in range(count)}


@pytest.mark.parametrize(
    ("arguments", "chosen", "used"),
    [
        ((), "2/3", "2/3"),
        (("servers",), "2/3", "2/3"),
        (("servers",), "", ""),
        (("--all",), "", ""),
        (("--all",), "2/3", ""),
    ],
)
def test_a_share_can_be_repeated_or_left_out(ci, arguments, chosen, used) -> None:
    assert ci(*arguments, SHARE=chosen).shares == {used}


@pytest.mark.parametrize("name", ["gaurd", "", "test servers", "--help"])
def test_an_unknown_stage_runs_nothing_and_lists_the_stages(ci, name: str) -> None:
    run = ci("test", name)
    assert (run.code, run.targets) == (2, [])
    assert "oldest-vault" in run.output


def test_each_stage_calls_a_target_of_the_makefile(ci) -> None:
    each_commit, each_week = _listed(ci)
    targets = ci(*each_commit, *each_week).targets
    assert len(targets) == len(each_commit + each_week)
    assert set(targets) <= set(re.findall(r"(?m)^([\w-]+):", (ROOT / "Makefile").read_text()))


def test_the_long_models_get_a_seed_that_can_be_repeated(ci) -> None:
    run = ci("long-models")
    (seed,) = run.seeds
    assert f"BRIDGE_MODEL_SEED={int(seed)} " in run.output
    assert ci("long-models", BRIDGE_MODEL_SEED="7").seeds == ["7"]


def test_the_workflows_run_every_stage(ci) -> None:
    stages = []
    for name in ("ci.yml", "weekly.yml"):
        workflow = yaml.safe_load((ROOT / ".github/workflows" / name).read_text())
        stages.append(json.loads(workflow["jobs"]["test"]["with"]["stages"]))
    assert stages == _listed(ci)
