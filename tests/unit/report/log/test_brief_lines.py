"""On a terminal the log shows each fact once, as a sentence."""

from typing import Any

import pytest

from bridge.model.advice.step import ALIAS
from bridge.model.reasons import Reason
from bridge.model.reporting.events import EVENTS, Event
from bridge.report.log.brief_lines import brief_formatter
from bridge.report.next_step import remedy


def _line(event: Event, level: str = "warning", **fields: Any) -> dict[str, Any]:
    common = {"timestamp": "t", "instance": "default", "bridge": "vm"}
    return {**common, "event": event, "level": level, **fields}


HELD = _line(
    Event.HELD, secret="db", rotation="db@2-aaaa", reason="VersionDeleted", message="it is deleted"
)
UNHEALTHY = _line(
    Event.STATE,
    "info",
    secret="db",
    state="Degraded",
    reason="ServiceUnhealthy",
    message="api: its tasks fail",
    vault_version=2,
)
LISTENING = _line(Event.HTTP_LISTENING, "info", address="http://127.0.0.1:9180")


TO_DO = remedy(Reason.VERSION_DELETED, "db", kind="kv")


@pytest.mark.parametrize(
    ("line", "text"),
    [
        (
            HELD,
            f"! db: it is deleted (VersionDeleted)\n  To do: {TO_DO}",
        ),
        (LISTENING, "The bridge answers over HTTP (address http://127.0.0.1:9180)"),
        (_line(Event.ROLLING, "info", secret="db", service="api", reason="NewVersion"), ""),
        (_line(Event.STATE, "info", state="Synced", reason="UpToDate"), ""),
        (UNHEALTHY, "db: api: its tasks fail (ServiceUnhealthy)"),
        (_line(Event.ROLLING_BACK, secret="db", service="api", reason="GoingBack"), ""),
        (
            _line(Event.CYCLE_FAILED, "error", error="KeyError at a.py:1"),
            f"! A{EVENTS[Event.CYCLE_FAILED].meaning[1:]} (error KeyError at a.py:1)",
        ),
    ],
    ids=lambda value: value["event"] if isinstance(value, dict) else "",
)
def test_log_line_becomes_a_sentence(line: dict[str, Any], text: str) -> None:
    assert brief_formatter({}, table=False)(line) == text


def test_repeated_failure_is_printed_once() -> None:
    write, other = brief_formatter({}, table=False), {**HELD, "message": "it is destroyed"}
    printed = [bool(write(line)) for line in (HELD, HELD, UNHEALTHY, HELD, other, other, LISTENING)]
    assert printed == [True, False, True, True, True, False, True]
    assert write(LISTENING)  # it concerns no secret, so it is never a repeat


def test_events_in_the_final_table_are_not_printed_earlier() -> None:
    assert brief_formatter({}, table=True)(HELD) == ""
    assert brief_formatter({}, table=True)(UNHEALTHY) == ""
    assert brief_formatter({}, table=True)(LISTENING) != ""


def test_a_line_advises_no_key_that_is_set() -> None:
    line = {**HELD, "reason": "ReleaseRolledBack"}
    assert "`alias: true`" in brief_formatter({}, table=False)(line)
    assert "`alias: true`" not in brief_formatter({}, table=False, configured={"db": [ALIAS]})(line)
