"""Checks the branch coverage of the core by its unit tests.

``make test-simulations`` runs this after them. It counts branches rather than lines: a condition
that no test takes both ways is an untested rule, even if all its lines run.
"""

import json
import subprocess
import sys
from typing import Any

LEAST = 95
"""Percent."""


def main() -> int:
    """Print the missed branches by file; return 1 if coverage is too low."""
    print(_coverage("report", "--skip-covered", "--show-missing"))
    totals: dict[str, Any] = json.loads(_coverage("json", "-q", "-o", "-"))["totals"]
    taken, total = totals["covered_branches"], totals["num_branches"]
    percent = 100 * taken / total if total else 0
    print(f"{taken} of {total} branches are taken: {percent:.1f} %, at least {LEAST} are wanted")
    if percent < LEAST:
        print("Test those that the table names as `from->to`, or remove what nothing needs.")
        return 1
    return 0


def _coverage(*arguments: str) -> str:
    command = [sys.executable, "-m", "coverage", *arguments]
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout


if __name__ == "__main__":
    sys.exit(main())
