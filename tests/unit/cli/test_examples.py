"""Each command's help has two examples, and all of them parse."""

import shlex
from pathlib import Path

import click
import pytest

from bridge.cli import cli
from bridge.cli.help import EXAMPLES
from docs.man_page import all_commands

LINES = [(name, line) for name, lines in EXAMPLES.items() for line in lines.values()]


def test_each_command_has_two_examples() -> None:
    assert {name: len(EXAMPLES.get(name, ())) for name in all_commands()} == dict.fromkeys(
        all_commands(), 2
    )


@pytest.mark.parametrize(("name", "line"), LINES, ids=[line[:50] for _, line in LINES])
def test_example_parses_as_its_command(
    name: str, line: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path)
    Path("plan.json").touch()
    words = shlex.split(line.replace('eval "$(', "").replace(')"', ""))
    given = words[words.index("vault-bridge") + 1 :]
    end = next((n for n, word in enumerate(given) if word in ("|", "&&", ">")), len(given))
    context = cli.make_context("vault-bridge", [], resilient_parsing=True)
    context.resilient_parsing = False
    rest, names = given[:end], list[str]()
    while isinstance(context.command, click.Group):
        command_name, command, rest = context.command.resolve_command(context, rest)
        assert command is not None
        names.append(str(command_name))
        context = command.make_context(command_name, list(rest), parent=context)
    assert " ".join(names) == name
