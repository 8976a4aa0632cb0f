"""Every logged event is in the table of events, and the options select level and format."""

import ast
import io
import json
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from click.testing import CliRunner

from bridge.cli import cli
from bridge.model.reporting.events import COMMON_FIELDS, EVENTS, FIELDS, Event
from bridge.runtime import logs
from tests.support.log_lines import log_lines, must_be_log_lines

_BRIDGE = Path(logs.__file__).parents[1]
_METHODS = {"debug", "info", "warning", "error"}


def _calls() -> Iterator[tuple[str, ast.Call]]:
    """Yield each call that writes a line of the log."""
    for file in sorted(_BRIDGE.rglob("*.py")):
        for node in ast.walk(ast.parse(file.read_text())):
            if (
                isinstance(node, ast.Call)
                and isinstance(node.func, ast.Attribute)
                and node.func.attr in _METHODS
                and "log" in ast.unparse(node.func.value)
            ):
                yield f"{file.name}:{node.lineno}", node


def test_no_log_call_uses_free_text_as_its_event() -> None:
    """The table in ``model/reporting/events.py`` is what people search by."""
    calls = list(_calls())
    assert len(calls) > 15
    wrong = [
        location
        for location, call in calls
        if isinstance(call.args[0], ast.Constant | ast.JoinedStr)
    ]
    assert not wrong


def test_every_logged_field_is_documented() -> None:
    given = {k.arg for _, call in _calls() for k in call.keywords if k.arg}
    assert given - FIELDS.keys() == set()


def test_table_covers_all_events_and_their_fields() -> None:
    assert set(EVENTS) == set(Event)
    named = {field for about in EVENTS.values() for field in about.has} | set(COMMON_FIELDS)
    assert named <= FIELDS.keys()


def test_each_line_names_its_instance_and_bridge(monkeypatch: pytest.MonkeyPatch) -> None:
    # process-wide, and other tests expect it empty
    monkeypatch.setattr(logs, "_identity_fields", {})
    stream = io.StringIO()
    logs.configure(stream)
    logs.add_instance_and_bridge_to_logs("shop", "manager-1")
    logs.logger().info(Event.LEADS)
    must_be_log_lines(stream.getvalue())
    (line,) = log_lines(stream.getvalue())
    assert (line["instance"], line["bridge"]) == ("shop", "manager-1")


def test_schema_rejects_invalid_lines() -> None:
    for wrong in ({"event": "leads"}, {"event": "unheard_of"}):
        line = {"timestamp": "2026-11-25T00:00:00Z", "level": "info", **wrong}
        with pytest.raises(AssertionError):
            must_be_log_lines(json.dumps(line))


@pytest.mark.parametrize(
    ("arguments", "environ", "level", "form"),
    [
        ([], {}, "", ""),
        (["--log-level", "warning", "policy"], {}, "warning", ""),
        (["policy", "--log-level", "error", "--log-format", "text"], {}, "error", "text"),
        (["policy"], {"BRIDGE_LOG_LEVEL": "DEBUG", "BRIDGE_LOG_FORMAT": "json"}, "debug", "json"),
        (["policy", "-v"], {}, "debug", ""),
        (["policy", "-v", "--log-level", "info"], {}, "info", ""),
        (["policy", "--json"], {}, "", "json"),
    ],
)
def test_options_set_log_level_and_format(
    monkeypatch: pytest.MonkeyPatch,
    arguments: list[str],
    environ: dict[str, str],
    level: str,
    form: str,
) -> None:
    configured: list[tuple[str, str]] = []

    def configure(*, level: str, form: str) -> None:
        configured.append((level, form))

    monkeypatch.setattr(logs, "configure", configure)
    CliRunner().invoke(cli, ["-c", "none.yaml", *(arguments or ["policy"])], env=environ)
    assert configured == [(level, form)]


@pytest.mark.parametrize(("level", "lines"), [("", 1), ("warning", 0), ("debug", 2)])
def test_level_drops_lines_below_it(level: str, lines: int) -> None:
    stream = io.StringIO()
    logs.configure(stream, level=level)
    logs.logger().info(Event.LEADS)
    logs.logger().debug(Event.NOTED)
    assert len(stream.getvalue().splitlines()) == lines


def test_text_format_is_plain_without_a_terminal() -> None:
    stream = io.StringIO()
    logs.configure(stream, form="text")
    logs.logger().info(Event.STANDS_BY, leader="manager-2")
    assert "stands_by" in stream.getvalue()
    assert "\x1b" not in stream.getvalue()  # no colour where there is no terminal
    assert not stream.getvalue().startswith("{")


@pytest.fixture(autouse=True)
def _reset_log() -> Iterator[None]:
    yield
    logs.configure(sys.stderr)
