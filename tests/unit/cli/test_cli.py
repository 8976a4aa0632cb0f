"""Option parsing and help of the command line, without a server."""

import itertools
from typing import NoReturn

import click
import pytest
from click.testing import CliRunner, Result

from bridge.cli import cli
from bridge.cli.shared import (
    DEFAULT_CONFIG,
    Options,
    parse_seconds_or_duration,
    parse_version_or_name,
)
from bridge.errors import BridgeError
from docs.man_page import all_commands

NAMED = {"rollback", "retry", "rotate", "resync", "approve", "forget"}
_ANY = click.Context(cli), cli.params[0]
WITHOUT_CONFIGURATION = {
    "init",
    "config convert",
    "config schema",
    "completion",
    "list",
    "wait",
    "database setup",
    "database leave",
}
"""Commands that read no configuration."""
REQUIRED = {"guard": ["--listen=unix:///none/guard.sock", "--engine=unix:///none/engine.sock"]}
COMMANDS = [
    [*name.split(), *REQUIRED.get(name, ()), *(["db"] if name in NAMED else [])]
    for name in sorted(all_commands().keys() - WITHOUT_CONFIGURATION)
]


class Line:
    """Runs a command line until it loads the configuration, and records its options."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.seen: list[Options] = []

        def load(options: Options, **_: object) -> NoReturn:
            self.seen.append(options)
            raise BridgeError("far enough")

        monkeypatch.setattr(Options, "load", load)

    def run(self, *arguments: str, **environ: str) -> Result:
        return CliRunner().invoke(cli, arguments, env={"BRIDGE_CONFIG": None, **environ})

    def __call__(self, *arguments: str, **environ: str) -> Options:
        """Return the options that a command line results in."""
        result = self.run(*arguments, **environ)
        assert isinstance(result.exception, BridgeError), result.output
        return self.seen.pop()


@pytest.fixture
def line(monkeypatch: pytest.MonkeyPatch) -> Line:
    return Line(monkeypatch)


@pytest.mark.parametrize("command", COMMANDS, ids=" ".join)
def test_common_options_work_before_and_after_every_command(line: Line, command: list[str]) -> None:
    wanted = Options("x.yaml", verbose=True, as_json=True)
    given = (["-c", "x.yaml"], ["-v"], ["--json"])
    for behind in itertools.product((False, True), repeat=3):
        places: tuple[list[str], list[str]] = ([], [])
        for words, place in zip(given, behind, strict=True):
            places[place].extend(words)
        assert line(*places[False], *command, *places[True]) == wanted
    arguments = command[-1:] if command[-1] == "db" else []
    name = command[: len(command) - len(arguments)]
    assert line(*name, "--verbose", "--json", "--config=x.yaml", *arguments) == wanted
    assert line(*command) == Options(DEFAULT_CONFIG, verbose=False, as_json=False)


def test_last_config_option_wins(line: Line) -> None:
    """The last option wins, as usual; the environment applies only if there is none."""
    assert line("-c", "a", "status", "-c", "b").config == "b"
    assert line("-c", "a", "-c", "b", "status").config == "b"
    assert line("-c", "a", "status").config == "a"
    assert line("status", BRIDGE_CONFIG="env").config == "env"
    assert line("-c", "a", "status", BRIDGE_CONFIG="env").config == "a"
    assert line("status", "-c", "b", BRIDGE_CONFIG="env").config == "b"


def test_help_lists_each_command_once_with_a_whole_summary(line: Line) -> None:
    rows = [row.split() for row in line.run("--help").output.split("Set up:")[1].splitlines()]
    rows = [row for row in rows if row and not row[-1].endswith(":")]
    assert sorted(row[0] for row in rows) == sorted({name.split()[0] for name in all_commands()})
    for group in ([], ["config"]):
        assert "...\n" not in line.run(*group, "--help").output.partition("\n")[2]


@pytest.mark.parametrize("command", all_commands())
def test_help_lists_own_and_common_options_separately(line: Line, command: str) -> None:
    output = line.run(*command.split(), "--help").output
    own, common = output.split("\nOptions of every command:\n")
    for name in ("-c, --config", "-v, --verbose", "--json"):
        assert name in common
        assert name not in own
    assert DEFAULT_CONFIG in common
    assert line.run(*command.split(), "-h").output == output


@pytest.mark.parametrize(
    ("written", "wanted"),
    [("90", 90), ("0", 0), ("1.5", 1.5), ("90s", 90), ("1m30s", 90), ("10 m", 600), ("500ms", 0.5)],
)
def test_a_timeout_is_seconds_or_a_duration(written: str, wanted: float) -> None:
    assert parse_seconds_or_duration(written) == pytest.approx(wanted)


@pytest.mark.parametrize("written", ["soon", "-1", "nan", "inf", "1w", ""])
def test_invalid_timeout_is_refused_with_an_example(line: Line, written: str) -> None:
    for words in (["sync"], ["retry", "db"]):
        result = line.run(*words, f"--timeout={written}")
        assert result.exit_code == 2
        assert "10m" in result.output


@pytest.mark.parametrize("written", ["3", "v3", "V3"])
def test_version_is_accepted_as_status_shows_it(line: Line, written: str) -> None:
    assert parse_version_or_name(*_ANY, written) == 3
    assert line("rollback", "db", "--to", written)


def test_rollback_target_may_be_a_docker_secrets_name(line: Line) -> None:
    assert parse_version_or_name(*_ANY, "db_v3") == "db_v3"
    assert line("rollback", "db", "--to", "db_v3")


@pytest.mark.parametrize("written", ["0", "v0", "-1", "", "3.0"])
def test_invalid_version_is_refused_with_an_example(line: Line, written: str) -> None:
    result = line.run("rollback", "db", f"--to={written}")
    assert result.exit_code == 2
    assert "v7" in result.output
