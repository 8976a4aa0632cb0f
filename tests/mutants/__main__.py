"""Draws small changes of the rules for rollouts, and says which of them the tests catch.

It works on a temporary copy. A seed gives the same changes until the rules are edited.
"""

import argparse
import ast
import json
import os
import random
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.house.source import ROOT
from tests.mutants.changes import changes_in, planted
from tests.mutants.trial import DRAW

FOLDERS = ("bridge/decide/rollout", "bridge/decide/services")


def main():
    parser = argparse.ArgumentParser(prog="python -m tests.mutants", description=__doc__)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=40)
    parser.add_argument("--only", type=int, nargs="*", help="try only these numbers of the draw")
    parser.add_argument("tests", nargs="+", help="after --: pytest's arguments that select tests")
    options = parser.parse_args()

    files = sorted(file for folder in FOLDERS for file in (ROOT / folder).rglob("*.py"))
    trees = {str(file.relative_to(ROOT)): ast.parse(file.read_text()) for file in files}
    possible = [change for path, tree in trees.items() for change in changes_in(path, tree)]
    if not 0 < options.count <= len(possible):
        parser.error(f"the count must be between 1 and {len(possible)}")
    draw = dict(enumerate(random.Random(options.seed).sample(possible, options.count), start=1))
    if options.only:
        if not draw.keys() >= set(options.only):
            parser.error(f"the changes have the numbers 1 to {options.count}")
        draw = {number: draw[number] for number in options.only}
    print(f"Seed {options.seed}: {len(draw)} of {len(possible)} possible changes", flush=True)

    with tempfile.TemporaryDirectory(prefix="mutants-") as directory:
        copy = Path(directory)
        _copy_repository(copy)
        for path, tree in trees.items():
            if changes := {number: each for number, each in draw.items() if each.path == path}:
                (copy / path).write_text(planted(tree, changes))
        (copy / DRAW).write_text(json.dumps(list(draw.items()), default=str))
        command = [sys.executable, "-m", "pytest", "-qq", "--tb=short", "--assert=plain"]
        command += ["-p", "tests.mutants.trial", "-p", "no:randomly", f"--basetemp={copy}/tmp"]
        environment = os.environ | {"PYTHONPATH": directory, "PYTEST_ADDOPTS": ""}
        return subprocess.call([*command, *options.tests], cwd=copy, env=environment)


def _copy_repository(copy):
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    for path in subprocess.check_output(command, cwd=ROOT, text=True).split("\0"):
        if (ROOT / path).is_file():
            (copy / path).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / path, copy / path)


if __name__ == "__main__":
    sys.exit(main())
