"""Text from outside stays text in the plan, the status, the findings and the log."""

import io
import json
from dataclasses import replace

import pytest
from hypothesis import given, settings

from bridge import encode
from bridge.decide.preview.forecast import forecast_changes
from bridge.encode.console import TextConsole
from bridge.model.cycle.memory import Memory
from bridge.model.reporting.findings import Finding, Level
from bridge.model.stored.requests import Pause
from bridge.report.findings import print_findings
from bridge.report.status.plan import plan_markdown, print_plan
from bridge.report.status.table import print_status
from bridge.runtime import logs
from tests.support.page_scenes import sealed
from tests.support.texts import ANY_TEXT, QUICK, VISIBLE_TEXT, markdown_texts

FEW = settings(QUICK, max_examples=40)


@pytest.fixture(scope="module")
def held():
    report = sealed().bridge_state().report
    return report.plan, forecast_changes(
        sealed().desired, report.world, report.plan, Memory(), report.at
    )


def test_a_plan_with_holds_is_not_up_to_date(held):
    assert plan_markdown(held[1], max_in_flight=1).endswith("\nNothing to start now: 12 held.\n")


@FEW
@given(text=VISIBLE_TEXT.filter(bool))
def test_markdown_plan_keeps_outside_text_literal(held, text):
    hold = replace(held[1].holds[0], secret=text, message=text)
    page = plan_markdown(replace(held[1], holds=(hold,)), max_in_flight=1)
    assert ("ul", f"{text}: {hold.reason}: {text}") in markdown_texts(page)


@FEW
@given(text=ANY_TEXT.map("<{}>".format))
def test_terminal_reports_keep_outside_text_literal(held, text):
    plan, forecast = held
    out = io.StringIO()
    console = TextConsole(file=out)
    hold = replace(forecast.holds[0], message=text)
    print_plan(plan, replace(forecast, holds=(hold,)), console, max_in_flight=1)
    print_status([replace(plan.conditions[0], message=text)], console, 0)
    print_findings([Finding(Level.ERROR, text, "wrong")], console)
    assert out.getvalue().count(encode.line(text)) == 3


@pytest.mark.parametrize("form", logs.FORMATS)
def test_a_log_line_is_neither_lost_nor_an_escape_code(form):
    text, out = "\x1b[2J\x9b\udcff", io.BytesIO()
    stream = io.TextIOWrapper(out, "utf-8")
    logs.configure(stream, form=form)
    logs.logger().info("held", message=text)
    line = out.getvalue().decode()
    logs.configure()
    assert line.strip().isprintable()
    assert json.loads(line)["message"] == text if form == "json" else encode.line(text) in line


def test_a_stored_reason_with_invalid_bytes_is_read_as_valid_text():
    assert Pause.read(Pause("t", "caf\udce9").write()).why == "caf?"
