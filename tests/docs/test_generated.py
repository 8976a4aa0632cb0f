"""The generated reference matches the code."""

import json
import re

import pytest
import yaml

from docs.generate import pages
from tests.support.lab import ROOT


def test_the_generated_pages_are_current() -> None:
    """If this fails, run ``make docs``."""
    old = [
        str(file.relative_to(ROOT)) for file, text in pages().items() if file.read_text() != text
    ]
    assert not old


@pytest.mark.parametrize("name", ["bridge", "shop"])
def test_example_names_the_schema_and_uses_only_its_keys(name: str) -> None:
    example = (ROOT / f"config/{name}.example.yaml").read_text()
    (file,) = re.findall(r"^# yaml-language-server: \$schema=(\S+)$", example, re.MULTILINE)
    schema = json.loads((ROOT / "config" / file).read_text())
    assert yaml.safe_load(example).keys() <= schema["properties"].keys()


def test_no_bar_splits_a_cell() -> None:
    """GitHub splits a row at each unescaped bar, also within backticks."""
    text = "\n\n".join(text for file, text in pages().items() if file.suffix == ".md")
    tables = re.findall(r"(?:^\|.*\n)+", text, re.MULTILINE)
    assert tables
    for table in tables:
        header, *rows = table.splitlines()
        assert [row for row in rows if _bars(row) != _bars(header)] == []


def _bars(row: str) -> int:
    return row.count("|") - row.count(r"\|")


def test_a_command_shows_its_arguments() -> None:
    page = pages()[ROOT / "docs/reference/commands.md"]
    assert "Usage: `vault-bridge wait [OPTIONS] MOUNT/PATH`" in page
