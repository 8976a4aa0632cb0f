"""Extracts the commands from pages, and runs them as written on the tests' servers."""

import os
import re
import shlex
import shutil
import subprocess
import sys
import textwrap
from collections.abc import Mapping
from pathlib import Path

from tests.docs import diffs
from tests.support.lab import ROOT
from tests.support.requirements import vault_binary

_BLOCK = re.compile(
    r"(?:<!-- exits with (?P<code>\d+) -->\s*)?"
    r"^ *```(?P<language>sh|diff(?=\n *# ))\n(?P<text>.*?)^ *```$",
    re.MULTILINE | re.DOTALL,
)

_FOR_A_TEST = {
    "stack deploy": "stack deploy --resolve-image never",
    "image: busybox": "image: busybox:local",
    "{replicas": "{endpoint_mode: dnsrr, replicas",
    "{order: start-first": "{parallelism: 2, monitor: 1s, order: start-first",
    "delay: 10s": "delay: 0s",
    "grace: 30s": "grace: 1s",
    "--user app --address db.example.net:5432": (
        '--user "${APP_USER:-postgres}" --address "$PGHOST:$PGPORT" --tls disable'
    ),
}

_HEADING = re.compile(r"^## ", re.MULTILINE)


def sections(page: str) -> dict[str, str]:
    """Return a page's sections by title; the introduction has the title ""."""
    first, *others = _HEADING.split((ROOT / page).read_text())
    return {"": first} | {title: text for title, _, text in (o.partition("\n") for o in others)}


def blocks(text: str, language: str = "sh") -> list[str]:
    """Return the commands of a text, block by block; or with "diff", the diffs that name a file."""
    matching = [block for block in _BLOCK.finditer(text) if block["language"] == language]
    return [textwrap.dedent(block["text"]) for block in matching]


def commands_and_edits(text: str) -> list[str]:
    """Return the commands of a text, block by block, with a command in place of each diff."""
    return [_as_commands(block) for block in _BLOCK.finditer(text)]


def _as_commands(block: re.Match[str]) -> str:
    text = textwrap.dedent(block["text"])
    if block["language"] == "sh":
        return text
    program = shlex.join([sys.executable, "-IS", diffs.__file__])
    return f"{program} <<'DIFF'\n{text}DIFF\n"


def yaml_blocks(text: str) -> list[str]:
    """Return the YAML examples of a text."""
    return re.findall(r"```yaml\n(.*?)```", text, re.DOTALL)


def steps(page: str) -> list[str]:
    """Return the titles of a page's numbered sections."""
    return [title for title in sections(page) if title[:1].isdecimal()]


def script_of(page: Path | str, *titles: str) -> str:
    """Return the commands and diffs as one script, which fails at an unexpected exit code.

    Args:
        titles: The sections to include; by default all.
    """
    by_title = sections(str(page))
    text = "\n".join(by_title[title] for title in titles or by_title)
    parts = ["set -u"]
    for block in _BLOCK.finditer(text):
        commands = _as_commands(block)
        if block["code"]:
            parts.append(f'set +e\n{commands}\n[ "$?" = {block["code"]} ] || exit 99')
        else:
            parts.append(f"set -e\n{commands}")
    assert len(parts) > 1
    return "\n".join(parts)


def instead(script: str, replacements: Mapping[str, str]) -> str:
    """Apply replacements to a script, each of which must match."""
    for old, new in replacements.items():
        assert old in script, old
        script = script.replace(old, new)
    return script


def for_a_test(script: str) -> str:
    """Return a page's commands with short waits, and with an image that needs no registry."""
    for old, new in _FOR_A_TEST.items():
        script = script.replace(old, new)
    return script


def bash(script: str, folder: Path, environ: Mapping[str, str], code: int = 0) -> str:
    """Run a script, check its exit code, and return its stdout."""
    result = subprocess.run(
        ["bash", "-c", script],
        cwd=folder,
        env=dict(environ),
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.returncode == code, f"{result.stdout}\n{result.stderr}"
    return result.stdout


def tools(folder: Path) -> str:
    """Return a ``PATH`` that has the project's commands and a ``vault``."""
    own = folder / "tools"
    own.mkdir(exist_ok=True)
    if not shutil.which("vault") and not (own / "vault").exists():
        (own / "vault").symlink_to(vault_binary())
    return f"{own}:{Path(sys.executable).parent}:{os.environ['PATH']}"
