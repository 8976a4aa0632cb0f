"""The README's commands that no test of the installation runs are ones that the bridge accepts."""

from __future__ import annotations

import re
import shlex

from bridge.cli import all_commands
from tests.support.lab import ROOT


def test_the_commands_at_a_prompt_have_valid_arguments():
    readme = (ROOT / "README.md").read_text().replace("$version", "2")
    lines = re.findall(r"^\$ vault-bridge (.+)$", readme, re.MULTILINE)
    parsed = set()
    for name, *arguments in (shlex.split(line, comments=True) for line in lines):
        all_commands()[name].make_context(name, arguments)  # raises a usage error
        parsed.add(name)
    assert parsed == {"wait", "status", "rollback"}
